package relay

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"
	"github.com/golang-jwt/jwt/v5"
	"github.com/google/go-cmp/cmp"

	"freshet/origin/sse"
	"freshet/relay/access"
	"freshet/relay/internal/websocket"
	"freshet/relay/internal/websocket/deflatetest"
	"freshet/relay/push"
)

// A drivenSocket is the engine and the client of one WebSocket, so a test decides when and how much it reads.
type drivenSocket struct {
	push.Engine
	t          *testing.T
	session    *websocket.Session
	decoder    deflatetest.Decoder
	negotiated bool
}

var offerOfDeflate = []string{"Sec-WebSocket-Extensions", "permessage-deflate"}

func driveSocket(t *testing.T, r *Relay, query string, header ...string) *drivenSocket {
	t.Helper()
	s := &drivenSocket{Engine: r.blocking, t: t, decoder: deflatetest.Decoder{Window: 32 << 10}}
	w, req := httptest.NewRecorder(), httptest.NewRequest("GET", "/events?"+query, nil)
	header = append(header, "Upgrade", "websocket", "Connection", "Upgrade", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ==")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	r.subscribe(s, w, req)
	if s.session == nil {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	s.negotiated = map[string][]string(w.Header())["Sec-WebSocket-Extensions"] != nil
	return s
}

func (s *drivenSocket) Take(_ http.ResponseWriter, _ *http.Request, body push.Body, _ ...push.Fanout) error {
	s.session = body.(*websocket.Session)
	s.session.Attach(make(push.Signal, 1))
	body.Start(0)
	s.t.Cleanup(func() { body.Close(nil) })
	return nil
}

// drain returns all that the relay has, in writes of at most so many bytes.
func (s *drivenSocket) drain(most int) *bytes.Buffer {
	wire := new(bytes.Buffer)
	for p, _ := s.session.Next(most); len(p) > 0; p, _ = s.session.Next(most) {
		wire.Write(p)
	}
	return wire
}

type socketMessage struct{ Topic, ID, Event, Key, Data string }

// read drains the socket. It returns each topic's messages, and how many of them were compressed.
func (s *drivenSocket) read(most int) (messages map[string][]socketMessage, compressed map[string]int) {
	s.t.Helper()
	messages, compressed = map[string][]socketMessage{}, map[string]int{}
	for wire := s.drain(most); wire.Len() > 0; {
		text, wasCompressed, err := s.decoder.Next(wire)
		var m socketMessage
		if err != nil || json.Unmarshal([]byte(text), &m) != nil {
			s.t.Fatalf("got %.200q, %v", text, err)
		}
		if index, places, _ := strings.Cut(m.ID, "."); strings.Contains(places, ",") {
			m.ID = strings.Split(places, ",")[index[0]-'0'] // the other places depend on how topics take turns
		}
		messages[m.Topic] = append(messages[m.Topic], m)
		if wasCompressed {
			compressed[m.Topic]++
		}
	}
	return messages, compressed
}

// Through short writes, large events, gaps, changes of keys and reloads, a compressed socket has the
// messages of an uncompressed one.
func TestCompressedWebSocketMatchesAPlainOne(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) { compareSockets(t, seed, seen) })
	}
	for _, situation := range []string{"compressed", "excluded", "freshet.gap", "freshet.keys", "freshet.state"} {
		if seen[situation] == 0 {
			t.Errorf("%s did not occur: %v", situation, seen)
		}
	}
}

