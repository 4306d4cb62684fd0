package relay

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"freshet/relay/access"
)

// A loginServer has a JWKS with the key "a" at /a, one with "b" at /b, and the application at /allow.
// It refuses all other paths.
type loginServer struct {
	moved sync.Map // from a path to the one whose response it gives instead
}

func (s *loginServer) RoundTrip(req *http.Request) (*http.Response, error) {
	path := req.URL.Path
	if other, ok := s.moved.Load(path); ok {
		path = other.(string)
	}
	w := httptest.NewRecorder()
	switch path {
	case "/a", "/b":
		kid := path[1:]
		x := base64.RawURLEncoding.EncodeToString(privateKey(kid).Public().(ed25519.PublicKey))
		fmt.Fprintf(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":%q,"x":%q}]}`, kid, x)
	case "/allow":
	default:
		w.WriteHeader(http.StatusForbidden)
	}
	return w.Result(), nil
}

// privateKey derives a key from its id, which is one letter.
func privateKey(kid string) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte(kid), ed25519.SeedSize))
}

// tokenSignedBy returns a token that may read and publish to the topic t. key is a key's id, or a secret.
func tokenSignedBy(t *testing.T, key string) string {
	claims := jwt.MapClaims{
		"iss": "issuer", "aud": "audience", "sub": "user", "exp": time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC).Unix(),
		"freshet": access.Rights{Read: []string{"t"}, Publish: []string{"t"}},
	}
	token, signingKey := jwt.NewWithClaims(jwt.SigningMethodHS256, claims), any([]byte(key))
	if len(key) == 1 {
		token, signingKey = jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims), privateKey(key)
		token.Header["kid"] = key
	}
	text, err := token.SignedString(signingKey)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// runWithAccess runs a relay without listeners until the test ends. No heartbeat wakes its streams.
func runWithAccess(t *testing.T, c access.Config) (*Relay, *loginServer) {
	server := new(loginServer)
	c.Transport = server
	r := newWithLogs(t, Config{Access: c, Heartbeat: 24 * time.Hour})
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	synctest.Wait()
	return r, server
}

// An accessClient reads the topic t, or publishes to it.
type accessClient struct {
	method string
	query  string
	header []string
}

func readerWith(token string) accessClient {
	return accessClient{method: "GET", header: []string{"Authorization", "Bearer " + token}}
}

func publisherWith(token string) accessClient {
	return accessClient{method: "POST", header: []string{"Authorization", "Bearer " + token}}
}

// request makes a single request, and returns its status.
func (c accessClient) request(r *Relay) int {
	if c.method == "POST" {
		return ask(r, "POST", "/events/t", "1", c.header...).Code
	}
	return ask(r, "GET", "/events/t?format=json&"+c.query, "", c.header...).Code
}

// A pipedRequest is the writer of a request whose body is a pipe, which a read deadline interrupts.
type pipedRequest struct {
	*httptest.ResponseRecorder
	body *io.PipeWriter
}

func (p pipedRequest) SetReadDeadline(at time.Time) error {
	if !at.IsZero() && !at.After(time.Now()) {
		p.body.CloseWithError(os.ErrDeadlineExceeded)
	}
	return nil
}

// stream opens an idle stream, and returns a channel that is closed when the relay ends it.
func (c accessClient) stream(t *testing.T, r *Relay) <-chan struct{} {
	if c.method == "GET" {
		_, cancel, done := follow(r, "/events/t?"+c.query, c.header...)
		context.AfterFunc(t.Context(), cancel)
		return done
	}
	body, sender := io.Pipe()
	context.AfterFunc(t.Context(), func() { sender.Close() })
	req := httptest.NewRequest("POST", "/events/t", body)
	req.Header.Set("Content-Type", "text/event-stream")
	req.Header.Set(c.header[0], c.header[1])
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.Handler().ServeHTTP(pipedRequest{httptest.NewRecorder(), sender}, req)
	}()
	return done
}

