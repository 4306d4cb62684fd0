package agree

import "freshet/ringbuf"

// Between branches, the higher version wins, however long the partition has lasted. That holds only for
// publishers' events. Late events with lower versions are still appended, and then the winner is restated.

// compareVersions orders the changes that two branches made to a key; 0 = their versions do not decide.
func (m *valueMerge) compareVersions(a, b *version) int {
	if !a.isRanked || !b.isRanked {
		return 0
	}
	order, ok := m.versions.compare(a.body, b.body)
	if apart := a.Commit - b.Commit; max(apart, -apart) >= m.versions.VersionFor.Milliseconds() {
		// A removal no longer beats its own value: the key may have returned unchanged.
		order, ok = m.versions.Version.Compare(ringbuf.DataOf(a.body), ringbuf.DataOf(b.body))
	}
	if !ok {
		return 0
	}
	return order
}

// challenger returns the offer's latest change of a key so far, and resets the winner to this log's own event.
// Versions can fall within a branch, so an earlier change may have beaten a value that the last one does not.
func (m *valueMerge) challenger(c *contest, v *version) *version {
	if c.offered == nil || m.supersedes(v, c.offered) {
		c.offered = v
	}
	c.winner = c.held
	return c.offered
}

// ranksByVersion reports whether Rule.Version applies to an entry of any branch.
func (m *valueMerge) ranksByVersion(e *Entry) bool {
	if m.versions == nil {
		return false
	}
	if m.log.keeps(e.Position) { // an entry of the state lacks its source
		whole, _ := m.log.entry(e.Seq)
		e = &whole
	}
	isEvicted := e.Feed == valueOnly || e.Key == Key{}
	isRestatedOrExpired := e.Original != Original{} && e.Number == 0 && !e.Key.chosen()
	switch {
	case e.Feed == incomparable: // its log is so old that the counter may have started again
		return false
	case isEvicted || isRestatedOrExpired: // its source is not known any more
		return len(m.log.marks) == 0
	}
	return e.Feed.Name == ""
}
