package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"freshet/cluster/agree"
)

// An operator asks one relay, and that relay asks the others, on their links listeners.
const (
	topicPath = "/topics/" // and the topic's name; the answer is a TopicStatus
	loadPath  = "/load"    // the answer is the relay's number of subscribers, see Loads
)

// Answers maps the name of a question from another relay to a function that answers it. argument may be "". See Ask.
type Answers map[string]func(argument string) any

const (
	askTimeout     = time.Second // for each relay, plus the round trips of TCP, TLS and the request
	maxAnswerBytes = 1 << 20
)

// answer answers a question; nil if this relay has no answer.
func (n *Node) answer(ctx context.Context, path string) (any, error) {
	if topic, ok := strings.CutPrefix(path, topicPath); ok {
		s, known, err := n.Topic(ctx, topic)
		if !known {
			return nil, err
		}
		return s, err
	}
	if question, ok := strings.CutPrefix(path, syncPath); ok {
		return n.answerSync(ctx, question), nil
	}
	name, argument, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if answer := n.Answers[name]; answer != nil {
		return answer(argument), nil
	}
	return nil, nil
}

// Loads returns the numbers of subscribers of up to most relays, by name. They are chosen at random among the others of this region that
// are ready.
func (n *Node) Loads(ctx context.Context, most int) map[string]int {
	peers := slices.DeleteFunc(n.others(), func(m Member) bool { return m.Region != n.Region || m.State != agree.Ready })
	rand.Shuffle(len(peers), func(i, k int) { peers[i], peers[k] = peers[k], peers[i] })
	return askPeers[int](ctx, n, peers[:min(most, len(peers))], func(string) string { return loadPath })
}

// Ask asks all other relays in view, and returns their answers by name. T is the type that the relay's function in Answers returns.
// question returns what to ask a relay: NAME, NAME/ARGUMENT, or "" for nothing. Relays that take over a second, not counting
// network latency, are left out.
func Ask[T any](ctx context.Context, n *Node, question func(relay string) string) map[string]T {
	return askPeers[T](ctx, n, n.others(), func(relay string) string {
		if q := question(relay); q != "" {
			return "/" + q
		}
		return ""
	})
}

// others lists the relays in view without this one.
func (n *Node) others() []Member {
	select {
	case <-n.started:
		return slices.DeleteFunc(n.members.Alive(), func(m Member) bool { return m.Name == n.Name })
	default: // the node is not running yet
		return nil
	}
}

// askPeers asks many relays at once, and returns their answers by name.
func askPeers[T any](ctx context.Context, n *Node, peers []Member, pathFor func(relay string) string) map[string]T {
	var mu sync.Mutex
	all := map[string]T{}
	var asking sync.WaitGroup
	for _, m := range peers {
		path := pathFor(m.Name)
		if path == "" {
			continue
		}
		asking.Go(func() {
			answer, err := askPeer[T](ctx, n.links, m, path)
			if err != nil {
				n.Log.Debug("relay did not answer a question", "peer", m.Name, "question", path, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all[m.Name] = answer
		})
	}
	asking.Wait()
	return all
}

// askPeer asks a relay a question.
func askPeer[T any](ctx context.Context, ls *Links, m Member, path string) (answer T, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout+3*ls.roundTrip(m.Name))
	defer cancel()
	line := ls.lineTo(m)
	u := url.URL{Scheme: line.scheme, Host: m.Link, Path: path}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return answer, err
	}
	resp, err := line.transport.RoundTrip(req)
	if err != nil {
		ls.questions.CompareAndDelete(lineKey(m), line)
		return answer, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return answer, fmt.Errorf("status %d", resp.StatusCode)
	}
	return answer, json.NewDecoder(io.LimitReader(resp.Body, maxAnswerBytes)).Decode(&answer)
}

// A questionLine is the connection that a burst of questions to one relay shares. It is short-lived, so
// it needs no check of its health.
type questionLine struct {
	transport *http.Transport
	scheme    string
	until     time.Time // after this, new questions open another connection
}

func lineKey(m Member) string { return m.Name + " " + m.Link }

func (ls *Links) lineTo(m Member) *questionLine {
	key := lineKey(m)
	if line, ok := ls.questions.Load(key); ok && time.Now().Before(line.(*questionLine).until) {
		return line.(*questionLine)
	}
	line := &questionLine{until: time.Now().Add(askTimeout)}
	ctx, cancel := context.WithDeadline(ls.running, line.until.Add(askTimeout+3*ls.roundTrip(m.Name)))
	line.transport, line.scheme = ls.transport(ctx, m.Name)
	ls.questions.Store(key, line)
	context.AfterFunc(ctx, func() {
		cancel()
		ls.questions.CompareAndDelete(key, line)
	})
	return line
}

// serveQuestion answers askPeer.
func (ls *Links) serveQuestion(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), askTimeout)
	defer cancel()
	answer, err := ls.answer(ctx, r.URL.Path)
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case answer == nil:
		http.NotFound(w, r)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer) // an error means that the asking relay is gone
	}
}
