package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/trace"
)

// awaitCause waits until the trace of a topic has this code and text.
func (n *Node) awaitCause(t *testing.T, topic string, code trace.Code, text string) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(20 * time.Millisecond) {
		_, _, body := n.testAdmin(t, "/trace?topic="+topic)
		var got trace.Trace
		err := json.Unmarshal([]byte(body), &got)
		if err == nil && got.Cause.Code == code && strings.Contains(got.Cause.Text, text) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("want the cause %s with %q in %s", code, text, body)
		}
	}
}

// One key is never sent again after a gap, while another keeps changing.
func TestTraceNamesTheKeyThatKeepsATopicPartial(t *testing.T) {
	t.Parallel()
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		send := func(item string) { fmt.Fprintf(w, "data: %s\n\n", item) }
		send(`{"key":"delisted","data":1}`)
		send(`{"gap":true}`)
		for tick := time.Tick(50 * time.Millisecond); r.Context().Err() == nil; <-tick {
			send(`{"key":"listed","data":1}`)
			w.(http.Flusher).Flush()
		}
	}))
	t.Cleanup(provider.Close)
	settings, err := config.Load(config.Layers{Environ: []string{
		fmt.Sprintf("FRESHET_FEEDS=[{url: %q, topic: prices, transform: .}]", provider.URL),
	}})
	if err != nil {
		t.Fatal(err)
	}
	hub := startMember(t, "hub", func(c *config.Config) {
		c.Feeds = settings.Feeds
		c.Views = []config.View{{Match: "prices", Topic: "board"}}
	})
	edge := startMember(t, "edge", func(c *config.Config) {
		hub.invites(t)(c)
		c.Cluster.Role = "edge"
	})
	for _, topic := range []string{"prices", "board"} {
		edge.awaitCause(t, topic, trace.Gap, `"delisted"`)
	}
	edge.testPublish(t, "prices?key=delisted&remove=true", "1")
	for _, topic := range []string{"prices", "board"} {
		edge.awaitCause(t, topic, trace.None, "No fault found")
	}
}
