package agree

// The optional fields of merging.
const (
	tagEntryOriginal  tag = 1
	tagNoteOriginal   tag = 2
	tagNoteReusedIDs  tag = 3
	tagOfferPartial   tag = 4
	tagOfferReusedIDs tag = 5
	tagNoteMerged     tag = 6
)

func (c *coder) original(o *Original) {
	c.position(&o.At)
	c.time(&o.Commit)
}

func (c *coder) entryOriginal(e *Entry) {
	c.optionalGroup(tagEntryOriginal, e.Original != Original{}, func(c *coder) { c.original(&e.Original) })
}

func (c *coder) mergeNote(n *Note) {
	c.optionalGroup(tagNoteOriginal, n.Value != MergedValue{}, func(c *coder) {
		c.number(&n.Value.Seq)
		c.original(&n.Value.Original)
	})
	c.optional(tagNoteReusedIDs, &n.ReusedIDs)
	c.optional(tagNoteMerged, &n.Merged)
}

func (c *coder) offer(m *Offer) {
	c.fields(&m.Topic, &m.Serial, &m.Lost, &m.Entries, &m.Places)
	c.optional(tagOfferPartial, &m.Partial)
	c.optional(tagOfferReusedIDs, &m.ReusedIDs)
}

func (c *coder) resumes(m *Resumes) {
	c.fields(&m.Topic)
	list(c, &m.Ranges, func(c *coder, g *Range) { c.fields(&g.Epoch, &g.From, &g.To) })
}
