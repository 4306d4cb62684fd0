package origin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/internal/health"
	"freshet/origin/internal/queue"
	"freshet/origin/sse"
)

// A timedSink takes time for each commit, and for each event in it. It passes all but large events on to a ledger.
type timedSink struct {
	*ledger
	perCommit, perEvent atomic.Int64
	events              atomic.Int64
}

func (s *timedSink) take(perCommit, perEvent time.Duration) {
	s.perCommit.Store(int64(perCommit))
	s.perEvent.Store(int64(perEvent))
}

func (s *timedSink) Append(ctx context.Context, topic string, events []sse.Event) (int, string, error) {
	if err := sleep(ctx, time.Duration(s.perCommit.Load()+s.perEvent.Load()*int64(len(events)))); err != nil {
		return 0, "", err
	}
	s.events.Add(int64(len(events)))
	if len(events[0].Data) == len(largeData) {
		return len(events), "", nil
	}
	return s.ledger.Append(ctx, topic, events)
}

var largeData = strings.Repeat("x", 64<<10)

// A lateSource is a Source with a timedSink, and what it has told its Health.
type lateSource struct {
	*Source
	sink timedSink

	mu       sync.Mutex
	isUp     bool
	isLate   bool
	episodes int
}

func (s *lateSource) setUp(source *Source) {
	s.Source, s.sink.ledger = source, source.Sink.(*ledger)
	source.Sink = &s.sink
	source.Health = func(_ string, err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if errors.Is(err, health.ErrLate) && !s.isLate {
			s.episodes++
		}
		s.isUp, s.isLate = err == nil, errors.Is(err, health.ErrLate)
	}
}

func (s *lateSource) want(t *testing.T, isLate bool, episodes int, leastLag, mostLag time.Duration) {
	t.Helper()
	synctest.Wait()
	lag := s.Lag()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isLate != isLate || s.episodes != episodes || lag < leastLag || lag > mostLag {
		t.Errorf("late: %t, %d times, by %v; want %t, %d times, by %v to %v", s.isLate, s.episodes, lag, isLate, episodes, leastLag, mostLag)
	}
}

// produce makes a large event at each interval, and sends each as soon as it is read. It counts those.
func (s *puppetStream) produce(interval time.Duration, events int) (sent *atomic.Int64) {
	sent = new(atomic.Int64)
	began, text := time.Now(), []byte("data: "+largeData+"\n\n")
	go func() {
		for n := 1; n <= events; n++ {
			if sleep(s.request.Context(), time.Until(began.Add(time.Duration(n)*interval))) != nil {
				return
			}
			if _, err := s.w.Write(text); err != nil {
				return
			}
			sent.Add(1)
		}
	}()
	return sent
}

func TestLagIsTheWaitOfTheOldestMessage(t *testing.T) {
	var s lateSource
	story(t, func(t *testing.T, o *puppetOrigin, l *ledger, _ *Source) {
		s.sink.take(8*time.Second, 0)
		r := o.WantRequest("").Open().Event("1", "a")
		time.Sleep(5 * time.Second)
		s.want(t, false, 0, 5*time.Second, 5*time.Second)
		r.Event("2", "b")
		time.Sleep(100 * time.Millisecond)
		s.want(t, true, 1, 5100*time.Millisecond, 5100*time.Millisecond)
		s.sink.take(time.Second, 0)
		time.Sleep(3 * time.Second)
		s.want(t, true, 1, 3100*time.Millisecond, 3100*time.Millisecond) // under five seconds, but not under one
		time.Sleep(time.Second)
		s.want(t, false, 1, 0, 0)
		l.Want(t, "t 1 a", "t 2 b")
		o.WantNone(time.Second)
	}, s.setUp)
}

func TestBusyFeedThatKeepsUpIsNeverLate(t *testing.T) {
	var s lateSource
	story(t, func(t *testing.T, o *puppetOrigin, _ *ledger, _ *Source) {
		s.sink.take(200*time.Millisecond, 0)
		o.WantRequest("").Open().produce(50*time.Millisecond, 1200)
		time.Sleep(20 * time.Second)
		s.want(t, false, 0, 0, 400*time.Millisecond)
		s.sink.take(3*time.Second, 0) // a failover
		time.Sleep(time.Second)
		s.sink.take(200*time.Millisecond, 0)
		time.Sleep(20 * time.Second)
		s.want(t, false, 0, 0, 400*time.Millisecond)
	}, s.setUp)
}

