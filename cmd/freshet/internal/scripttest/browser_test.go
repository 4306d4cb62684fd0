package scripttest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"freshet/cmd/freshet/internal/rig"
)

// watchSources has go test discard its cached result when the script or testdata changes.
func watchSources(t *testing.T) {
	t.Helper()
	for _, folder := range []string{"testdata", "../../../../relay/script", "../../../../deploy/dist"} {
		if _, err := os.ReadDir(folder); err != nil {
			t.Fatal(err)
		}
	}
}

func needNode(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs another program")
	}
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("node is not installed")
	}
}

// node returns the command that runs a module of testdata.
func node(t *testing.T, module string) *exec.Cmd {
	t.Helper()
	needNode(t)
	watchSources(t)
	command := exec.Command("node", "--experimental-vm-modules", "--no-warnings", "testdata/"+module)
	command.Stderr = os.Stderr
	return command
}

// An input is something that happens to a tab, or to its connection or token call of that Number.
type input struct {
	Kind   string `json:"kind"`
	Tab    string `json:"tab,omitempty"`
	Number int    `json:"number,omitempty"`

	Text    string            `json:"text,omitempty"`
	Bytes   []byte            `json:"bytes,omitempty"`
	Status  int               `json:"status,omitempty"` // of a response, or a close code
	Headers map[string]string `json:"headers,omitempty"`
	Keys    []string          `json:"keys,omitzero"`

	Native   bool           `json:"native,omitempty"`
	Origin   string         `json:"origin,omitempty"` // of the page
	Topics   []string       `json:"topics,omitempty"`
	Options  map[string]any `json:"options,omitempty"`
	RenewsBy string         `json:"renewsBy,omitempty"` // the option with the function: token or login
}

// An output is something that a tab does.
type output struct {
	Kind, Tab, Text, Status, URL, Method string
	Credentials                          string // the option of fetch
	Number                               int
	Headers                              map[string]string
	Protocols                            []string
	Screens                              []screen
}

// A screen is what a tab has rendered of one topic.
type screen struct {
	Values                  map[string]string
	Stale, Partial, Loading bool
}

func (s screen) isMarked() bool { return s.Stale || s.Partial || s.Loading }

// A tabProcess is testdata/tabs.mjs. It serves one browser after the other.
type tabProcess struct {
	steps   *json.Encoder
	results *json.Decoder
}

func startTabProcess(t *testing.T) *tabProcess {
	command := node(t, "tabs.mjs")
	steps, inputErr := command.StdinPipe()
	results, outputErr := command.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, command.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		steps.Close()
		_ = command.Wait()
	})
	return &tabProcess{json.NewEncoder(steps), json.NewDecoder(results)}
}

// A browser gives the tabs their clock and their network. Virtual time stands still while Node works,
// because synctest does not count a read from a pipe as blocked.
type browser struct {
	t       *testing.T
	process *tabProcess
	client  *http.Client
	observe func(output) // gets every output
	watch   func()       // is called before each step; until then, the screens stand as they are

	origin  string       // of its pages
	host    string       // by which a proxy replaces the header Host; "" = none
	buffers bool         // a cache holds each response back until it is complete
	rate    atomic.Int64 // the bytes per second that each connection delivers; 0 = no limit
	cookie  atomic.Value // the token in it, a string

	// Over HTTP/2, each fetch uses the same connection, and each WebSocket its own.
	multiplexes bool
	deadUntil   atomic.Int64 // when the browser gives up that connection, if it is dead; in Unix ms

	due         time.Time   // of the tabs' next timer; zero = none
	calls       chan func() // see after
	connections map[int]*connection
	running     sync.WaitGroup

	mu      sync.Mutex
	inbox   []input
	arrived chan struct{} // of capacity 1; says that the inbox has grown
}

type connection struct {
	abort     context.CancelFunc
	outgoing  chan string // the messages of a WebSocket
	isAborted bool        // by the tab
}

func newBrowser(t *testing.T, process *tabProcess, network rig.Network, seed int, observe func(output)) *browser {
	b := &browser{t: t, process: process, observe: observe, connections: map[int]*connection{}, arrived: make(chan struct{}, 1)}
	b.calls = make(chan func())
	b.watch = func() {}
	b.client = &http.Client{Transport: &http.Transport{DialContext: network.Dial, DisableKeepAlives: true}}
	t.Cleanup(b.running.Wait) // their contexts end with the test
	b.send(input{Kind: "reset", Number: seed})
	b.step()
	return b
}

// send queues an input for the next step. Any goroutine may call it.
func (b *browser) send(in input) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inbox = append(b.inbox, in)
	select {
	case b.arrived <- struct{}{}:
	default:
	}
}

// after calls f after a delay, within run.
func (b *browser) after(delay time.Duration, f func()) {
	time.AfterFunc(delay, func() {
		select {
		case b.calls <- f:
		case <-b.t.Context().Done():
		}
	})
}

// run lets virtual time pass, and steps the tabs whenever they have an input or a timer.
func (b *browser) run(d time.Duration) {
	const mostSteps = 2000 // in one instant
	over := time.After(d)
	instant, steps := time.Now(), 0
	for {
		var timer <-chan time.Time
		if !b.due.IsZero() {
			timer = time.After(time.Until(b.due))
		}
		select {
		case <-b.arrived:
		case f := <-b.calls:
			f()
		case <-timer:
		case <-over:
			b.step()
			return
		}
		b.step()
		steps++
		if now := time.Now(); now.After(instant) {
			instant, steps = now, 0
		} else if steps > mostSteps {
			b.t.Fatal("busy loop: the script acts again and again without waiting")
		}
	}
}

