package agree

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"freshet/origin/sse"
	"freshet/ringbuf"
)

// A damaged history keeps its intact pages, and what is missing becomes a gap event in the log. So
// every reader learns of it, at every relay, and the state is partial from there on.
//
//	pages lost in the middle   gap events take the positions of the lost events (bridgeHole)
//	pages lost at the end      a gap event is published (settleLoss)
//
// In a cluster, another relay's copy usually repairs the log first, and nobody sees a gap.

// Loss describes pages that may be missing at the end of a topic's history. Zero means none.
type Loss struct {
	Head      Position // the newest event of the log after those pages
	Ended     Ending   // as those pages had it
	Unbounded bool     // there may be more, of which nothing is known
}

const tagLoss tag = 60

func (c *coder) loss(l *Loss) { c.fields(&l.Head, &l.Ended, &l.Unbounded) }

// AppendSummary appends a few bytes that, stored apart from a page, describe its loss.
func AppendSummary(dst []byte, p *Page) []byte {
	head := p.Copy.Base + uint64(len(p.Copy.Entries))
	c := coder{buf: dst}
	c.loss(&Loss{Position{Epoch: p.Copy.Lineage.at(head), Seq: head}, p.Copy.Ended, p.Loss != Loss{}})
	return c.buf
}

// CutSummary reads what AppendSummary wrote at the beginning of b, and returns the rest.
func CutSummary(b []byte) (l Loss, rest []byte, ok bool) {
	c := coder{buf: b, reading: true}
	if c.loss(&l); c.err != nil {
		return Loss{}, nil, false
	}
	return l, b[c.at:], true
}

// damage is a topic's loss until it is repaired or published.
type damage struct {
	Loss
	holed    *Log     // the restored log, if it has gap events in place of lost ones
	restored Position // the newest event of the restored log
	pulled   bool     // a new owner has taken its log from here
	gapKey   Key      // of the gap event; zero: it was not published
	retry    instant
}

// maxGapEvents bounds the gap events that fill one hole. The events before a longer hole are
// evicted, and only their state stays.
const maxGapEvents = 64

// SetGapEvent sets the function that returns the body of a log's gap event, or nil if the log has
// no subscribers to tell. Call it before Restore; without it, losses are not announced.
func (r *Relay) SetGapEvent(body func(log string, after Position) []byte) { r.gapEvent = body }

func (r *Relay) gapBody(name string, after Position) []byte {
	if r.gapEvent == nil {
		return nil
	}
	return r.gapEvent(name, after)
}

// isLoss reports whether an entry stands for events that a disk has lost, and makes the state partial.
// The gap of a merge has no number. For an origin's gap, see feedGapBody.
func (e *Entry) isLoss() bool {
	return e.Kind == Gap && e.Feed.Name == "" && e.Number > 0 && !ringbuf.IsOriginGap(e.Body)
}

// restoreDamage is called before a page is applied to a topic.
func (r *Relay) restoreDamage(t *topic, p *Page) {
	if p.Loss != (Loss{}) || t.damage != nil {
		t.damage = cmp.Or(t.damage, &damage{})
		t.damage.Loss = p.Loss
	}
	c, l := &p.Copy, t.log
	shared, _ := common(l.spans, l.head(), c.Lineage, c.Common)
	isIncomparable := l.blank() || len(c.Lineage) >= recentSpans
	followsLog := c.Common == l.head() && (shared == c.Common || isIncomparable)
	if c.Common == 0 || followsLog {
		return
	}
	if shared != l.head() { // a lost page had replaced the log
		t.log = newLog(l.limits)
	}
	if body := r.gapBody(t.name, t.log.position(t.log.head())); body != nil {
		r.bridgeHole(t, p, body)
	}
}

// fromHistory stands for the sender of a page.
const fromHistory = "the history"

// losePage is called in place of applying a page.
func (t *topic) losePage() {
	t.damage = cmp.Or(t.damage, &damage{})
	t.damage.Unbounded, t.damage.restored = true, t.log.position(t.log.head())
}

// restoreHoles is called after a page is applied. It finds the holes that an earlier start has bridged and not settled.
func (t *topic) restoreHoles(p *Page) {
	if p.Loss != (Loss{}) && hasLoss(p.Copy.Entries) {
		t.damage.holed = t.log
	}
}

// bridgeHole extends the log up to where a page begins.
func (r *Relay) bridgeHole(t *topic, p *Page, body []byte) {
	c, l := &p.Copy, t.log
	bridge := Copy{Common: l.head(), Base: l.head()}
	if l.head() == 0 || c.Common-l.head() > maxGapEvents {
		l.evict(l.head())
		bridge = l.copyFor(nil, 0, l.head())
		bridge.Base, t.log = c.Common-1, newLog(l.limits)
	}
	bridge.Lineage, _ = c.lineage()
	if bridge.Lineage.isShortened() && bridge.Lineage[0].First > bridge.Base+1 { // the epoch of the gap is forgotten
		bridge.Lineage = slices.Clone(bridge.Lineage)
		bridge.Lineage[0].First = bridge.Base + 1
	}
	gap := Entry{Kind: Gap, Key: r.newKey(), Commit: p.Changed, Body: body}
	if len(c.Entries) > 0 {
		gap.Commit = c.Entries[0].Commit
	}
	for seq := bridge.Base + 1; seq <= c.Common; seq++ {
		gap.Position, gap.Number = Position{Epoch: bridge.Lineage.at(seq), Seq: seq}, seq-bridge.Base
		bridge.Entries = append(bridge.Entries, gap)
	}
	if r.rejects(t, fromHistory, t.log.fit(&bridge)) {
		t.log = l
		return
	}
	r.receive(t, bridge)
	r.reveal(t, t.log.head())
	t.damage = cmp.Or(t.damage, &damage{})
	t.damage.holed = t.log
}

