package netloop

import "slices"

// With equal shares, a burst of fetches would all end together, when their viewers no longer wait. So the
// oldest fetch gets every second turn of the backlogs.

// headStart is how many bytes a fetch gets in that way, so that a long log does not hold up the short ones.
const headStart = 64 << 10

// A fetchLine has the fetches of older events that have not had their head start, oldest first.
type fetchLine struct {
	streams []*stream
	sent    int  // of the first one's head start
	hasTurn bool // the backlogs' last turn was offered to the line
}

func (f *fetchLine) remove(s *stream) {
	i := slices.Index(f.streams, s)
	if i == 0 {
		f.sent = 0
	}
	if i >= 0 {
		f.streams = slices.Delete(f.streams, i, i+1)
	}
}

// takeTurn returns the index in ready of the fetch that gets the backlogs' next turn, if one does.
func (f *fetchLine) takeTurn(ready readyStreams) (index int, ok bool) {
	f.hasTurn = !f.hasTurn
	for f.hasTurn && len(f.streams) > 0 {
		oldest := f.streams[0]
		index = slices.IndexFunc(ready, func(r readyStream) bool { return r.stream == oldest })
		if index >= 0 && f.sent < headStart {
			return index, true
		}
		f.remove(oldest)
	}
	return 0, false
}