func hasStreamEnded(done <-chan struct{}) bool {
	synctest.Wait()
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// A withdrawal takes a client's access away from it.
type withdrawal struct {
	before func(*testing.T) access.Config
	client accessClient
	apply  func(*testing.T, *Relay, *loginServer)
	status int // of the client's requests afterwards
}

func (w withdrawal) test(t *testing.T) {
	for _, state := range []string{"cold cache", "warm cache", "open stream"} {
		t.Run(state, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, server := runWithAccess(t, w.before(t))
				var stream <-chan struct{}
				switch state {
				case "warm cache":
					if status := w.client.request(r); status >= 300 {
						t.Fatalf("before the withdrawal a request got %d", status)
					}
				case "open stream":
					stream = w.client.stream(t, r)
					synctest.Wait()
					reloadAccess(t, r, r.config.Access)
					if hasStreamEnded(stream) {
						t.Fatal("the stream did not outlast a reload that changed nothing")
					}
				}
				w.apply(t, r, server)
				if stream != nil && !hasStreamEnded(stream) {
					t.Error("the stream is still open")
				}
				if status := w.client.request(r); status != w.status {
					t.Errorf("a new request got %d, want %d", status, w.status)
				}
			})
		})
	}
}

// Each reloadable setting applies at once, to new requests and to open streams.
func TestReloadWithdrawsAccess(t *testing.T) {
	type config = access.Config
	const otherSecret = "another secret of thirty-two bytes"
	token, keyToken, otherToken := tokenSignedBy(t, testSecret), tokenSignedBy(t, "a"), tokenSignedBy(t, otherSecret)
	var (
		signed = config{
			Secret: testSecret, OtherSecrets: []string{otherSecret}, Keys: "https://login.test/a",
			Issuer: "issuer", Audience: "audience", Cookie: "login", Query: true,
		}
		public  = config{Secret: testSecret, Public: []string{"t"}}
		anyUser = config{Secret: testSecret, Claim: "absent", Read: []string{"t"}}
		asking  = config{Ask: "https://login.test/allow"}
		static  = config{Publishers: publishers("stays", "goes")}

		bySecret  = []accessClient{readerWith(token), publisherWith(token)}
		byOther   = []accessClient{readerWith(otherToken), publisherWith(otherToken)}
		byKey     = []accessClient{readerWith(keyToken), publisherWith(keyToken)}
		byEither  = slices.Concat(bySecret, byKey)
		byCookie  = []accessClient{{method: "GET", header: []string{"Cookie", "login=" + token}}}
		byQuery   = []accessClient{{method: "GET", query: "access_token=" + token}}
		byStatic  = []accessClient{publisherWith("goes")}
		anonymous = []accessClient{{method: "GET"}}

		narrowed = []access.Publisher{{Token: "goes", Topics: []string{"other"}}}
	)
	for name, c := range map[string]struct {
		before  config
		clients []accessClient
		change  func(*config)
		status  int
	}{
		"first secret":   {config{}, anonymous, func(c *config) { c.Secret = testSecret }, 401},
		"public":         {public, anonymous, func(c *config) { c.Public = []string{"other"} }, 401},
		"other secret":   {signed, bySecret, func(c *config) { c.Secret += "2" }, 401},
		"no secret":      {signed, bySecret, func(c *config) { c.Secret = "" }, 401},
		"rotated secret": {signed, byOther, func(c *config) { c.OtherSecrets = nil }, 401},
		"other keys":     {signed, byKey, func(c *config) { c.Keys = "https://login.test/b" }, 401},
		"no keys":        {signed, byKey, func(c *config) { c.Keys = "" }, 401},
		"issuer":         {signed, byEither, func(c *config) { c.Issuer = "other" }, 401},
		"audience":       {signed, byEither, func(c *config) { c.Audience = "other" }, 401},
		"claim":          {signed, byEither, func(c *config) { c.Claim = "other" }, 403},
		"read":           {anyUser, bySecret[:1], func(c *config) { c.Read = []string{"other"} }, 403},
		"other cookie":   {signed, byCookie, func(c *config) { c.Cookie = "other" }, 401},
		"no cookie":      {signed, byCookie, func(c *config) { c.Cookie = "" }, 401},
		"no query":       {signed, byQuery, func(c *config) { c.Query = false }, 401},
		"only ask":       {signed, byEither, func(c *config) { *c = config{Ask: "https://login.test/deny"} }, 403},
		"other ask":      {asking, byCookie, func(c *config) { c.Ask = "https://login.test/deny" }, 403},
		"no ask":         {asking, byCookie, func(c *config) { *c = config{Secret: testSecret} }, 401},
		"publish token":  {static, byStatic, func(c *config) { c.Publishers = publishers("stays") }, 401},
		"publish topics": {static, byStatic, func(c *config) { c.Publishers = narrowed }, 403},
		"no publishers":  {static, byStatic, func(c *config) { c.Publishers = nil }, 403},
	} {
		after := c.before
		c.change(&after)
		for _, client := range c.clients {
			t.Run(name+"/"+client.method, withdrawal{
				before: func(*testing.T) config { return c.before },
				client: client,
				apply:  func(t *testing.T, r *Relay, _ *loginServer) { reloadAccess(t, r, after) },
				status: c.status,
			}.test)
		}
	}
}

