package origin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"freshet/origin/sse"
)

// A puppetLog brings the records that the test tells it to. A record's id is its
// place, too.
type puppetLog chan *puppetReader

type puppetReader struct {
	after   string
	place   string
	records chan []sse.Event
	broken  chan error
	closed  chan struct{}
}

func (l puppetLog) Open(_ context.Context, after string) (Reader, error) {
	r := &puppetReader{after: after, place: after, records: make(chan []sse.Event), broken: make(chan error), closed: make(chan struct{})}
	if after == "" {
		r.place = "0"
	}
	l <- r
	return r, <-r.broken
}

func (r *puppetReader) Next(ctx context.Context) ([]sse.Event, error) {
	select {
	case events := <-r.records:
		r.place = cmp.Or(events[len(events)-1].ID, r.place)
		return events, nil
	case err := <-r.broken:
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (r *puppetReader) Place() string { return r.place }
func (r *puppetReader) Close()        { close(r.closed) }

// Record brings a record of a topic; kind is its type.
func (r *puppetReader) Record(topic, id, kind, data string) {
	r.records <- []sse.Event{{Topic: topic, ID: id, Type: kind, Data: []byte(data)}}
}

// Records brings records at once, each written as "TOPIC ID".
func (r *puppetReader) Records(records ...string) {
	var events []sse.Event
	for _, record := range records {
		topic, id, _ := strings.Cut(record, " ")
		events = append(events, sse.Event{Topic: topic, ID: id, Data: []byte("x")})
	}
	r.records <- events
}

// logStory pulls a log of many topics from a place on.
func logStory(t *testing.T, from Place, tell func(t *testing.T, open func(after string) *puppetReader, l *ledger, moved func() []Place), change ...func(*Source)) {
	var log puppetLog
	many := func(s *Source) {
		log = make(puppetLog) // in the bubble
		s.Client, s.URLs, s.Open, s.Topic, s.Prefix = nil, nil, log.Open, "", "p/"
	}
	resumeStory(t, from, func(t *testing.T, _ *puppetOrigin, l *ledger, moved func() []Place) {
		tell(t, func(after string) *puppetReader {
			t.Helper()
			r := <-log
			if r.after != after {
				t.Fatalf("opened after %q, want %q", r.after, after)
			}
			return r
		}, l, moved)
	}, append([]func(*Source){many}, change...)...)
}

func TestLogIsReadFromPlaceToPlace(t *testing.T) {
	m := NewMetrics(nil)
	logStory(t, Place{}, func(t *testing.T, open func(string) *puppetReader, l *ledger, moved func() []Place) {
		r := open("")
		r.broken <- nil
		r.Record("p/a", "1", "", "x")
		r.Record("other", "2", "", "x") // is no event of the feed, but a place
		r.Record("p/b", "3", "goal", "y")
		l.Want(t, "p/a 1 x", "p/b 3 goal=y")
		want := []Place{{Cursor: "0"}, {"1", true}, {"2", true}, {"3", true}}
		if got := moved(); !slices.Equal(got, want) {
			t.Errorf("moved to %+v, want %+v", got, want)
		}
		r.broken <- errors.New("cut")
		<-r.closed
		open("3").broken <- statusError(403)
		r = open("3")
		r.broken <- nil
		r.Record("p/a", "4", "", "z")
		l.Want(t, "p/a 4 z")
		if opened, refused := testutil.ToFloat64(m.attempts[attemptOpened]), testutil.ToFloat64(m.attempts[attemptRefused]); opened != 2 || refused != 1 {
			t.Errorf("%v opened, %v refused", opened, refused)
		}
	}, func(s *Source) { s.Metrics = m })
}

// Records that are missing are missing in every topic, also in those that only
// an earlier pull knew.
func TestLogWithGap(t *testing.T) {
	logStory(t, Place{Cursor: "7", Begun: true}, func(t *testing.T, open func(string) *puppetReader, l *ledger, _ func() []Place) {
		r := open("7")
		r.broken <- nil
		r.Record("p/a", "8", "", "x")
		r.Record("", "", sse.TypeGap, "")
		l.Want(t, "p/a 8 x", "p/a GAP")
		r.Record("p/a", "12", "", "x")
		r.Record("p/b", "13", "", "x")
		r.Record("p/b", "14", "", "x")
		l.Want(t, "p/a 12 x", "p/b GAP", "p/b 13 x", "p/b 14 x")
	})
}

// A gap between records that are read together names the record before it.
func TestLogWithGapInABatch(t *testing.T) {
	logStory(t, Place{Cursor: "7"}, func(t *testing.T, open func(string) *puppetReader, l *ledger, _ func() []Place) {
		r := open("7")
		r.broken <- nil
		r.records <- []sse.Event{
			{Topic: "p/a", ID: "8", Data: []byte("x")},
			{Type: sse.TypeGap, Data: []byte(`{"oldest_id":"12"}`)},
			{Topic: "p/a", ID: "12", Data: []byte("x")},
		}
		l.Want(t, "p/a 8 x", "p/a GAP 8 to 12", "p/a 12 x")
	})
}

// A record ends its own topic, and none that is not the feed's.
func TestLogEndsTopics(t *testing.T) {
	logStory(t, Place{}, func(t *testing.T, open func(string) *puppetReader, l *ledger, _ func() []Place) {
		r := open("")
		r.broken <- nil
		r.Record("p/a", "1", "", "x")
		r.Record("p/a", "2", sse.TypeEnd, "")
		r.Record("other", "3", sse.TypeEnd, "")
		r.Record("p/b", "4", "", "x")
		time.Sleep(time.Minute)
		l.Want(t, "p/a 1 x", "p/a END", "p/b 4 x")
	})
}