func compareSockets(t *testing.T, seed uint64, seen map[string]int) {
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	c := Config{Topics: Topics{Events: 8}, Compress: Compress{WebSocket: true}}
	r := newTestRelay(t, c)
	query := []string{"topic=a", "topic=a&topic=b"}[seed%2] + pick("", "&from=state")
	plain, deflated := driveSocket(t, r, query), driveSocket(t, r, query, offerOfDeflate...)
	excluded := "none"
	for step := range 40 {
		for range random.IntN(1 << random.IntN(7)) {
			data := fmt.Appendf(nil, `{"price":%*d}`, 1<<random.IntN(13), random.IntN(1000))
			mustPublish(t, r, pick("a", "b"), sse.Event{Key: pick("x", "y", "z"), Data: data})
		}
		switch random.IntN(4) {
		case 0:
			frame := ws.MaskFrame(ws.NewTextFrame([]byte(`{"keys":` + pick(`null`, `["x"]`, `["y","z"]`) + "}")))
			plain.session.Receive(ws.MustCompileFrame(frame))
			deflated.session.Receive(ws.MustCompileFrame(frame))
		case 1:
			excluded = pick("a", "b", "none")
			c.Compress = Compress{Except: []string{excluded}, WebSocket: random.IntN(2) == 0}
			reloadCompress(t, r, c.Compress)
		}
		time.Sleep(time.Second)
		want, _ := plain.read(1 << 20)
		got, compressed := deflated.read(16 << random.IntN(8))
		if diff := cmp.Diff(want, got); diff != "" || compressed[excluded] > 0 {
			t.Fatalf("seed %d, step %d: compressed %v except %s; messages (-want +got):\n%s", seed, step, compressed, excluded, diff)
		}
		seen["compressed"] += compressed["a"]
		seen["excluded"] += len(got[excluded])
		for _, m := range got["a"] {
			seen[m.Event]++
		}
	}
}

func reloadCompress(t *testing.T, r *Relay, compress Compress) {
	t.Helper()
	c := r.config
	c.Compress = compress
	if err := r.Reload(c); err != nil {
		t.Fatal(err)
	}
}

func TestWebSocketCompressionFollowsTheSettings(t *testing.T) {
	r := newTestRelay(t, Config{})
	want := func(negotiated bool, query string, header ...string) {
		t.Helper()
		if driveSocket(t, r, query, header...).negotiated != negotiated {
			t.Errorf("%s %v: want compression: %v", query, header, negotiated)
		}
	}
	want(false, "topic=a", offerOfDeflate...)
	reloadCompress(t, r, Compress{WebSocket: true, Except: []string{"secret"}})
	want(true, "topic=a", offerOfDeflate...)
	want(false, "topic=a")
	want(false, "topic=a&topic=secret", offerOfDeflate...)
	reloadCompress(t, r, Compress{})
	want(false, "topic=a", offerOfDeflate...)
}

func TestPrivateWebSocketKeepsTopicsApart(t *testing.T) {
	const secret = "thirty-two-bytes-for-socket-tests"
	r := newTestRelay(t, Config{Compress: Compress{WebSocket: true}, Access: access.Config{Secret: secret, Public: []string{"chat", "news"}}})
	token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"exp": time.Now().Add(time.Hour).Unix(), "freshet": map[string][]string{"read": {"account"}},
	}).SignedString([]byte(secret))
	refers := func(s *drivenSocket, from, to string) bool {
		mustPublish(t, r, to, sse.Event{Data: []byte("the code is 482913")})
		s.read(1000)
		mustPublish(t, r, from, sse.Event{Data: []byte("the code is 482913")})
		wire := s.drain(1000)
		_, _, withoutWindow := new(deflatetest.Decoder).Next(bytes.NewReader(wire.Bytes()))
		if _, _, err := s.decoder.Next(wire); err != nil {
			t.Fatal(err)
		}
		return withoutWindow != nil
	}
	private := driveSocket(t, r, "topic=chat&topic=account", append(offerOfDeflate, "Authorization", "Bearer "+token)...)
	if refers(private, "chat", "account") || refers(private, "account", "chat") {
		t.Error("an event of a private stream refers to another topic")
	}
	public := driveSocket(t, r, "topic=chat&topic=news", offerOfDeflate...)
	if !refers(private, "account", "account") || !refers(public, "chat", "news") {
		t.Error("an event does not refer to one that it may")
	}
}

func TestCompressedWebSocketOnEachListener(t *testing.T) {
	onEachSocketListener(t, Config{Compress: Compress{WebSocket: true}}, func(t *testing.T, r *servedRelay, url string) {
		sender, viewer := dialSocket(t, url+"/other").want("open"), dialSocket(t, url+"/chat").want("open")
		for i, size := range []int{300, 300, 100_000, 1, 300} {
			data := fmt.Sprintf("%*d", size, i)
			sender.send(`{"publish":{"topic":"chat","data":"%s"}}`, data).want("ack")
			viewer.want(data).send(`{"ping":1}`).wantText(`{"pong":1}`)
		}
		if _, sent := r.topics.Delivered(); sent > 2000 {
			t.Errorf("the relay sent %d bytes", sent)
		}
	})
}
