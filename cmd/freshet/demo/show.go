package demo

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"time"
)

// The topics of the demo. There are only two, because over HTTP/1.1 a browser opens at most six connections
// to a host, and people open several tabs. The odds are in the topic of the scores, so that the odds after a
// goal never arrive before the goal.
const (
	TopicScores = "demo/scores"
	TopicPrices = "demo/prices"
)

// Topics are in the order in which the page shows them.
var Topics = [...]string{TopicScores, TopicPrices}

// Types are the event types of each topic. The page needs them because an EventSource has no listener for all
// types. None may be "open" or "error": an EventSource uses these names for events of its own.
var Types = map[string][]string{
	TopicScores: {
		"lineup", "kickoff", "clock", "goal", "card", "red-card", "shot", "corner", "sub", "added", "half-time", "full-time",
		"odds", "suspended",
	},
	TopicPrices: {"trade", "jump", "opening"},
}

// A Message is an event without the stamp that the origin adds.
type Message struct {
	Topic string
	Type  string
	Key   string // the match or the share
	Body  any    // Score, Odds or Trade
}

// A Show returns everything that happens, in order of time. The same seed gives the same show.
type Show struct {
	sources []*source
}

// A source produces messages. It is a pitch, a bookmaker or a share.
type source struct {
	at   time.Duration
	step func(at time.Duration) ([]Message, time.Duration)
}

const (
	headStart    = 90 * time.Second // the part that an origin publishes at once, so that the first page has prices to draw
	matchesBegin = headStart - 15*time.Second
)

// pitches has an element for each pitch: the minute of its first match when the show starts, so that a new
// page shows matches in all phases. -1 is before the kickoff.
var pitches = [...]int{-1, 17, 36, 63}

func NewShow(seed uint64) *Show {
	s := &Show{}
	l := newLeague(newRand(seed, "league", 0))
	for i, minute := range pitches {
		p := &pitch{league: l, rng: newRand(seed, "pitch", i), number: i, bookmaker: &bookmaker{rng: newRand(seed, "book", i)}}
		p.begin()
		for minute >= 0 && p.match.played() < minute*60 {
			p.match.step()
		}
		s.sources = append(s.sources,
			&source{at: matchesBegin + time.Duration(i)*150*time.Millisecond, step: p.step},
			&source{at: matchesBegin + time.Duration(i)*150*time.Millisecond + 50*time.Millisecond, step: p.quote})
	}
	for i, c := range companies {
		share := newShare(newRand(seed, "share", i), c)
		s.sources = append(s.sources, &source{
			at: time.Duration(i) * 90 * time.Millisecond,
			step: func(at time.Duration) ([]Message, time.Duration) {
				m, wait := share.step(at)
				return []Message{m}, wait
			},
		})
	}
	return s
}

// Next returns what happens next, which may be nothing, and when, counted from the start of the show.
func (s *Show) Next() (time.Duration, []Message) {
	next := slices.MinFunc(s.sources, func(a, b *source) int { return cmp.Compare(a.at, b.at) })
	at := next.at
	messages, wait := next.step(at)
	next.at += wait
	return at, messages
}

// newRand returns a random generator for one source. Each has its own, so that a change to one source does
// not change the others.
func newRand(seed uint64, name string, i int) *rand.Rand {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s/%d", name, i)
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}

// A pitch plays one match after another.
type pitch struct {
	league     *league
	rng        *rand.Rand
	number     int
	round      int
	home, away int // in the league
	match      *match
	bookmaker  *bookmaker
	announced  bool // there was an event about the match
}

func (p *pitch) begin() {
	p.round++
	p.home, p.away = p.league.drawFixture()
	p.match = newMatch(p.rng, fmt.Sprintf("m%d-%d", p.number+1, p.round), p.number, &p.league.clubs[p.home], &p.league.clubs[p.away])
	p.announced = false
}

func (p *pitch) step(time.Duration) ([]Message, time.Duration) {
	if p.match.phase == phaseFullTime {
		p.league.release(p.home, p.away)
		p.begin()
	}
	if !p.announced {
		p.announced = true
		if p.match.phase != phaseSoon { // the first match of this pitch
			return []Message{p.match.event("clock", nil, "")}, p.match.untilNextStep()
		}
		return []Message{p.match.preview()}, beforeKickoff
	}
	m, ok, wait := p.match.step()
	if !ok {
		return nil, wait
	}
	out := []Message{m}
	if m.Type == "goal" || m.Type == "red-card" {
		if closed, ok := p.bookmaker.suspend(); ok {
			out = append(out, closed)
		}
	}
	return out, wait
}

func (p *pitch) quote(time.Duration) ([]Message, time.Duration) {
	wait := p.bookmaker.untilNextStep()
	if m, ok := p.bookmaker.step(p.match); ok {
		return []Message{m}, wait
	}
	return nil, wait
}
