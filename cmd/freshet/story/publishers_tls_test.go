package story

import (
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// serveHTTPS serves HTTP/2 and HTTP/1.1. With env, programs in Go, Python and Node trust the server.
func serveHTTPS(t *testing.T, handler http.Handler) (address string, env []string) {
	server := httptest.NewUnstartedServer(handler)
	server.EnableHTTP2 = true
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	authority := filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(authority, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return server.Listener.Addr().String(), []string{"SSL_CERT_FILE=" + authority, "NODE_EXTRA_CA_CERTS=" + authority}
}

// A host has vanished behind the only URL. Over HTTP/2, a timeout does not end its connection.
func silentConnectionOverTLS(s *publishingService) {
	address, env := serveHTTPS(s.t, s.proxy.Config.Handler)
	path := newProxy(s.t, address)
	s.urls = []string{"https://" + path.Address()}
	s.env = append(s.env, env...)
	s.publishUntilConfirmed()
	path.Silence()
	s.send()
	s.wantExit(0)
	s.wantArrived()
}

// Node's fetch speaks HTTP/2 from version 26 on, so this matters most in "make nodetests".
func TestNodeModulesAfterATimeout(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	t.Parallel()
	relay := startProgram(t, plainFlags("127.0.0.1:0")...).URL("plain")
	var all sync.WaitGroup // they mostly wait, so -parallel does not limit them
	defer all.Wait()
	for _, scene := range []string{
		"publisher", "producer", "reader", "slowRelay", "onePingForEachTimeout", "onlyFetch", "deno",
		"pausedPublisher", "pausedProducer", "noImmediates",
	} {
		play := func(t *testing.T) {
			routes := http.NewServeMux()
			routes.Handle("/", newPublishingService(t, publisherKind{}, relay).proxy.Config.Handler)
			routes.Handle("/hang/", streaming("", true))
			address, env := serveHTTPS(t, routes)
			cmd := publisherCommand(t, "node", "testdata/publisher/timeout.mjs", scene, "https://"+address, relay)
			cmd.Env = append(cmd.Env, env...)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
		}
		all.Go(func() { t.Run(scene, play) })
	}
}
