package agree

import (
	"fmt"
	"slices"
)

// A copy comes from a peer or a disk, and is checked before any of it is applied. Its lineage may lack old epochs:
// the sender omits those that the receiver has, and releases up to 0.8.0 forget all but the recent ones, even if
// they keep their events. The receiver completes it from the copy's entries and its own log.

// Check returns an error if the page contradicts itself.
func (p *Page) Check() error {
	if c := &p.Copy; c.Common > 0 && c.Base != c.Common {
		return fmt.Errorf("the page begins after event %d, but follows event %d", c.Base, c.Common)
	}
	if _, err := p.Copy.lineage(); err != nil {
		return err
	}
	return p.Copy.Lineage.check()
}

// check returns an error unless each sequence has one epoch, and each epoch one range of sequences.
func (l Lineage) check() error {
	var highest uint64
	for i, s := range l {
		if s.First == 0 || i > 0 && s.First < l[i-1].First {
			return fmt.Errorf("the lineage is out of order at %v", Position{Epoch: s.Epoch, Seq: s.First})
		}
		if s.Epoch <= highest && !l[:i].admits(s) {
			return fmt.Errorf("an epoch begins again at %v", Position{Epoch: s.Epoch, Seq: s.First})
		}
		highest = max(highest, s.Epoch)
	}
	return nil
}

// admits reports whether a span can follow. A log may return to an epoch only while it has appended nothing since.
func (l Lineage) admits(s Span) bool {
	i := l.find(s.Epoch)
	return i < 0 || l[i].First == s.First
}

// checkNext returns an error if the epoch of the log's next entry is over.
func (l *Log) checkNext(p Position) error {
	if l.spans.at(p.Seq) != p.Epoch && !l.spans.admits(Span{p.Epoch, p.Seq}) {
		return fmt.Errorf("an epoch begins again at %v", p)
	}
	return nil
}

// lineage returns the copy's lineage with the epochs of all its entries. It does not check the lineage itself.
func (c *Copy) lineage() (Lineage, error) {
	if c.Base < c.Common {
		return nil, fmt.Errorf("the copy begins after event %d, but follows event %d", c.Base, c.Common)
	}
	var earlier Lineage
	for i := range c.Entries {
		at, want := c.Entries[i].Position, c.Base+1+uint64(i)
		switch {
		case at.Seq != want || at.Seq <= c.Base:
			return nil, fmt.Errorf("event %v stands in place %d", at, want)
		case len(c.Lineage) == 0 || at.Seq < c.Lineage[0].First:
			if len(earlier) == 0 || earlier.newest() != at.Epoch {
				earlier = append(earlier, Span{at.Epoch, at.Seq})
			}
		case c.Lineage.at(at.Seq) != at.Epoch:
			return nil, fmt.Errorf("event %v is not in the lineage", at)
		}
	}
	if len(earlier) == 0 {
		return c.Lineage, nil
	}
	spans := append(earlier, c.Lineage...)
	return spans, spans.check()
}

// fit completes the lineage of a copy that is to continue or replace this log. It returns an error if the copy
// contradicts itself, or the part of this log that it claims to share.
func (l *Log) fit(c *Copy) error { return l.fitSharing(c, min(c.Common, l.head())) }

// fitSharing is fit for a copy of a log that equals this one up to a sequence.
func (l *Log) fitSharing(c *Copy, shared uint64) error {
	spans, err := c.lineage()
	if err != nil {
		return err
	}
	if shared > 0 && len(spans) > 0 && l.spans.endsWith(spans) { // as with most pages of a history
		c.Lineage = l.spans
		return nil
	}
	if shared > 0 {
		spans = l.spans.continuedBy(spans, shared)
	}
	if err := spans.check(); err != nil {
		return err
	}
	for i, s := range l.spans {
		last := min(l.spans.last(i, shared), shared)
		if s.First > last {
			continue
		}
		if s.First < spans[0].First || spans.at(s.First) != s.Epoch || spans.at(last) != s.Epoch {
			return fmt.Errorf("the lineage lacks event %v, which both logs should have", Position{Epoch: s.Epoch, Seq: last})
		}
	}
	c.Lineage = spans
	return nil
}

func (l Lineage) endsWith(end Lineage) bool {
	return len(end) <= len(l) && slices.Equal(l[len(l)-len(end):], end)
}

// continuedBy returns the lineage of a log that equals this one up to a sequence, given its later spans.
func (l Lineage) continuedBy(later Lineage, shared uint64) Lineage {
	own := l.upTo(shared)
	if len(later) == 0 {
		return own
	}
	if later[0].First > shared+1 { // the epochs in between are unknown
		return later
	}
	if i := own.find(later[0].Epoch); i >= 0 && own[i].First <= later[0].First {
		return slices.Concat(own[:i+1], later[1:])
	}
	for len(own) > 0 && own[len(own)-1].First >= later[0].First {
		own = own[:len(own)-1]
	}
	return slices.Concat(own, later)
}

// rejects reports whether there is an error in what a peer or the disk has given, and has it logged.
func (r *Relay) rejects(t *topic, from string, err error) bool {
	if err != nil {
		r.decide(Notice{t.name, "rejected", fmt.Sprintf("from %s: %v", from, err)})
	}
	return err != nil
}
