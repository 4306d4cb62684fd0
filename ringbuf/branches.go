package ringbuf

import "slices"

// Branches returns what New needs to continue this log at c.
func (r *Ring) Branches(c Cursor) []Branch {
	l := r.view.Load().lineage
	return slices.Clone(l[:l.branch(l.at(c.after).Epoch)+1])
}
