package agree

import "freshet/ringbuf"

const (
	tagStateDetail tag = 20 // Copy.Detail, StatePart.Detail
	tagLostBefore  tag = 21 // Note.LostBefore
	tagEvicted     tag = 22 // Page.Evicted
	tagInParts     tag = 23 // Begin.InParts
	tagOriginGap   tag = 24 // StateDetail.Horizon.Gap
	tagLastEvent   tag = 25 // StateDetail.LastEvent
)

func (c *coder) stateDetail(detail **StateDetail) {
	c.optionalGroup(tagStateDetail, *detail != nil, func(c *coder) {
		if c.reading {
			*detail = &StateDetail{}
		}
		d, h := *detail, &(*detail).Horizon
		c.fields(&d.Others, &h.Keyed, &h.Unkeyed, &h.Control, &h.LostBefore, &h.Restated, &h.Snapshot)
		list(c, &d.Changed, func(c *coder, k *ringbuf.KeySeq) { c.fields(&k.Key, &k.Seq) })
		c.optional(tagOriginGap, &h.Gap)
		c.optionalTime(tagLastEvent, &d.LastEvent)
	})
}

func (c *coder) evicted(e *Eviction) {
	c.optionalGroup(tagEvicted, *e != Eviction{}, func(c *coder) { c.fields(&e.Events, &e.State) })
}

func (c *coder) statePart(m *StatePart) {
	c.fields(&m.Topic, &m.Serial, &m.Entries, &m.Goal)
	c.stateDetail(&m.Detail)
}
