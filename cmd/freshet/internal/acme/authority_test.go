package acme

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	testName = "relay.test"
	testURL  = "https://ca.test/dir"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var issuerKey = must(newKey())

func sign(name string, key any, begins time.Time, lifetime time.Duration) []byte {
	template := &x509.Certificate{DNSNames: []string{name}, NotBefore: begins, NotAfter: begins.Add(lifetime)}
	return must(x509.CreateCertificate(rand.Reader, template, &x509.Certificate{SubjectKeyId: []byte("issuer")}, key, issuerKey))
}

// issue returns a key and its certificate, which began so long ago.
func issue(name string, age, lifetime time.Duration) []byte {
	key := must(newKey())
	return must(encodePEM(key, [][]byte{sign(name, key.Public(), time.Now().Add(-age), lifetime)}))
}

// A fakeCA runs in virtual time, which Pebble cannot. It counts against the limits of Let's Encrypt as
// if all relays had one account and one address.
type fakeCA struct {
	targets func() []*Client // each must respond to a challenge

	mu                 sync.Mutex
	lifetime           time.Duration
	backdating         time.Duration
	validationTime     time.Duration
	failsValidations   bool
	failing            string // the kind of request that gets 503
	accounts           map[string]bool
	orders             map[string]*fakeOrder
	issued             []*ecdsa.PublicKey
	failures, newUsers *rate.Limiter
	contacts           []string
	exceeded           []string

	habits
}

type fakeOrder struct {
	name, account, status string
	validatedAt           time.Time
	chain                 []byte
	finalizedAt           time.Time
}

func newFakeCA(targets func() []*Client) *fakeCA {
	return &fakeCA{
		targets: targets, lifetime: 3 * time.Hour, validationTime: 3 * time.Second,
		accounts: map[string]bool{}, orders: map[string]*fakeOrder{},
		failures: rate.NewLimiter(rate.Every(12*time.Minute), 5), newUsers: rate.NewLimiter(rate.Every(18*time.Minute), 10),
	}
}

func (ca *fakeCA) with(change func()) {
	ca.mu.Lock()
	defer ca.mu.Unlock()
	change()
}

// A fakeRequest has the members of a JWS's header and payload.
type fakeRequest struct {
	JWK              json.RawMessage
	KID, CSR, Status string
	Contact          []string
	Identifiers      []struct{ Value string }
}

func decodeRequest(req *http.Request) (r fakeRequest) {
	if req.Body == nil {
		return r
	}
	var signed struct{ Protected, Payload string }
	_ = json.NewDecoder(req.Body).Decode(&signed)
	for _, part := range []string{signed.Protected, signed.Payload} {
		_ = json.Unmarshal(must(base64.RawURLEncoding.DecodeString(part)), &r) // a payload can be empty
	}
	return r
}

func (ca *fakeCA) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r, targets := decodeRequest(req), ca.targets()
	ca.mu.Lock()
	defer ca.mu.Unlock()
	w.Header().Set("Replay-Nonce", "nonce")
	kind, id, _ := strings.Cut(req.URL.Path[1:], "/")
	o := ca.orders[id]
	if ca.refuseForLag(w, kind) {
		return
	}
	switch kind {
	case ca.failing:
		w.WriteHeader(http.StatusServiceUnavailable)
	case "dir":
		fmt.Fprint(w, `{"newNonce": "https://ca.test/nonce", "newAccount": "https://ca.test/account", "newOrder": "https://ca.test/new",
			"renewalInfo": "https://ca.test/renewal"}`)
	case "renewal":
		ca.serveRenewalInfo(w, id)
	case "account":
		sum := sha256.Sum256(r.JWK)
		thumbprint := base64.RawURLEncoding.EncodeToString(sum[:])
		w.Header().Set("Location", thumbprint)
		if !ca.accounts[thumbprint] {
			ca.accounts[thumbprint] = true
			ca.contacts = append(ca.contacts, r.Contact...)
			ca.spend(ca.newUsers, "accounts")
			w.WriteHeader(http.StatusCreated)
		}
		fmt.Fprint(w, `{"status": "valid"}`)
	case "new":
		if ca.isRateLimited {
			w.Header().Set("Retry-After", "600")
			refuse(w, http.StatusTooManyRequests, "rateLimited")
			return
		}
		if !ca.accounts[r.KID] {
			http.Error(w, `{"type": "urn:ietf:params:acme:error:accountDoesNotExist"}`, http.StatusBadRequest)
			return
		}
		id = fmt.Sprint(len(ca.orders))
		ca.orders[id] = &fakeOrder{name: r.Identifiers[0].Value, account: r.KID, status: "pending"}
		w.Header().Set("Location", "https://ca.test/order/"+id)
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"status": "pending", "authorizations": ["https://ca.test/authz/%s"]}`, id)
	case "authz":
		o.status = cmp.Or(r.Status, o.status)
		status := o.status
		if time.Now().Before(o.validatedAt) {
			status = "pending"
		}
		if status == "invalid" && ca.failedStatus != "" {
			status = "pending"
		}
		fmt.Fprintf(w, `{"status": %q, "challenges": [{"type": "dns-01"}, %s]}`, status, ca.challenge(id))
	case "challenge":
		o.status, o.validatedAt = "valid", time.Now().Add(ca.validationTime)
		fails := func(c *Client) bool { return !proves(c, o.name, id+"."+o.account) }
		if ca.failsValidations || slices.ContainsFunc(targets, fails) {
			o.status = "invalid"
			ca.spend(ca.failures, "failed validations")
		}
		fmt.Fprint(w, ca.challenge(id))
	case "order":
		status := "ready"
		if o.chain != nil && time.Since(o.finalizedAt) >= ca.staysReady {
			status = "valid"
		}
		fmt.Fprintf(w, `{"status": %q, "finalize": "https://ca.test/finalize/%s", "certificate": "https://ca.test/chain/%[2]s"}`, status, id)
	case "finalize":
		key := must(x509.ParseCertificateRequest(must(base64.RawURLEncoding.DecodeString(r.CSR)))).PublicKey
		if ca.blockedKey != nil && ca.blockedKey.Equal(key) {
			refuse(w, http.StatusBadRequest, ca.keyProblem)
			return
		}
		ca.issued = append(ca.issued, key.(*ecdsa.PublicKey))
		o.chain = sign(o.name, key, time.Now().Add(-ca.backdating), ca.lifetime)
		o.finalizedAt = time.Now()
		if ca.staysReady > 0 {
			fmt.Fprint(w, `{"status": "processing"}`)
			return
		}
		fmt.Fprintf(w, `{"status": "valid", "certificate": "https://ca.test/chain/%s"}`, id)
	case "chain":
		_ = pem.Encode(w, &pem.Block{Type: "CERTIFICATE", Bytes: o.chain})
	}
}

func (ca *fakeCA) spend(limit *rate.Limiter, name string) {
	if !limit.Allow() {
		ca.exceeded = append(ca.exceeded, name)
	}
}

func challengeHello(name string) *tls.ClientHelloInfo {
	return &tls.ClientHelloInfo{ServerName: name, SupportedProtos: []string{Protocol}}
}

func proves(c *Client, name, keyAuthorization string) bool {
	pair, err := c.Certificate(challengeHello(name))
	if err != nil {
		return false
	}
	sum := sha256.Sum256([]byte(keyAuthorization))
	leaf := must(x509.ParseCertificate(pair.Certificate[0]))
	return slices.ContainsFunc(leaf.Extensions, func(e pkix.Extension) bool { return e.Critical && bytes.HasSuffix(e.Value, sum[:]) })
}
