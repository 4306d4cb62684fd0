package origin

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/internal/replay"
	"freshet/origin/sse"
)

// awaitReplay follows a topic until the test ends. wantOpen lets time pass, and checks whether it has opened.
func awaitReplay(t *testing.T, s *Source) (wantOpen func(after time.Duration, want bool)) {
	var isOpen atomic.Bool
	ctx, cancel := context.WithCancel(t.Context())
	f := &follower{t: t, cancel: cancel, done: make(chan error, 1)}
	go func() { f.done <- s.FollowFrom(ctx, "a", Bookmark{}, false, func() { isOpen.Store(true) }) }()
	t.Cleanup(f.Leave)
	return func(after time.Duration, want bool) {
		t.Helper()
		time.Sleep(after)
		synctest.Wait()
		if got := isOpen.Load(); got != want {
			t.Errorf("after another %v, open is %t, want %t", after, got, want)
		}
	}
}

func TestOpeningWaitsForTheRestOfAMessage(t *testing.T) {
	for format, parts := range map[Format][2]string{
		FormatSSE:  {`data: {"home"`, ":1}\n\n"},
		FormatJSON: {`{"home"`, ":1}\n"},
	} {
		withFormat := func(s *Source) { s.Transport = HTTPStream{Format: format} }
		t.Run(string(format), func(t *testing.T) {
			followStory(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
				wantOpen := awaitReplay(t, s)
				stream := o.WantRequest("").Open().Send(parts[0])
				wantOpen(time.Second, false)
				stream.Send(parts[1])
				wantOpen(0, true)
				l.Want(t, `a  {"home":1}`)
			}, withFormat)
		})
		t.Run(string(format)+" that never ends", func(t *testing.T) {
			followStory(t, func(t *testing.T, o *puppetOrigin, _ *ledger, s *Source) {
				wantOpen := awaitReplay(t, s)
				o.WantRequest("").Open().Send(parts[0])
				wantOpen(2*time.Second-time.Millisecond, false)
				wantOpen(time.Millisecond, true)
			}, withFormat)
		})
	}
}

func TestInterruptedReplayOpensNothing(t *testing.T) {
	for name, interrupt := range map[string]func(*puppetStream){
		"the commit fails":      func(s *puppetStream) { s.Event("2", "refused") },
		"the connection breaks": func(s *puppetStream) { s.Send("id: 2\nda").Cut() },
		"the response ends":     func(s *puppetStream) { s.Send("id: 2\nda").End() },
	} {
		t.Run(name, func(t *testing.T) {
			followStory(t, func(t *testing.T, o *puppetOrigin, l *ledger, s *Source) {
				l.fail = func(_ string, e sse.Event) error {
					if string(e.Data) == "refused" {
						return statusError(http.StatusServiceUnavailable)
					}
					return nil
				}
				wantOpen := awaitReplay(t, s)
				interrupt(o.WantRequest("").Open().Event("1", "old"))
				again := o.WantRequest("1")
				wantOpen(3*time.Second, false)
				again.Open().Event("2", "new")
				wantOpen(replay.Quiet, true)
				l.Want(t, "a 1 old", "a 2 new")
			})
		})
	}
}

func TestOriginThatNeverEndsItsLastLineOpens(t *testing.T) {
	followStory(t, func(t *testing.T, o *puppetOrigin, _ *ledger, s *Source) {
		wantOpen := awaitReplay(t, s)
		o.WantRequest("").Open().Event("1", "a").Send(": bye").End()
		o.WantRequest("1").Open().Send(": bye").End()
		wantOpen(0, true)
	})
}
