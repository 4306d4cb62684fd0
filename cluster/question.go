package cluster

import (
	"context"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// A Question is the name of a request between relays, with an argument A and an answer R.
//
// It travels as GET /NAME/ARGUMENT to the links listener. A string is its own argument, a struct{} has
// none, an [encoding.TextMarshaler] is its text, and all else is JSON, as the answer is. Relays of
// other releases get the same request, so the name and both encodings must never change.
//
// A relay has a second to answer, not counting network latency. One that lacks the question fails it,
// with an error whose method HTTPStatus() int returns 404.
type Question[A, R any] string

// A handler answers one Question, given the text of its argument.
type handler func(ctx context.Context, argument string) (any, error)

// errNoAnswer says that a relay lacks the question, or what it asks about.
var errNoAnswer = errors.New("no answer")

// Handle makes n answer the question. Call it before n runs. It panics if the question has a handler.
func (q Question[A, R]) Handle(n *Node, answer func(context.Context, A) (R, error)) {
	if n.handlers[string(q)] != nil {
		panic(fmt.Sprintf("cluster: the question %q has two handlers", q))
	}
	if n.handlers == nil {
		n.handlers = map[string]handler{}
	}
	n.handlers[string(q)] = func(ctx context.Context, text string) (any, error) {
		argument, err := q.decode(text)
		if err != nil {
			return nil, err
		}
		return answer(ctx, argument)
	}
}

// Ask asks one relay in view.
func (q Question[A, R]) Ask(ctx context.Context, n *Node, relay string, argument A) (answer R, err error) {
	others := n.others()
	i := slices.IndexFunc(others, func(m Member) bool { return m.Name == relay })
	if i < 0 {
		return answer, fmt.Errorf("relay %q is not in view", relay)
	}
	return askPeer[R](ctx, n.links, others[i], q.path(argument))
}

// AskAll asks all other relays in view at once, and returns the answers that come, by relay.
func (q Question[A, R]) AskAll(ctx context.Context, n *Node, argument A) map[string]R {
	return q.AskEach(ctx, n, func(string) (A, bool) { return argument, true })
}

// AskEach is AskAll with an argument for each relay, and only for those that are to be asked. It calls
// argumentFor on the caller's goroutine.
func (q Question[A, R]) AskEach(ctx context.Context, n *Node, argumentFor func(relay string) (_ A, ask bool)) map[string]R {
	return Ask[R](ctx, n, func(relay string) string {
		if argument, ask := argumentFor(relay); ask {
			return strings.TrimPrefix(q.path(argument), "/")
		}
		return ""
	})
}

func (q Question[A, R]) path(argument A) string {
	var text []byte
	switch a := any(argument).(type) {
	case struct{}:
		return "/" + string(q)
	case string:
		text = []byte(a)
	case encoding.TextMarshaler:
		text, _ = a.MarshalText()
	default:
		text, _ = json.Marshal(a) // after an error, the relay refuses the empty argument
	}
	return "/" + string(q) + "/" + string(text)
}

func (Question[A, R]) decode(text string) (argument A, err error) {
	switch a := any(&argument).(type) {
	case *struct{}:
	case *string:
		*a = text
	case encoding.TextUnmarshaler:
		err = a.UnmarshalText([]byte(text))
	default:
		err = json.Unmarshal([]byte(text), a)
	}
	return argument, err
}

// Answers maps the name of a question from another relay to a function that answers it, or returns nil.
// argument may be "". [Question.Handle] does the same with types, and goes first.
type Answers map[string]func(argument string) any

// answer answers the request for a path.
func (n *Node) answer(ctx context.Context, path string) (any, error) {
	name, argument, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if handle := n.handlers[name]; handle != nil {
		return handle(ctx, argument)
	}
	if answer := n.Answers[name]; answer != nil {
		return answer(argument), nil
	}
	return nil, errNoAnswer
}

// Ask is [Question.AskEach] for a question in Answers, whose function returns a T. question returns
// what to ask a relay: NAME, NAME/ARGUMENT, or "" for nothing.
func Ask[T any](ctx context.Context, n *Node, question func(relay string) string) map[string]T {
	var mu sync.Mutex
	all := map[string]T{}
	var asking sync.WaitGroup
	for _, m := range n.others() {
		text := question(m.Name)
		if text == "" {
			continue
		}
		asking.Go(func() {
			answer, err := askPeer[T](ctx, n.links, m, "/"+text)
			if err != nil {
				n.Log.Debug("relay did not answer a question", "peer", m.Name, "question", text, "error", err)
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
