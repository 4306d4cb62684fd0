package node

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"freshet/cluster"
	"freshet/origin/sse"
	"freshet/relay"
)

// adminTimeout limits how long the admin pages wait for other relays.
const adminTimeout = 5 * time.Second

// adminPages serves these pages on the admin listener:
//
//	GET /cluster                 the members, and the links to them
//	GET /cluster/topics/{topic}  the owner of a topic, and its state at this relay
//	GET /                        the admin page, with its files below /assets/
//	GET /topics                  the topics of the cluster, by prefix
//	GET /top                     how busy the relays are
//	GET /trace                   why a key's value is stale
//	POST /revoke                 revokes tokens; see revocations
//	POST /reload                 reads the configuration again
//
// The relay itself has /healthz, /readyz, /metrics, /events and the profiles, and checks the token.
func (n *Node) adminPages() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", servePage)
	mux.HandleFunc("GET /assets/{file}", servePage)
	mux.HandleFunc("GET /topics", n.serveTopics)
	mux.HandleFunc("GET /top", n.serveTop)
	mux.HandleFunc("GET /trace", n.serveTrace)
	mux.HandleFunc("GET /cluster", n.serveCluster)
	mux.HandleFunc("GET /cluster/topics/{topic...}", n.serveTopic)
	mux.HandleFunc("POST /revoke", func(w http.ResponseWriter, r *http.Request) { n.revocations.ServeHTTP(w, r) })
	mux.HandleFunc("POST /reload", func(w http.ResponseWriter, r *http.Request) {
		if n.reloader == nil {
			writeProblem(w, http.StatusNotFound, "this relay has no configuration to reload")
			return
		}
		n.reloader.ServeHTTP(w, r)
	})
	return mux
}

func (n *Node) serveCluster(w http.ResponseWriter, r *http.Request) {
	if n.member.Alone {
		writeProblem(w, http.StatusNotFound, "this relay is not in a cluster; configure the \"cluster\" section to join one")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), adminTimeout)
	defer cancel()
	status, err := n.member.Status(ctx)
	if err != nil {
		writeProblem(w, http.StatusServiceUnavailable, err.Error())
		return
	}
	writeJSON(w, http.StatusOK, struct {
		cluster.Status
		DifferingKeys map[string][]string `json:"other_settings_keys,omitempty"` // by relay
	}{status, n.member.differingKeys(ctx, status.Differ)})
}

func (n *Node) serveTopic(w http.ResponseWriter, r *http.Request) {
	topic, err := sse.ParseTopic(r.PathValue("topic"))
	switch {
	case err != nil:
		writeProblem(w, http.StatusBadRequest, "topic: "+err.Error())
		return
	case n.member.Alone:
		writeProblem(w, http.StatusNotFound, "this relay is not in a cluster: it owns all of its topics")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), adminTimeout)
	defer cancel()
	status, known, err := n.member.TopicAnywhere(ctx, sse.LogName(topic))
	status.Topic = topic
	switch {
	case err != nil:
		writeProblem(w, http.StatusServiceUnavailable, err.Error())
	case !known:
		writeProblem(w, http.StatusNotFound, n.member.unknownTopic(topic))
	default:
		subscribers := subscribersQuestion.AskAll(ctx, n.member.Node, topic)
		subscribers[n.member.Name] = n.relay.SubscribersOf(topic)
		for _, n := range subscribers {
			status.Subscribers += n
		}
		writeJSON(w, http.StatusOK, status)
	}
}

func writeJSON(w http.ResponseWriter, status int, answer any) {
	h := w.Header()
	if h.Get("Content-Type") == "" {
		h.Set("Content-Type", "application/json")
	}
	w.WriteHeader(status)
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	_ = e.Encode(answer) // an error means that the client has gone
}

// writeProblem answers with an error in the form of RFC 9457.
func writeProblem(w http.ResponseWriter, status int, detail string) {
	w.Header().Set("Content-Type", "application/problem+json")
	writeJSON(w, status, relay.Problem{Title: http.StatusText(status), Status: status, Detail: detail})
}
