package relay

import (
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/gobwas/ws/wsutil"

	"freshet/relay/internal/websocket/deflatetest"
)

func TestWebSocketOverHTTP3(t *testing.T) { testWebSocketOverHTTP3(t, Compress{}) }

func TestCompressedWebSocketOverHTTP3(t *testing.T) {
	testWebSocketOverHTTP3(t, Compress{WebSocket: true})
}

func testWebSocketOverHTTP3(t *testing.T, compress Compress) {
	t.Parallel()
	log := new(lines)
	r := serveRelay(t, Config{Compress: compress, Origins: []string{pageOrigin}, LogRequests: 1, Log: slog.New(slog.NewJSONHandler(log, nil))})
	var h3 protocol
	for _, p := range r.protocols(t) {
		if p.name == "h3" {
			h3 = p
		}
	}
	connect := func(path, version, origin string) (*http.Response, io.Writer) {
		t.Helper()
		body, input := io.Pipe()
		t.Cleanup(func() { input.Close() })
		req, err := http.NewRequestWithContext(t.Context(), http.MethodConnect, h3.url+path, body)
		if err != nil {
			t.Fatal(err)
		}
		req.Proto = "websocket"
		req.Header = http.Header{"Sec-Websocket-Version": {version}, "Sec-Websocket-Protocol": {"freshet"}, "Origin": {origin}}
		req.Header.Set("Sec-WebSocket-Extensions", "permessage-deflate")
		res, err := h3.client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { res.Body.Close() })
		return res, input
	}
	decoder := deflatetest.Decoder{Window: 32 << 10}
	want := func(res *http.Response, part string) (compressed bool) {
		t.Helper()
		payload, compressed, err := decoder.Next(res.Body)
		if err != nil || !strings.Contains(payload, part) {
			t.Fatalf("got %q, %v; want %q", payload, err, part)
		}
		return compressed
	}
	subscribers := func() float64 { return metric(t, r.Relay, "freshet_relay_http3_subscribers", "") }

	res, input := connect("/events/a", "13", pageOrigin)
	if res.StatusCode != http.StatusOK || res.Header.Get("Sec-Websocket-Protocol") != "freshet" || res.Header["Sec-Websocket-Accept"] != nil {
		t.Fatalf("%s %v", res.Status, res.Header)
	}
	want(res, "freshet.open")
	if n := subscribers(); n != 1 {
		t.Errorf("%v subscribers over HTTP/3, want 1", n)
	}
	publishNumbers(t, r.Relay, "a", 1, 2)
	want(res, `"data":"1"`)
	negotiated := res.Header.Get("Sec-WebSocket-Extensions") == "permessage-deflate"
	if compressed := want(res, `"data":"2"`); compressed != compress.WebSocket || negotiated != compressed {
		t.Errorf("compressed: %v, after %v", compressed, res.Header)
	}
	if err := wsutil.WriteClientText(input, []byte(`{"ping":7}`)); err != nil {
		t.Fatal(err)
	}
	want(res, `{"pong":7}`)
	if err := r.End(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	want(res, "freshet.end")
	want(res, "the topic has ended")
	if rest, err := io.ReadAll(res.Body); err != nil || len(rest) > 0 {
		t.Errorf("after the close frame: %q, %v", rest, err)
	}
	var logged []map[string]any
	eventually(t, "the request is logged", func() bool {
		logged = log.take(t)
		return len(logged) > 0
	})
	if logged[0]["status"] != 200. {
		t.Errorf("logged %v", logged[0])
	}

	res, _ = connect("/events/b?from=never", "13", pageOrigin)
	want(res, `from is "never"`)
	if res, _ = connect("/events/b", "13", "https://stranger.example"); res.StatusCode != http.StatusForbidden {
		t.Errorf("a stranger's page got %s", res.Status)
	}
	if res, _ = connect("/events/b", "8", pageOrigin); res.StatusCode != http.StatusUpgradeRequired {
		t.Errorf("version 8 got %s", res.Status)
	}
	eventually(t, "no subscriber is counted", func() bool { return subscribers() == 0 })
}