func TestProviderWithdrawsAKey(t *testing.T) {
	for name, learn := range map[string]func(*testing.T, *Relay){
		"periodic fetch": func(*testing.T, *Relay) { time.Sleep(time.Hour + time.Minute) },
		"reload": func(t *testing.T, r *Relay) {
			reloadAccess(t, r, r.config.Access)
			synctest.Wait()
		},
		"publisher with the next key": func(t *testing.T, r *Relay) {
			if status := publisherWith(tokenSignedBy(t, "b")).request(r); status != http.StatusCreated {
				t.Errorf("the publisher got %d, want 201", status)
			}
		},
	} {
		t.Run(name, withdrawal{
			before: func(*testing.T) access.Config { return access.Config{Keys: "https://login.test/a"} },
			client: readerWith(tokenSignedBy(t, "a")),
			apply: func(t *testing.T, r *Relay, server *loginServer) {
				time.Sleep(2 * time.Minute) // fetches are rate-limited
				server.moved.Store("/a", "/b")
				learn(t, r)
			},
			status: http.StatusUnauthorized,
		}.test)
	}
}

func TestApplicationWithdrawsAccess(t *testing.T) {
	withdrawal{
		before: func(*testing.T) access.Config { return access.Config{Ask: "https://login.test/allow"} },
		client: readerWith("session"),
		apply: func(_ *testing.T, _ *Relay, server *loginServer) {
			server.moved.Store("/allow", "/deny")
			time.Sleep(6 * time.Minute)
		},
		status: http.StatusForbidden,
	}.test(t)
}

// A key or a token is withdrawn if its file changes, or if a reload names another file.
func TestFileWithdrawsAccess(t *testing.T) {
	publicPEM := func(kid string) string {
		der, err := x509.MarshalPKIXPublicKey(privateKey(kid).Public())
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	}
	keysIn := func(path string) access.Config { return access.Config{Keys: path} }
	tokensIn := func(path string) access.Config { return access.Config{Publishers: []access.Publisher{{File: path}}} }
	for name, c := range map[string]struct {
		config      func(path string) access.Config
		client      accessClient
		stays, goes string
	}{
		"keys":   {keysIn, readerWith(tokenSignedBy(t, "a")), publicPEM("b"), publicPEM("a")},
		"tokens": {tokensIn, publisherWith("goes"), "stays\n", "goes\n"},
	} {
		folder := t.TempDir()
		write := func(t *testing.T, file, text string) access.Config {
			path := filepath.Join(folder, file)
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			return c.config(path)
		}
		w := withdrawal{client: c.client, status: http.StatusUnauthorized}
		w.before = func(t *testing.T) access.Config { return write(t, "first", c.stays+c.goes) }
		w.apply = func(t *testing.T, _ *Relay, _ *loginServer) {
			write(t, "first", c.stays)
			time.Sleep(5 * time.Second)
		}
		t.Run(name+"/edited", w.test)
		w.apply = func(t *testing.T, r *Relay, _ *loginServer) { reloadAccess(t, r, write(t, "second", c.stays)) }
		t.Run(name+"/replaced", w.test)
	}
}
