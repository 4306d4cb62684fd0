package fanout

import "slices"

// A Stream is a pointer to an engine's stream.
type Stream[S any] interface {
	comparable
	// Membership returns the value that the stream holds for this package.
	Membership() *Member[S]
	// Poll has the stream polled soon, outside of any walk.
	Poll()
}

// A Conn is an engine's connection.
type Conn interface {
	// Marked reports that [Groups.First] has a group to poll. It must not add or remove streams.
	Marked()
}

// A Group holds the streams of one connection in one Part, so that their data is written together.
// A stream with a filter has a group of its own.
type Group[S any] struct {
	// Static after construction.
	owner    *Groups[S]
	part     *Part[S]
	filtered bool

	index      uint32 // in part.groups, or in the part's key index
	streams    roster[S]
	nextMarked *Group[S] // nil = not marked
}

// Left returns how many streams are still to be polled.
func (g *Group[S]) Left() int { return g.streams.left }

// Next returns the stream to poll next. Left must be positive.
func (g *Group[S]) Next() S { return g.streams.step() }

// Upcoming returns streams in the order in which Next will, for prefetching.
func (g *Group[S]) Upcoming() []S {
	if g.streams.next >= len(g.streams.items) {
		return g.streams.items
	}
	return g.streams.items[g.streams.next:]
}

func (g *Group[S]) mark() {
	g.streams.begin()
	gs := g.owner
	if g.nextMarked == nil {
		if gs.marked == nil {
			g.nextMarked = g
		} else {
			g.nextMarked, gs.marked.nextMarked = gs.marked.nextMarked, g
		}
		gs.marked = g
	}
	gs.Conn.Marked()
}

// Groups are the groups of one connection.
type Groups[S any] struct {
	Conn Conn // must be set

	marked *Group[S] // the last of a circular list
	// The groups of unfiltered streams. Most connections need no map.
	few  []*Group[S]
	many map[*Part[S]]*Group[S]
}

const fewGroups = 8

// First returns the earliest marked group that has streams to poll, or nil.
func (gs *Groups[S]) First() *Group[S] {
	for gs.marked != nil {
		g := gs.marked.nextMarked
		if g.streams.left > 0 {
			return g
		}
		if g == gs.marked {
			gs.marked = nil
		} else {
			gs.marked.nextMarked = g.nextMarked
		}
		g.nextMarked = nil
	}
	return nil
}

// Len returns the number of groups of unfiltered streams.
func (gs *Groups[S]) Len() int { return len(gs.few) + len(gs.many) }

// shared returns the group for unfiltered streams in p, and creates it if necessary.
func (gs *Groups[S]) shared(p *Part[S]) *Group[S] {
	for _, g := range gs.few {
		if g.part == p {
			return g
		}
	}
	if g := gs.many[p]; g != nil {
		return g
	}
	g := &Group[S]{owner: gs, part: p}
	g.index = p.groups.add(g)
	switch {
	case len(gs.few) < fewGroups:
		gs.few = append(gs.few, g)
	case gs.many == nil:
		gs.many = map[*Part[S]]*Group[S]{p: g}
	default:
		gs.many[p] = g
	}
	return g
}

// private creates the group of a stream with a filter.
func (gs *Groups[S]) private(p *Part[S], filter *Filter) *Group[S] {
	index := p.filtered.Load()
	if index == nil {
		index = newKeyIndex[S]()
		p.filtered.Store(index)
	}
	g := &Group[S]{owner: gs, part: p, filtered: true}
	g.index = index.add(g, filter)
	return g
}

// dissolve removes an empty group from its part and its connection.
func (g *Group[S]) dissolve() {
	gs, p := g.owner, g.part
	if g.filtered {
		if empty := p.filtered.Load().remove(g.index); empty {
			p.filtered.Store(nil)
		}
		return
	}
	if i := slices.Index(gs.few, g); i >= 0 {
		gs.few = slices.Delete(gs.few, i, i+1)
	} else if delete(gs.many, p); len(gs.many) == 0 {
		gs.many = nil
	}
	if moved, ok := p.groups.remove(g.index); ok {
		moved.index = g.index
		if p.groups.left > 0 {
			moved.mark()
		}
	}
}
