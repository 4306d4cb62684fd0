package relay

import (
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
)

func TestWebSocketOverHTTP3(t *testing.T) {
	t.Parallel()
	log := new(lines)
	r := serveRelay(t, Config{Origins: []string{pageOrigin}, LogRequests: 1, Log: slog.New(slog.NewJSONHandler(log, nil))})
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
		res, err := h3.client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { res.Body.Close() })
		return res, input
	}
	want := func(res *http.Response, part string) {
		t.Helper()
		header, err := ws.ReadHeader(res.Body)
		if payload, _ := io.ReadAll(io.LimitReader(res.Body, header.Length)); err != nil || !strings.Contains(string(payload), part) {
			t.Fatalf("got %q, %v; want %q", payload, err, part)
		}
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
	publishNumbers(t, r.Relay, "a", 1, 1)
	want(res, `"data":"1"`)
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