func TestFeedAtTwiceItsCeilingIsBoundedAndLateAndRecovers(t *testing.T) {
	const interval = 100 * time.Millisecond
	var s lateSource
	story(t, func(t *testing.T, o *puppetOrigin, _ *ledger, _ *Source) {
		s.sink.take(0, 2*interval)
		began := time.Now()
		sent := o.WantRequest("").Open().produce(interval, 4000)
		for time.Sleep(15 * time.Second); time.Since(began) < 5*time.Minute; time.Sleep(5 * time.Second) {
			synctest.Wait()
			viewersLag := time.Since(began) - time.Duration(s.sink.events.Load()+1)*interval
			s.want(t, true, 1, viewersLag-3*time.Second, time.Since(began))
			if held := int(sent.Load()-s.sink.events.Load()) * len(largeData); held > queue.MaxBytes+len(largeData) {
				t.Fatalf("%d bytes are held", held)
			}
		}
		s.sink.take(10*time.Millisecond, 0)
		time.Sleep(5 * time.Second)
		s.want(t, false, 1, 0, interval)
		o.WantNone(time.Second)
	}, s.setUp)
}

func TestTimeAtTheBoundIsNoSilence(t *testing.T) {
	var s lateSource
	story(t, func(t *testing.T, o *puppetOrigin, _ *ledger, _ *Source) {
		s.sink.take(10*time.Minute, 0)
		r := o.WantRequest("").Open()
		r.produce(time.Millisecond, 400)
		time.Sleep(time.Minute)
		s.sink.take(0, 0)
		o.WantNone(9*time.Minute + 5*time.Second)
		if got := s.sink.events.Load(); got != 400 {
			t.Errorf("%d events are committed", got)
		}
	}, s.setUp, func(s *Source) { s.EventTimeout = 10 * time.Second })
}

func TestStuckTopicsOfATemplateLeaveRoomForTheOthers(t *testing.T) {
	var s lateSource
	followStory(t, func(t *testing.T, o *puppetOrigin, l *ledger, _ *Source) {
		s.sink.take(time.Hour, 0)
		var held int64
		for i := range 4 {
			defer follow(t, s.Source, fmt.Sprint("stuck", i), "").Leave()
			sent := o.WantRequest("").Open().produce(time.Millisecond, 1000)
			time.Sleep(2 * time.Second)
			held += sent.Load() * int64(len(largeData))
		}
		if held < queue.MaxBytes || held > queue.SharedBytes {
			t.Errorf("%d bytes are held", held)
		}
		s.sink.take(time.Second, 0)
		defer follow(t, s.Source, "t", "").Leave()
		o.WantRequest("").Open().Count(1, 250)
		time.Sleep(2 * time.Second)
		l.Want(t, counted(1, 250)...)
		if lag := s.TopicLag("t"); lag != 0 || s.Lag() < 9*time.Second {
			t.Errorf("the topic lags by %v, and the feed by %v", lag, s.Lag())
		}
	}, s.setUp)
}

func TestWhatAConnectionHasBroughtIsCommittedFirst(t *testing.T) {
	var s lateSource
	resumeStory(t, Place{Cursor: "0"}, func(t *testing.T, o *puppetOrigin, l *ledger, moved func() []Place) {
		s.sink.take(10*time.Second, 0)
		o.WantRequest("0").Open().Count(1, 50).Cut()
		time.Sleep(15 * time.Second)
		if got := moved(); got[len(got)-1].Cursor != "1" {
			t.Errorf("only the first event is committed, and it has moved to %v", got)
		}
		o.WantRequest("50")
		l.Want(t, counted(1, 50)...)
	}, s.setUp)
}

func TestRunThatEndsDiscardsItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s lateSource
		var cursor string
		o, l := newPuppetOrigin(t), newLedger()
		s.setUp(&Source{Transport: HTTPStream{}, URLs: []string{"http://o/"}, Topic: "t", Sink: l, Moved: func(p Place) { cursor = p.Cursor }})
		s.Client = &http.Client{Transport: o}
		s.sink.take(time.Second, 0)
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		var running sync.WaitGroup
		running.Go(func() { _ = s.Run(ctx, Place{}) })
		o.WantRequest("").Open().Count(1, 50)
		running.Wait()
		if l.Want(t, "t 1 x"); cursor != "1" || s.Lag() != 0 {
			t.Errorf("the cursor is %q, and the lag %v", cursor, s.Lag())
		}
	})
}

// The backlog behind a gap ends with a pause of the origin, however the commits fall.
func TestPausesCountByArrival(t *testing.T) {
	var s lateSource
	storyFrom(t, Place{Cursor: "7", Begun: true}, func(t *testing.T, o *puppetOrigin, l *ledger, _ *Source) {
		s.sink.take(4*time.Second, 0)
		r := o.WantRequest("7").Open().Send("topic: p/a\nid: 8\ndata: x\n\n").Send("topic: p/b\nid: 9\ndata: x\n\n")
		time.Sleep(backlogPause)
		r.Send("topic: p/c\nid: 10\ndata: x\n\n")
		time.Sleep(20 * time.Second)
		l.WantByTopic(t, "p/a GAP", "p/a 8 x", "p/b GAP", "p/b 9 x", "p/c 10 x")
	}, s.setUp, func(s *Source) { s.Topic, s.Prefix, s.Index = "", "p/", puppetIndex{}; s.Backlog.Store(true) })
}

func TestOpeningWaitsForTheReplayInTheQueue(t *testing.T) {
	var s lateSource
	followStory(t, func(t *testing.T, o *puppetOrigin, l *ledger, source *Source) {
		s.sink.take(300*time.Millisecond, 0)
		wantOpen := awaitReplay(t, source)
		o.WantRequest("").Open().Event("1", "old").Event("2", "new")
		wantOpen(599*time.Millisecond, false)
		wantOpen(time.Millisecond, true)
		l.Want(t, "a 1 old", "a 2 new")
	}, s.setUp)
}

// A reusingReader has one buffer for all its events.
type reusingReader struct {
	data []byte
	left []string
}

func (r *reusingReader) Next(context.Context) ([]sse.Event, error) {
	if len(r.left) == 0 {
		return nil, io.EOF
	}
	r.data, r.left = append(r.data[:0], r.left[0]...), r.left[1:]
	return []sse.Event{{Data: r.data}}, nil
}

func (*reusingReader) Place() string { return "0" }
func (*reusingReader) Close()        {}

func TestOnlyAReaderThatAllowsItIsReadAhead(t *testing.T) {
	var s lateSource
	r := &reusingReader{left: slices.Collect(strings.FieldsSeq("a b c"))}
	story(t, func(t *testing.T, _ *puppetOrigin, l *ledger, _ *Source) {
		time.Sleep(time.Minute)
		l.Want(t, "t  a", "t  b", "t  c")
		s.want(t, false, 3, 0, time.Minute)
	}, s.setUp, func(source *Source) {
		s.sink.take(6*time.Second, 0)
		source.URLs, source.Open = nil, func(context.Context, string) (Reader, error) { return r, nil }
	})
}

// produceNumbered is like produce, for events with ids and of any size.
func (s *puppetStream) produceNumbered(began time.Time, from int, interval time.Duration, data string) {
	go func() {
		for n := from; sleep(s.request.Context(), time.Until(began.Add(time.Duration(n)*interval))) == nil; n++ {
			if _, err := fmt.Fprintf(s.w, "id: %d\ndata: %s\n\n", n, data); err != nil {
				return
			}
		}
	}()
}

// Two batches of this feed fill half of the queue.
func TestLargeFeedIsCurrentAgainAfterTheBound(t *testing.T) {
	var s lateSource
	story(t, func(t *testing.T, o *puppetOrigin, _ *ledger, _ *Source) {
		s.sink.take(300*time.Millisecond, 0)
		o.WantRequest("").Open().produce(5*time.Millisecond, 5000)
		time.Sleep(10 * time.Second)
		s.sink.take(2*time.Second, 0)
		time.Sleep(400 * time.Millisecond)
		s.sink.take(300*time.Millisecond, 0)
		time.Sleep(14 * time.Second)
		if s.mu.Lock(); s.isLate {
			t.Error("it is late")
		}
		s.mu.Unlock()
		if lag := s.Lag(); lag > 600*time.Millisecond {
			t.Errorf("the lag is %v", lag)
		}
	}, s.setUp)
}