// RestoreLoss says that pages of a topic are missing, or may be. Call it after the last Restore and
// before Restored. The topic is recorded whole again, with the loss until that is settled.
func (r *Relay) RestoreLoss(now time.Time, name string, loss Loss) {
	r.set(now)
	t := r.topic(name)
	d := cmp.Or(t.damage, &damage{})
	d.Loss = Loss{cmp.Or(loss.Head, d.Head), cmp.Or(loss.Ended, d.Ended), loss.Unbounded || d.Unbounded}
	d.restored = t.log.position(t.log.head())
	t.damage, t.recorded = d, cmp.Or(t.recorded, &recorded{})
	if loss.Ended.Erased() {
		r.setEnded(t, loss.Ended)
	}
	r.Rerecord([]string{name})
}

// holed reports whether the log has gap events where another relay may have the real ones.
func (t *topic) holed() bool { return t.damage != nil && t.damage.holed == t.target() }

// copyFrom returns the log after which this relay needs another's. A log with holes needs all of it.
func (t *topic) copyFrom() outline {
	if t.holed() {
		return outline{}
	}
	return t.target().outline()
}

// pendingLoss returns the loss that the log does not show yet.
func (t *topic) pendingLoss() Loss {
	if t.damage == nil || t.showsGap() {
		return Loss{}
	}
	return t.damage.Loss
}

func (t *topic) showsGap() bool {
	at, found := t.log.findPublication(&t.damage.gapKey, 1)
	return found != nil && at.Seq <= t.log.visible
}

// settleLoss waits until the topic has an owner, and publishes a gap event unless the owner's log
// has what the disk lost.
func (r *Relay) settleLoss(t *topic) {
	if r.inDoubt(t) && r.isReplicated(t) {
		r.markIfSuspect(t)
	}
	d, l := t.damage, t.target()
	if d == nil || t.role != owner && !r.complete(t) {
		return
	}
	if d.holed = nil; t.showsGap() {
		t.damage = nil
		return
	}
	_, recovered := l.find(d.Head)
	lacksEvents := d.Head.Seq > 0 && !recovered
	// An unbounded loss is real if the topic goes on from a disk, not from a running relay.
	fromHere := t.role == owner || d.pulled || l.head() == 0 || d.restored.Seq > 0 && !l.has(d.restored)
	mayLackEvents := d.Unbounded && (fromHere || r.isColdStart())
	lost := d.gapKey != Key{} || lacksEvents || mayLackEvents
	body := r.gapBody(t.name, d.restored)
	if !lost || body == nil || t.hasEnded() {
		if t.damage = nil; d.Loss != (Loss{}) {
			r.Rerecord([]string{t.name})
		}
	} else {
		r.publishGap(t, body)
	}
	if d.Ended != 0 && !t.hasEnded() {
		r.publishEnd(t, d.Ended)
	}
}

// publishGap queues the gap event, and does so again under the same key if it times out.
func (r *Relay) publishGap(t *topic, body []byte) {
	d := t.damage
	if d.gapKey == (Key{}) {
		// Relays that have lost the same events choose the same key, and so publish one gap.
		d.gapKey = KeyOf(fmt.Sprint("\x00loss ", d.restored, d.Head))
	}
	if !d.retry.After(r.now) {
		d.retry = r.now.Add(r.cfg.Patience)
		isRestore := d.Unbounded && d.Head.Seq <= d.restored.Seq // no event is known to be lost
		if isRestore && t.target().isFedOnly() {
			body = t.feedGapBody()
		}
		t.outbox.add(submission{entries: []Entry{{Kind: Gap, Key: d.gapKey, Number: 1, Body: body}}, until: d.retry})
	}
	r.at(t, d.retry)
}

// isFedOnly reports whether feeds have written to the log, and no event that it keeps is a publisher's.
func (l *Log) isFedOnly() bool {
	isPublished := func(e Entry) bool { return e.Feed.Name == "" && e.Kind != Gap && !e.isExpiry() }
	return len(l.marks) > 0 && !slices.ContainsFunc(l.after(l.base, l.head()), isPublished)
}

// feedGapBody returns the gap after a restore of a feed's topic. It is an origin's gap, so each key's next update
// clears its mark. Only if it is the first to mark any value does it name the restored position. By that, the feed
// knows that a proven replay makes all values current.
func (t *topic) feedGapBody() []byte {
	gap := ringbuf.Gap{Topic: sse.TopicOfLog(t.name), Reason: ringbuf.GapOrigin}
	if ring := t.target().ring; ring != nil && !ring.Outdated(nil) {
		gap.LastEventID = t.damage.restored.String()
	}
	return gap.Body()
}

// UnrecordedTopics lists the topics that have something that the history lacks.
func (r *Relay) UnrecordedTopics() []string {
	names := slices.Compact(slices.Sorted(slices.Values(r.unrecorded)))
	return slices.DeleteFunc(names, func(name string) bool { return r.topics[name] == nil })
}

// Shows reports whether the entry at a position has become visible here, so that Record has it.
func (r *Relay) Shows(name string, at Position) bool {
	t := r.topics[name]
	if t == nil {
		return false
	}
	seq, here := t.log.find(at)
	return here && seq <= t.log.visible
}
