package demo

import (
	"math"
	"slices"
	"strings"
)

// The rates are per team and minute of play. They give about 2.9 goals, 23 shots and 4 yellow cards a match,
// as in real leagues.
const (
	rateGoal   = 0.0148
	rateShot   = 0.115
	rateCorner = 0.055
	rateYellow = 0.021
	rateRed    = 0.0005
	rateSub    = 0.085 // after the 55th minute
	maxSubs    = 5
	homeFactor = 1.12
)

// incident returns the event for what happened in the last dt seconds of play, if anything did.
func (m *match) incident(dt int) (Message, bool) {
	span := float64(dt) / 60
	first, second := &m.home, &m.away
	if m.rng.IntN(2) == 0 {
		first, second = second, first
	}
	for _, s := range []*side{first, second} {
		switch {
		case m.chance(m.goalRate(s) * m.urgency(s) * span):
			return m.goal(s), true
		case m.chance(rateRed * span):
			return m.redCard(s, m.outfield(s), "a straight red"), true
		case m.chance(rateYellow * span):
			return m.yellowCard(s), true
		case m.chance(rateShot * m.pressure(s) * span):
			s.Shots++
			return m.event("shot", s, m.fill(shotLines, s, m.attacker(s).name)), true
		case m.chance(rateCorner * m.pressure(s) * span):
			s.Corners++
			return m.event("corner", s, m.fill(cornerLines, s, m.attacker(s).name)), true
		case m.minute() > 55 && s.subs < maxSubs && m.chance(rateSub*span):
			return m.substitute(s), true
		}
	}
	return Message{}, false
}

func (m *match) chance(p float64) bool { return m.rng.Float64() < p }

// goalRate returns the goals per minute to expect of a team: from the strength of both teams, the home
// ground, the time played, and red cards. The odds follow from it. They ignore urgency, so the score can
// surprise the bookmaker.
func (m *match) goalRate(s *side) float64 {
	rate := rateGoal * m.pressure(s) * (0.85 + 0.3*float64(m.played())/(2*half))
	if s == &m.home {
		rate *= homeFactor
	}
	return rate
}

// pressure is how often a team attacks, as a factor around 1.
func (m *match) pressure(s *side) float64 {
	o := m.other(s)
	return s.club.attack * o.club.defence * math.Pow(0.72, float64(s.Red)) * math.Pow(1.2, float64(o.Red))
}

// urgency is how hard a team tries, as a factor: less when it leads clearly, more when it trails late.
func (m *match) urgency(s *side) float64 {
	lead := s.Goals - m.other(s).Goals
	switch {
	case lead >= 2:
		return 0.8
	case lead < 0 && m.phase == phaseSecond:
		return 1.25
	}
	return 1
}

func (m *match) other(s *side) *side {
	if s == &m.home {
		return &m.away
	}
	return &m.home
}

func (m *match) goal(s *side) Message {
	m.stoppages++
	s.Goals++
	s.Shots++
	scorer, mark := m.attacker(s).name, ""
	lines := goalLines
	switch p := m.rng.Float64(); {
	case p < 0.09:
		mark, lines = " pen", penaltyLines
	case p < 0.12:
		scorer, mark, lines = m.outfield(m.other(s)).name, " og", ownGoalLines
	}
	s.Scorers = append(s.Scorers, scorer+" "+m.clock()+mark)
	return m.event("goal", s, m.fill(lines, s, scorer))
}

func (m *match) yellowCard(s *side) Message {
	p := m.outfield(s)
	if s.booked[p.number] {
		return m.redCard(s, p, "a second yellow")
	}
	m.stoppages++
	s.booked[p.number] = true
	s.Yellow++
	return m.event("card", s, m.fill(yellowLines, s, p.name))
}

func (m *match) redCard(s *side, p player, why string) Message {
	m.stoppages += 2
	s.Red++
	s.pitch = without(s.pitch, p)
	return m.event("red-card", s, p.name+" is sent off: "+why)
}

func (m *match) substitute(s *side) Message {
	m.stoppages++
	s.subs++
	off := m.outfield(s)
	at := 0 // of the first substitute with the same role who is no goalkeeper, or of the last substitute
	for s.bench[at].role == keeper || (s.bench[at].role != off.role && at < len(s.bench)-1) {
		at++
	}
	on := s.bench[at]
	s.bench = without(s.bench, on)
	s.pitch = append(without(s.pitch, off), on)
	return m.event("sub", s, on.name+" comes on for "+off.name)
}

// attacker picks a player at random, most likely a forward.
func (m *match) attacker(s *side) player {
	return m.pick(s, func(p player) float64 {
		return [...]float64{keeper: 0, defender: 1, midfielder: 3, forward: 6}[p.role]
	})
}

// outfield picks a player at random, but not the goalkeeper.
func (m *match) outfield(s *side) player {
	return m.pick(s, func(p player) float64 {
		return [...]float64{keeper: 0, defender: 4, midfielder: 3, forward: 2}[p.role]
	})
}

func (m *match) pick(s *side, weight func(player) float64) player {
	total := 0.0
	for _, p := range s.pitch {
		total += weight(p)
	}
	at := m.rng.Float64() * total
	for _, p := range s.pitch {
		if at -= weight(p); at < 0 {
			return p
		}
	}
	return s.pitch[len(s.pitch)-1]
}

func without(players []player, p player) []player {
	return slices.DeleteFunc(slices.Clone(players), func(q player) bool { return q.number == p.number })
}

// fill picks one of the lines, and replaces {player}, {team} and {other} in it.
func (m *match) fill(lines []string, s *side, player string) string {
	return strings.NewReplacer("{player}", player, "{team}", s.Name, "{other}", m.other(s).Name).
		Replace(lines[m.rng.IntN(len(lines))])
}

var (
	goalLines = []string{
		"{player} finds the far corner",
		"{player} heads it in at the near post",
		"{player} from twenty-five metres!",
		"{player} taps in the rebound",
		"{player} goes round the keeper",
		"{player} lifts it over the keeper",
		"{player} curls in the free kick",
		"{player} finishes a quick counter",
	}
	penaltyLines = []string{
		"{player} sends the keeper the wrong way from the spot",
		"{player} puts the penalty into the roof of the net",
	}
	ownGoalLines = []string{"{player} turns it into his own net"}
	shotLines    = []string{
		"{player} shoots just wide",
		"{player} hits the post",
		"{player} forces a fine save",
		"{player} is blocked at the last moment",
		"{player} heads over the bar",
		"{player} tries from distance, saved",
	}
	cornerLines = []string{
		"Corner for {team}",
		"{player} wins a corner",
	}
	yellowLines = []string{
		"{player} is booked for a late tackle",
		"{player} is booked for arguing",
		"{player} pulls a shirt and is booked",
	}
)