func TestTopicThatKeepsUpIsNotLateBesideStuckOnes(t *testing.T) {
	for _, data := range []string{"x", largeData} {
		var s lateSource
		followStory(t, func(t *testing.T, o *puppetOrigin, _ *ledger, _ *Source) {
			s.sink.take(time.Hour, 0)
			for i := range 12 {
				defer follow(t, s.Source, fmt.Sprint("stuck", i), "").Leave()
				o.WantRequest("").Open().produce(time.Millisecond, 1000)
				time.Sleep(time.Second)
			}
			s.sink.take(5*time.Millisecond, 0)
			defer follow(t, s.Source, "t", "").Leave()
			o.WantRequest("").Open().produceNumbered(time.Now(), 1, 200*time.Millisecond, data)
			time.Sleep(20*time.Second + 100*time.Millisecond)
			if lag := s.TopicLag("t"); lag > 200*time.Millisecond {
				t.Errorf("with events of %d bytes it lags by %v", len(data), lag)
			}
		}, s.setUp)
	}
}

func TestFeedStaysDownWhileTheOriginReplaysItsBacklog(t *testing.T) {
	const interval = 100 * time.Millisecond
	var s lateSource
	story(t, func(t *testing.T, o *puppetOrigin, _ *ledger, _ *Source) {
		s.sink.take(0, 2*interval)
		began := time.Now()
		r := o.WantRequest("").Open()
		for n := 1; n <= 600; n++ {
			time.Sleep(time.Until(began.Add(time.Duration(n) * interval)))
			r.Event(fmt.Sprint(n), largeData)
		}
		r.End()
		for s.sink.events.Load() < 600 {
			time.Sleep(interval)
		}
		o.WantRequest("600").Open().produceNumbered(began, 601, interval, largeData)
		for range 50 {
			time.Sleep(200 * time.Millisecond)
			if s.mu.Lock(); s.isUp {
				t.Errorf("it is up, %v behind", time.Since(began)-time.Duration(s.sink.events.Load())*interval)
			}
			s.mu.Unlock()
		}
		s.sink.take(10*time.Millisecond, 0)
		time.Sleep(10 * time.Second)
		if s.mu.Lock(); !s.isUp {
			t.Error("it is still down")
		}
		s.mu.Unlock()
	}, s.setUp)
}

// A failingSink fails the first commit of one topic, and counts the events of the others.
type failingSink struct {
	*ledger
	hasFailed atomic.Bool
	events    atomic.Int64
}

func (s *failingSink) Append(ctx context.Context, topic string, events []sse.Event) (int, string, error) {
	_ = sleep(ctx, 300*time.Millisecond)
	if topic != "p/b" {
		s.events.Add(int64(len(events)))
	} else if !s.hasFailed.Swap(true) {
		return 0, "", errors.New("no owner")
	}
	return len(events), events[len(events)-1].ID, nil
}

func TestBatchThatFailsInPartIsNotRepeated(t *testing.T) {
	const total = 40000
	var s failingSink
	story(t, func(t *testing.T, o *puppetOrigin, _ *ledger, _ *Source) {
		for range 2 {
			r, after := <-o.requests, 0
			fmt.Sscan(r.request.Header.Get("Last-Event-ID"), &after)
			var text strings.Builder
			for n := after + 1; n <= total; n++ {
				topic := "a"
				if n == total-1000 {
					topic = "b"
				}
				fmt.Fprintf(&text, "topic: p/%s\nid: %d\ndata: x\n\n", topic, n)
			}
			r.Open().Send(text.String())
		}
		time.Sleep(20 * time.Second)
		if got := s.events.Load(); got != total-1 {
			t.Errorf("%d events are committed, want %d", got, total-1)
		}
	}, func(source *Source) {
		s.ledger = source.Sink.(*ledger)
		source.Topic, source.Prefix, source.Sink, source.Log = "", "p/", &s, nil
	})
}
