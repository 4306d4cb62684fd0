package story

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"freshet/cmd/freshet/config"
)

// converse plays a provider's side of a WebSocket: it sends each "<text", and expects a JSON message
// that contains each ">text". Then it waits for the relay to leave.
func converse(t *testing.T, w http.ResponseWriter, r *http.Request, protocol string, script ...string) {
	socket, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{protocol}})
	if err != nil || socket.Subprotocol() != protocol {
		t.Errorf("the handshake with %v: %v", r.Header, err)
		return
	}
	defer socket.CloseNow()
	for _, line := range script {
		if line[0] == '<' {
			socket.Write(r.Context(), websocket.MessageText, []byte(line[1:]))
			continue
		}
		if _, got, _ := socket.Read(r.Context()); !json.Valid(got) || !strings.Contains(string(got), line[1:]) {
			t.Errorf("the provider got %s, want JSON with %s", got, line[1:])
		}
	}
	socket.Read(r.Context())
}

func runRecipe(t *testing.T, heading string, provider http.HandlerFunc) *member {
	server := serverFor(t, "127.0.0.1:0", provider)
	t.Cleanup(server.Close)
	feed := recipeFeed(t, heading, server)
	return newClusterStage(t, 1, func(c *config.Config) { c.Feeds = []config.Feed{feed} }).member("r1")
}

func TestGraphQLRecipe(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		relay := runRecipe(t, "GraphQL subscriptions", func(w http.ResponseWriter, r *http.Request) {
			converse(t, w, r, "graphql-transport-ws",
				`>"token":"made-up"`, `<{"type":"connection_ack"}`,
				`>{"id":"7"}, "query":"subscription($id: ID!) { game(id: $id) { score venue{name} } }"`,
				`<{"type":"ping"}`, `>"pong"`, `<{"type":"next","id":"1","payload":{"data":{"game":{"score":1}}}}`)
		})
		recordStream(t, relay, "games/7?from=oldest").await("key: game\n" + `data: {"score":1}`)
	})
}

// The fetch of a match that was deleted fails, and the next connection's list removes it.
func TestPushRecipe(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var connections atomic.Int64
		relay := runRecipe(t, "A push that only says what to fetch", func(w http.ResponseWriter, r *http.Request) {
			const hello = `<{"type":"hello"}`
			switch path := r.URL.Path; {
			case r.Header.Get("X-Api-Key") != "made-up":
				t.Errorf("%s is requested with %v", path, r.Header)
			case path == "/changes" && connections.Add(1) == 1:
				converse(t, w, r, "", hello, `<{"type":"changed","id":1}`)
			case path == "/changes":
				converse(t, w, r, "", hello, `<{"type":"changed","id":"b c"}`)
			case path == "/matches" && connections.Load() == 1:
				io.WriteString(w, `[{"id":1},{"id":2}]`)
			case path == "/matches":
				io.WriteString(w, `[{"id":2}]`)
			case path == "/matches/b c":
				io.WriteString(w, `{"id":"b c"}`)
			default:
				http.NotFound(w, r)
			}
		})
		eventually(t, "the matches", func() (string, bool) {
			values, partial := stateValues(relay, "matches")
			got := fmt.Sprint(values, partial)
			return got, got == "map[2:map[id:2] b c:map[id:b c]] false"
		})
	})
}
