package netloop

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"freshet/relay/push"
)

// A mixed body is that of a stream which follows several tickers. It sends whole lines of each.
type mixed struct {
	all []*tickerBody
	at  int // whose turn it is
}

// serveMixed subscribes to several tickers at once.
func serveMixed(w http.ResponseWriter, r *http.Request, tickers []*ticker) error {
	b := &mixed{}
	var fanouts []push.Fanout
	for _, k := range tickers {
		b.all = append(b.all, &tickerBody{ticker: k})
		fanouts = append(fanouts, k.fanout)
	}
	return tickers[0].engine.Take(w, r, b, fanouts...)
}

func (b *mixed) Start(loop int) {
	for _, one := range b.all {
		one.Start(loop)
	}
}

func (b *mixed) Next(max int) ([]byte, bool) {
	ended := 0
	for range b.all {
		p, end := b.all[b.at].Next(max)
		if n := len(p); n == 0 || p[n-1] == '\n' {
			b.at = (b.at + 1) % len(b.all)
		}
		if len(p) > 0 {
			return p, false
		}
		if end {
			ended++
		}
	}
	return nil, ended == len(b.all)
}

func (b *mixed) Heartbeat(int) []byte { return nil }

func (b *mixed) Close(cause error) {
	for _, one := range b.all {
		one.Close(cause)
	}
}

// Whatever joins, leaves, blocks and wakes in whatever order: every stream gets every byte of its topics
// that came after it did, and each body is closed once.
func TestFanoutModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		e := &Engine{Options: push.Options{AddressShare: 1, Heartbeat: -1}}
		mux := http.NewServeMux()
		e.Handler = mux
		r := newRig(t, e)
		var topics []*ticker
		for range 3 {
			topics = append(topics, newTicker(e, 0))
		}
		mux.HandleFunc("/{topics}", func(w http.ResponseWriter, r *http.Request) {
			var follows []*ticker
			for _, i := range r.PathValue("topics") {
				follows = append(follows, topics[i-'0'])
			}
			if err := serveMixed(w, r, follows); err != nil {
				t.Error(err)
			}
		})
		type sub struct {
			conn   *rigConn
			id     uint32
			topics string // their numbers
			got    []byte
			ended  bool
			reset  bool
		}
		var conns []*rigConn
		next := map[*rigConn]uint32{}
		subs := map[*rigConn]map[uint32]*sub{}
		connect := func() *rigConn {
			c := r.connect()
			conns = append(conns, c)
			next[c] = 1
			subs[c] = map[uint32]*sub{}
			return c
		}
		collect := func(c *rigConn) {
			for _, w := range dataFrames(c) {
				s := subs[c][w.id]
				s.got = append(s.got, w.data...)
				s.ended = s.ended || w.end
			}
		}
		connect()
		count := 0
		rt.Repeat(map[string]func(*rapid.T){
			"connect": func(rt *rapid.T) {
				if len(conns) < 5 {
					connect()
				}
			},
			"subscribe": func(rt *rapid.T) {
				c := rapid.SampledFrom(conns).Draw(rt, "conn")
				if c.phase != open {
					return
				}
				s := &sub{conn: c, id: next[c], topics: rapid.StringMatching("0|1|2|01|12|20|012").Draw(rt, "topics")}
				next[c] += 2
				subs[c][s.id] = s
				c.request(s.id, "/"+s.topics)
			},
			"send": func(rt *rapid.T) {
				count++
				i := rapid.IntRange(0, 2).Draw(rt, "topic")
				topics[i].send(fmt.Sprintf("%d: event %d\n", i, count))
				if rapid.Bool().Draw(rt, "settle") {
					r.settle()
				} else {
					for _, task := range r.l.inbox.Take() {
						task.run(r.l)
					}
				}
			},
			"block": func(rt *rapid.T) {
				rapid.SampledFrom(conns).Draw(rt, "conn").socket.room = rapid.IntRange(0, 50).Draw(rt, "room")
			},
			"unblock": func(rt *rapid.T) {
				rapid.SampledFrom(conns).Draw(rt, "conn").makeRoom(plenty)
			},
			"reset": func(rt *rapid.T) {
				c := rapid.SampledFrom(conns).Draw(rt, "conn")
				if next[c] == 1 || c.phase != open {
					return
				}
				id := 2*rapid.Uint32Range(0, next[c]/2-1).Draw(rt, "stream") + 1
				if s := subs[c][id]; !s.reset {
					s.reset = true
					_ = c.WriteRSTStream(id, 8)
					c.deliver()
				}
			},
		})
		for _, c := range conns {
			c.makeRoom(plenty)
		}
		for _, k := range topics {
			k.end()
		}
		r.settle()
		all := 0
		for _, c := range conns {
			collect(c)
			for _, s := range subs[c] {
				all += len(s.topics)
				if s.reset {
					continue
				}
				got := map[byte]string{}
				for line := range strings.Lines(string(s.got)) {
					got[line[0]] += line
				}
				for _, i := range []byte(s.topics) {
					if diff := cmp.Diff(string(topics[i-'0'].log), got[i]); diff != "" || !s.ended {
						rt.Fatalf("stream %d of topics %s, topic %c, ended: %v (-want +got):\n%s", s.id, s.topics, i, s.ended, diff)
					}
				}
			}
			if c.groups.Len() > 0 || c.streams > 0 {
				rt.Fatalf("%d groups and %d streams are left", c.groups.Len(), c.streams)
			}
		}
		var causes []error
		for _, k := range topics {
			causes = append(causes, k.closes()...)
			if k.fanout.Len() != 0 {
				rt.Fatalf("%d streams are left in a fanout", k.fanout.Len())
			}
		}
		if len(causes) != all {
			rt.Fatalf("%d bodies were closed, want %d", len(causes), all)
		}
		if i := slices.IndexFunc(causes, func(err error) bool { return err != nil && !errors.Is(err, push.ErrGone) }); i >= 0 {
			rt.Fatalf("closed with %v", causes[i])
		}
	})
}
