package mirror

import (
	"slices"
	"strings"
	"time"

	"freshet/ringbuf"
)

// A Topic is a replica as an operator sees it.
type Topic struct {
	Name  string
	Ring  *ringbuf.Ring // for reading only
	Ended bool

	Behind  time.Duration // how far, if viewers are marked for that and an upstream responds; else 0
	Skipped time.Time     // when it last skipped events; zero = never
}

// Topics returns, sorted by name, the first limit topics that have a prefix and sort behind after.
func (m *Mirror) Topics(prefix, after string, limit int) (list []Topic) {
	isCutOff := m.link.Load().err != nil
	for _, r := range m.all() {
		r.update(func() {
			if r.name > after && strings.HasPrefix(r.name, prefix) && r.ring != nil && r.refusal == nil {
				t := Topic{Name: r.name, Ring: r.ring, Ended: r.ended, Skipped: r.skipped}
				if !isCutOff {
					t.Behind = r.lag(time.Now())
				}
				list = append(list, t)
			}
		})
	}
	slices.SortFunc(list, func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
	return list[:min(limit, len(list))]
}