func (b *browser) step() {
	synctest.Wait()
	b.watch()
	b.mu.Lock()
	step := map[string]any{"now": time.Now().UnixMilli(), "inputs": b.inbox}
	b.inbox = nil
	b.mu.Unlock()
	var result struct {
		Next    int64
		Outputs []output
	}
	if err := errors.Join(b.process.steps.Encode(step), b.process.results.Decode(&result)); err != nil {
		b.t.Fatal(err)
	}
	b.due = time.Time{}
	if result.Next > 0 {
		b.due = time.UnixMilli(result.Next)
	}
	for _, out := range result.Outputs {
		b.observe(out)
		switch out.Kind {
		case "fetch":
			b.connect(out, b.fetch)
		case "socket":
			b.connect(out, b.openSocket)
		case "send":
			b.connections[out.Number].outgoing <- out.Text
		case "abort":
			b.connections[out.Number].abort()
			b.connections[out.Number].isAborted = true
		}
	}
}

func (b *browser) connect(request output, serve func(context.Context, output, *connection) error) {
	ctx, abort := context.WithCancel(b.t.Context())
	c := &connection{abort: abort, outgoing: make(chan string, 1000)}
	b.connections[request.Number] = c
	b.running.Go(func() {
		defer abort()
		if err := serve(ctx, request, c); err != nil {
			b.send(input{Kind: "error", Number: request.Number})
		}
	})
}

// loseConnection has each fetch go unanswered for as long as Firefox keeps a dead HTTP/2 connection.
func (b *browser) loseConnection() {
	if b.multiplexes {
		b.deadUntil.Store(time.Now().Add(75 * time.Second).UnixMilli())
	}
}

// headers returns those that a browser adds to each request.
func (b *browser) headers() http.Header {
	h := http.Header{"Origin": {b.origin}}
	if token, isSet := b.cookie.Load().(string); isSet {
		h.Set("Cookie", rig.Cookie+"="+token)
	}
	return h
}

func (b *browser) fetch(ctx context.Context, out output, _ *connection) error {
	if left := time.Until(time.UnixMilli(b.deadUntil.Load())); left > 0 {
		select {
		case <-time.After(left):
		case <-ctx.Done():
		}
		return errors.New("the connection has timed out")
	}
	request, err := http.NewRequestWithContext(ctx, out.Method, out.URL, nil)
	if err != nil {
		return err
	}
	request.Header = b.headers()
	request.Host = b.host
	isSameOrigin := strings.HasPrefix(out.URL, b.origin+"/")
	if isSameOrigin {
		request.Header.Del("Origin")
	}
	sendsCookies := out.Credentials == "include" || isSameOrigin && out.Credentials == "same-origin"
	if !sendsCookies {
		request.Header.Del("Cookie")
	}
	for name, value := range out.Headers {
		request.Header.Set(name, value)
	}
	response, err := b.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var body io.Reader = response.Body
	if b.buffers {
		whole, err := io.ReadAll(body)
		if err != nil {
			return err
		}
		body = bytes.NewReader(whole)
	}
	headers := map[string]string{}
	for name := range response.Header {
		headers[name] = response.Header.Get(name)
	}
	b.send(input{Kind: "response", Number: out.Number, Status: response.StatusCode, Headers: headers})
	for {
		chunk := make([]byte, 200) // so small that blocks and characters are split
		n, err := body.Read(chunk)
		if n > 0 {
			b.throttle(n)
			b.send(input{Kind: "data", Number: out.Number, Bytes: chunk[:n]})
		}
		if err == io.EOF {
			b.send(input{Kind: "end", Number: out.Number})
			return nil
		} else if err != nil {
			return err
		}
	}
}

func (b *browser) openSocket(ctx context.Context, out output, c *connection) error {
	socket, _, err := websocket.Dial(ctx, out.URL, &websocket.DialOptions{
		HTTPClient:   b.client,
		HTTPHeader:   b.headers(),
		Host:         b.host,
		Subprotocols: out.Protocols,
	})
	if err != nil {
		return err
	}
	defer socket.CloseNow()
	b.send(input{Kind: "response", Number: out.Number})
	b.running.Go(func() {
		for {
			select {
			case text := <-c.outgoing:
				_ = socket.Write(ctx, websocket.MessageText, []byte(text)) // Read fails too
			case <-ctx.Done():
				return
			}
		}
	})
	for {
		_, text, err := socket.Read(ctx)
		if closure, ok := errors.AsType[websocket.CloseError](err); ok {
			b.send(input{Kind: "end", Number: out.Number, Status: int(closure.Code), Text: closure.Reason})
			return nil
		} else if err != nil {
			return err
		}
		b.throttle(len(text))
		b.send(input{Kind: "data", Number: out.Number, Text: string(text)})
	}
}

// throttle waits as long as so many bytes take. What follows them queues in the network.
func (b *browser) throttle(bytes int) {
	if rate := b.rate.Load(); rate > 0 {
		time.Sleep(time.Duration(bytes) * time.Second / time.Duration(rate))
	}
}
