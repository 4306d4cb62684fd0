package conform

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	startLimit  = 2 * time.Minute // for the first line; an adapter may have to be compiled
	stopLimit   = 2 * time.Second // from the end of its input until an adapter is killed
	reportLimit = 16 << 20        // bytes in a line
)

// A command is a line to the adapter.
type command struct {
	Do     string `json:"do"`
	Client string `json:"client"`

	Relay    string   `json:"relay,omitempty"`
	Topics   []string `json:"topics,omitempty"`
	Keys     []string `json:"keys,omitzero"` // nil = no filter
	Delta    bool     `json:"delta,omitempty"`
	TokenURL string   `json:"tokenUrl,omitempty"`
	Every    int64    `json:"every,omitempty"`   // milliseconds
	Silence  int64    `json:"silence,omitempty"` // milliseconds
}

// A report is a line from the adapter: what one client shows.
type report struct {
	Client string            `json:"client"`
	Status string            `json:"status"`
	Detail any               `json:"detail"` // not in the protocol; only tests of our own clients read it
	Topics map[string]screen `json:"topics"`
}

// A screen is the state of one topic.
type screen struct {
	Values  values `json:"values"`
	Stale   bool   `json:"stale"`
	Partial bool   `json:"partial"`
	Loading bool   `json:"loading"`
}

// values has the text of each key.
type values map[string]string

// The statuses of a client.
const (
	waiting = "waiting"
	live    = "live"
	ended   = "ended"
	refused = "refused"
)

// An adapter is the process that holds the clients under test.
type adapter struct {
	// Static after construction.
	process *exec.Cmd
	without []string // features
	exited  chan struct{}

	writing sync.Mutex
	input   io.WriteCloser

	hasReported atomic.Bool // for any client

	// Guarded by mu.
	mu      sync.Mutex
	reports map[string][]report // by client
}

// startAdapter returns when the process has said that it is ready. If it ends or breaks the protocol
// later, abort gets the reason.
func startAdapter(ctx context.Context, process *exec.Cmd, abort func(error)) (*adapter, error) {
	input, err := process.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, outputEnd := io.Pipe()
	process.Stdout = outputEnd
	process.WaitDelay = stopLimit // a child of the adapter may hold its output open
	if err := process.Start(); err != nil {
		return nil, fmt.Errorf("start the adapter: %w", err)
	}
	a := &adapter{process: process, input: input, exited: make(chan struct{}), reports: map[string][]report{}}
	go func() {
		defer close(a.exited)
		_ = process.Wait() // ProcessState says more
		outputEnd.CloseWithError(fmt.Errorf("it has ended early (%v)", process.ProcessState))
	}()
	ready := make(chan struct{})
	go func() {
		abort(fmt.Errorf("the adapter: %w", a.read(output, ready)))
		output.Close()
	}()
	select {
	case <-ready:
		return a, nil
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-time.After(startLimit):
		err = fmt.Errorf(`the adapter has not written {"ready":true} within %v; does it flush its output?`, startLimit)
	}
	a.stop()
	return nil, err
}

// read takes in the adapter's output, and returns why it has stopped.
func (a *adapter) read(output io.Reader, ready chan<- struct{}) error {
	lines := bufio.NewScanner(output)
	lines.Buffer(nil, reportLimit)
	if lines.Scan() {
		if err := a.readGreeting(lines.Bytes()); err != nil {
			return fmt.Errorf("its first line is %.200q: %w", lines.Text(), err)
		}
		close(ready)
	}
	for lines.Scan() {
		if err := a.readReport(lines.Bytes()); err != nil {
			return fmt.Errorf("it wrote %.200q: %w", lines.Text(), err)
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("it wrote a line of more than %d bytes", reportLimit)
	}
	return lines.Err()
}

func (a *adapter) readGreeting(line []byte) error {
	var greeting struct {
		Ready   bool     `json:"ready"`
		With    []string `json:"with"`
		Without []string `json:"without"`
	}
	if json.Unmarshal(line, &greeting) != nil || !greeting.Ready {
		return errors.New(`it must be {"ready":true}; write logs to standard error`)
	}
	for _, feature := range greeting.Without {
		if feature != featureDelta && feature != featurePause {
			return fmt.Errorf("without may list only %q and %q", featureDelta, featurePause)
		}
	}
	for _, feature := range greeting.With {
		if !slices.Contains(declaredFeatures, feature) {
			return fmt.Errorf("with may list only %q", declaredFeatures)
		}
	}
	a.without = greeting.Without
	for _, feature := range declaredFeatures {
		if !slices.Contains(greeting.With, feature) {
			a.without = append(a.without, feature)
		}
	}
	return nil
}

func (a *adapter) readReport(line []byte) error {
	var r report
	if err := json.Unmarshal(line, &r); err != nil {
		return fmt.Errorf("that is no report (%w); write logs to standard error", err)
	}
	if !slices.Contains([]string{waiting, live, ended, refused}, r.Status) {
		return errors.New("status must be waiting, live, ended or refused")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	earlier, known := a.reports[r.Client]
	if !known {
		return errors.New("client must be that of a follow command")
	}
	a.reports[r.Client] = append(earlier, r)
	a.hasReported.Store(true)
	return nil
}

// nameClient returns a new name for a client of a scenario. No name is used twice, since a closed
// client's reports may still be under way.
func (a *adapter) nameClient(scenario string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	name := scenario
	for number := 2; ; number++ {
		if _, isTaken := a.reports[name]; !isTaken {
			a.reports[name] = nil
			return name
		}
		name = fmt.Sprintf("%s/%d", scenario, number)
	}
}

// send writes a command. If the adapter has ended, read reports that.
func (a *adapter) send(c command) {
	a.writing.Lock()
	defer a.writing.Unlock()
	_ = json.NewEncoder(a.input).Encode(c)
}

// reportsOf returns all reports of a client so far.
func (a *adapter) reportsOf(client string) []report {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reports[client]
}

func (a *adapter) stop() {
	a.input.Close()
	select {
	case <-a.exited:
	case <-time.After(stopLimit):
		_ = a.process.Process.Kill() // an error means that it has ended
		<-a.exited
	}
}
