package access

import (
	"container/heap"
	"net/netip"
	"slices"
	"sort"
)

const (
	mostPlaces    = 1 << 16 // in each of the two generations of line.places; about 3 MB
	mostAddresses = 1 << 14 // in a line; beyond that, those without a question are forgotten
	recheckShare  = 10      // while rechecks wait, at least one of so many questions is a recheck
)

// A line says which question the application gets next. It has no lock, no clock and no I/O.
//
// Addresses take turns. In its turn, an address sends all questions of its oldest request, since a
// client needs all answers at once. It then misses a turn for each question but the first.
//
// A retry has the ticket of the first attempt. In a line that is longer than the clients' patience, the
// application would otherwise get only the questions of those who are about to give up.
type line struct {
	lastTicket ticket
	addresses  map[netip.Prefix]*address
	turns      turns
	ready      []*openQuestion // of the requests that have had their turn

	rechecks     []*openQuestion
	sinceRecheck int // other questions that were sent

	places, olderPlaces map[fingerprint]ticket // by a request's first question, until that is answered
}

// A ticket is a place in a line. The lowest goes first.
type ticket uint64

// An address is a client that has waiting questions, or turns to miss.
type address struct {
	network netip.Prefix
	waiting []*openQuestion // by ticket
	rejoins ticket          // its place since its last turn; 0 = it has had none
	owed    int             // turns that it has yet to miss
	index   int             // in line.turns
}

func newLine() line {
	return line{addresses: map[netip.Prefix]*address{}, places: map[fingerprint]ticket{}}
}

func (l *line) newTicket() ticket {
	l.lastTicket++
	return l.lastTicket
}

// ticketFor returns the ticket of a request that begins with a question.
func (l *line) ticketFor(key fingerprint) ticket {
	t := max(l.places[key], l.olderPlaces[key])
	if t == 0 {
		t = l.newTicket()
	}
	if len(l.places) == mostPlaces {
		l.olderPlaces, l.places = l.places, map[fingerprint]ticket{}
	}
	l.places[key] = t
	return t
}

func (l *line) add(x *openQuestion) {
	if x.request == nil {
		l.rechecks = append(l.rechecks, x)
		return
	}
	a := l.addressOf(x.who.Network())
	if x.request.hadTurn {
		l.ready = append(l.ready, x)
		a.owed++
		return
	}
	at := sort.Search(len(a.waiting), func(i int) bool { return a.waiting[i].request.ticket > x.request.ticket })
	a.waiting = slices.Insert(a.waiting, at, x)
	heap.Fix(&l.turns, a.index)
}

func (l *line) addressOf(network netip.Prefix) *address {
	a := l.addresses[network]
	if a == nil {
		a = &address{network: network}
		l.addresses[network] = a
		heap.Push(&l.turns, a)
	}
	return a
}

// remove takes a question that awaitsTurn.
func (l *line) remove(x *openQuestion) {
	a := l.addresses[x.who.Network()]
	at := slices.Index(a.waiting, x)
	a.waiting = slices.Delete(a.waiting, at, at+1)
	l.reorder(a)
}

// reorder is called when an address has lost questions, or has had a turn.
func (l *line) reorder(a *address) {
	mayForget := a.rejoins == 0 || len(l.turns) > mostAddresses
	if len(a.waiting) == 0 && mayForget {
		heap.Remove(&l.turns, a.index)
		delete(l.addresses, a.network)
	} else {
		heap.Fix(&l.turns, a.index)
	}
}

// next takes the question to send; nil = there is none.
func (l *line) next() *openQuestion {
	for len(l.ready) == 0 && len(l.turns) > 0 {
		l.takeTurn(l.turns[0])
	}
	isRecheckDue := len(l.ready) == 0 || l.sinceRecheck >= min(len(l.turns), recheckShare-1)
	var x *openQuestion
	switch {
	case len(l.rechecks) > 0 && isRecheckDue:
		x, l.rechecks = shift(l.rechecks)
		l.sinceRecheck = 0
	case len(l.ready) > 0:
		x, l.ready = shift(l.ready)
		l.sinceRecheck++
	}
	return x
}

func shift(queue []*openQuestion) (first *openQuestion, rest []*openQuestion) {
	first, queue[0] = queue[0], nil
	return first, queue[1:]
}

func (l *line) takeTurn(a *address) {
	a.rejoins = l.newTicket()
	switch {
	case a.owed > 0:
		a.owed--
	case len(a.waiting) == 0:
		a.rejoins = 0
	default:
		request := a.waiting[0].request
		request.hadTurn = true
		for _, x := range a.waiting {
			if x.request == request {
				l.ready = append(l.ready, x)
			}
		}
		a.waiting = slices.DeleteFunc(a.waiting, func(x *openQuestion) bool { return x.request == request })
		a.owed = len(l.ready) - 1
	}
	l.reorder(a)
}

// forgetPlace is called when a question has its answer.
func (l *line) forgetPlace(key fingerprint) {
	delete(l.places, key)
	delete(l.olderPlaces, key)
}

func (a *address) place() ticket {
	if len(a.waiting) == 0 {
		return a.rejoins
	}
	return max(a.rejoins, a.waiting[0].request.ticket)
}

// turns is a heap of addresses, by their place.
type turns []*address

func (t turns) Len() int           { return len(t) }
func (t turns) Less(i, k int) bool { return t[i].place() < t[k].place() }

func (t turns) Swap(i, k int) {
	t[i], t[k] = t[k], t[i]
	t[i].index, t[k].index = i, k
}

func (t *turns) Push(x any) {
	a := x.(*address)
	a.index = len(*t)
	*t = append(*t, a)
}

func (t *turns) Pop() any {
	last := len(*t) - 1
	a := (*t)[last]
	*t = slices.Delete(*t, last, last+1)
	return a
}
