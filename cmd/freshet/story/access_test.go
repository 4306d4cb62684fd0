package story

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/child"
)

// Whatever stands before a relay on its machine, its requests come from a loopback address. That, and whatever they say about
// whose they are, lets nobody publish or end a topic: only a token does.
func TestNobodyPublishesThroughAProxy(t *testing.T) {
	for _, relay := range []struct {
		name    string
		tokens  []string
		refused int
	}{
		{"with tokens", []string{"secret"}, http.StatusUnauthorized},
		{"without tokens", nil, http.StatusForbidden},
	} {
		t.Run(relay.name, func(t *testing.T) {
			t.Parallel()
			url := startProgram(t, "-plain", "127.0.0.1:0", "-admin", "off", "-set", "publish.tokens="+strings.Join(relay.tokens, ",")).URL("plain")
			forwarder := newProxy(t, url)
			nginx1, nginx2 := startNginx(t, url)
			for _, way := range []struct {
				name, url string
				speak     func(*http.Protocols, bool)
			}{
				{"nginx over HTTP/1.1", nginx1, (*http.Protocols).SetHTTP1},
				{"nginx over HTTP/2", nginx2, (*http.Protocols).SetUnencryptedHTTP2},
				{"a TCP forwarder", forwarder.URL(), (*http.Protocols).SetHTTP1},
				{"a TCP forwarder, HTTP/2", forwarder.URL(), (*http.Protocols).SetUnencryptedHTTP2},
			} {
				t.Run(way.name, func(t *testing.T) { wantOnlyTokens(t, way.url, clientOver(way.speak)(""), relay.tokens, relay.refused) })
			}
		})
	}
}

// wantOnlyTokens tries to publish and to end a topic, with everything that might pass for a proof, and then with a token.
func wantOnlyTokens(t *testing.T, url string, client *http.Client, tokens []string, refused int) {
	t.Helper()
	t.Cleanup(client.CloseIdleConnections)
	ask := func(method string, header ...string) int {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, url+"/events/guarded", strings.NewReader("x"))
		if err != nil {
			t.Fatal(err)
		}
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
			if header[i] == "Host" {
				r.Host = header[i+1]
			}
		}
		res, err := client.Do(r)
		if err != nil {
			t.Fatalf("%s with %q: %v", method, header, err)
		}
		defer res.Body.Close()
		io.Copy(io.Discard, res.Body)
		return res.StatusCode
	}
	for _, header := range [][]string{
		nil,
		{"Host", "localhost"},
		{"Host", "127.0.0.1:8080", "Origin", "http://127.0.0.1:8080", "Sec-Fetch-Site", "same-origin"},
		{"X-Forwarded-For", "127.0.0.1", "X-Real-Ip", "127.0.0.1", "Forwarded", "for=127.0.0.1;host=localhost"},
		{"Cookie", "token=secret; access_token=secret; Authorization=secret"},
		{"Authorization", "Bearer"},
		{"Authorization", "Bearer guessed"},
		{"Authorization", "Basic c2VjcmV0OnNlY3JldA=="},
	} {
		for _, method := range []string{http.MethodPost, http.MethodDelete} {
			if status := ask(method, header...); status != refused {
				t.Errorf("%s with %q: %d, want %d", method, header, status, refused)
			}
		}
	}
	for _, token := range tokens {
		if status := ask(http.MethodPost, "Authorization", "Bearer "+token); status != http.StatusCreated {
			t.Errorf("a publish with a token: %d", status)
		}
	}
}

// startNginx runs nginx before a relay, as deploy/proxies says but for TLS, and returns its URLs for HTTP/1.1 and for HTTP/2.
func startNginx(t *testing.T, relay string) (http1, http2 string) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs another program")
	}
	program, err := exec.LookPath("nginx")
	if err != nil {
		t.Skip("nginx is not installed; make tools does that")
	}
	site, err := os.ReadFile(filepath.Join("..", "..", "..", "deploy", "proxies", "nginx.conf"))
	if err != nil {
		t.Fatal(err)
	}
	at, err := child.FreeAddresses(2)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	conf := filepath.Join(dir, "nginx.conf")
	text := fmt.Sprintf(`
daemon off;
master_process off;
pid %[1]s/pid;
error_log stderr;
events {}
http {
  access_log off;
  client_body_temp_path %[1]s/body;
  proxy_temp_path %[1]s/proxy;
  fastcgi_temp_path %[1]s/fastcgi;
  uwsgi_temp_path %[1]s/uwsgi;
  scgi_temp_path %[1]s/scgi;
  %[2]s
}
`, dir, strings.NewReplacer(
		"listen 443 ssl http2;", fmt.Sprintf("listen %s; listen %s http2;", at[0], at[1]),
		"ssl_certificate", "# ssl_certificate",
		"127.0.0.1:8080", strings.TrimPrefix(relay, "http://"),
	).Replace(string(site)))
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	said := child.NewTranscript()
	nginx := exec.Command(program, "-p", dir, "-e", "stderr", "-c", conf)
	nginx.Stdout, nginx.Stderr = said, said
	if err := nginx.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		nginx.Process.Kill()
		nginx.Wait()
	})
	for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		if c, err := net.Dial("tcp", at[1]); err == nil {
			c.Close()
			return "http://" + at[0], "http://" + at[1]
		}
		if time.Now().After(deadline) {
			t.Fatalf("nginx does not listen: %s", said)
		}
	}
}
