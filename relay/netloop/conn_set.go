package netloop

// A connSet has the connections of a loop. Each knows its place, so that it can be removed at once.
type connSet []*conn

func (t *connSet) add(c *conn) {
	c.place = len(*t)
	*t = append(*t, c)
}

func (t *connSet) remove(c *conn) {
	s := *t
	last := len(s) - 1
	s[c.place] = s[last]
	s[c.place].place = c.place
	s[last] = nil
	*t = s[:last]
}
