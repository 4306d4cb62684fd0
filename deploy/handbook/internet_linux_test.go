package handbook

import (
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// gateway is an address of this process that every machine reaches.
const gateway = "10.99.1.1"

// records are the public DNS.
var records = map[string][][4]byte{
	"events.example.com.": {{10, 99, 1, 2}, {10, 99, 2, 2}, {10, 99, 3, 2}},
	"origin.example.com.": {{10, 99, 1, 1}},
}

// serveDNS serves the records. /etc/hosts would not do: Chromium reads only a name's first address there.
func serveDNS(t *testing.T) {
	conn, err := net.ListenPacket("udp", gateway+":53")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	go func() {
		packet := make([]byte, 1500)
		for {
			n, client, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			var query dnsmessage.Message
			if query.Unpack(packet[:n]) != nil || len(query.Questions) != 1 {
				continue
			}
			if response, err := resolve(query).Pack(); err == nil {
				_, _ = conn.WriteTo(response, client) // the client retries
			}
		}
	}()
}

func resolve(query dnsmessage.Message) *dnsmessage.Message {
	question := query.Questions[0]
	response := &dnsmessage.Message{Questions: query.Questions}
	response.Header = dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true, RecursionAvailable: true}
	addresses, known := records[question.Name.String()]
	if !known {
		response.RCode = dnsmessage.RCodeNameError
	}
	if question.Type != dnsmessage.TypeA {
		return response
	}
	for _, address := range addresses {
		response.Answers = append(response.Answers, dnsmessage.Resource{
			Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET, TTL: 60},
			Body:   &dnsmessage.AResource{A: address},
		})
	}
	return response
}

// ownEtc lets this process, which runInside has started, change /etc without changing the real one.
// Machines that are added later would inherit the changes.
func (m *machines) ownEtc() {
	m.t.Helper()
	own, _ := os.Readlink("/proc/self/ns/mnt")
	parents, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", os.Getppid()))
	if own == parents {
		m.t.Fatal("this process has no mount namespace of its own")
	}
	m.here(`mount -t tmpfs tmpfs /mnt; mkdir /mnt/new /mnt/work
		mount -t overlay overlay -o lowerdir=/etc,upperdir=/mnt/new,workdir=/mnt/work /etc`)
}

// A scoreOrigin is https://origin.example.com/scores. Its event N says that match 45 stands N:0.
type scoreOrigin struct {
	certificate string // in PEM
	server      *http.Server

	mu    sync.Mutex
	goals int
}

func serveOrigin(t *testing.T) *scoreOrigin {
	o := &scoreOrigin{}
	listener, err := net.Listen("tcp", gateway+":443")
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: o}}
	server.StartTLS() // with a certificate for *.example.com
	o.server = server.Config
	t.Cleanup(func() { o.server.Close() })
	o.certificate = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	return o
}

// score adds an event, and returns what the page then shows.
func (o *scoreOrigin) score() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.goals++
	return fmt.Sprintf("match 45 %d:0", o.goals)
}

func (o *scoreOrigin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	sent, _ := strconv.Atoi(r.Header.Get("Last-Event-ID")) // none is 0
	for ; r.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
		o.mu.Lock()
		goals := o.goals
		o.mu.Unlock()
		for sent < goals {
			sent++
			fmt.Fprintf(w, "id: %d\ndata: {\"match\":45,\"score\":\"%[1]d:0\"}\n\n", sent)
		}
		w.(http.Flusher).Flush()
	}
}

// firewall returns commands that admit only the ports in the table of a page.
func firewall(t *testing.T, name string) string {
	page, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	sources := map[string]string{
		"everyone":         "0.0.0.0/0",
		"the other relays": "10.99.1.2,10.99.2.2,10.99.3.2,10.99.4.2,10.99.5.2,10.99.6.2",
		"Prometheus":       "10.99.1.1,10.99.2.1,10.99.3.1,10.99.4.1,10.99.5.1,10.99.6.1",
	}
	rules := "iptables -P INPUT DROP\niptables -A INPUT -i lo -j ACCEPT\n"
	rules += "iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT\n"
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		if len(cells) < 3 || sources[cells[2]] == "" {
			continue
		}
		for protocol := range strings.SplitSeq(strings.ToLower(cells[1]), " and ") {
			rules += fmt.Sprintf("iptables -A INPUT -p %s --dport %s -s %s -j ACCEPT\n", protocol, cells[0], sources[cells[2]])
		}
	}
	return rules
}
