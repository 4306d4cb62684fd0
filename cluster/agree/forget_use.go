package agree

import "time"

// An owner forgets a topic some time after its last use: an event, or a subscriber at any relay. Relays that
// merely hold the log, as after a restart or a move, follow it too for a while. That is no use, or a cluster with
// regular restarts would never forget. So a follower says for how long it has had no use, and reports with Watched
// when that ends. A planned move hands the time over. After a takeover it starts again, since nobody knows it.

const tagUnusedFor tag = 72 // of Follow and Seal

// neverUsed is topic.lastUse until the first use.
const neverUsed instant = 1

// isUsed reports whether somebody needs the topic here, or at a relay that depends on this one.
func (r *Relay) isUsed(t *topic) bool {
	isUsedAtStandby := t.own != nil && t.own.synced && t.own.watch.heard
	if t.isWantedHere() || isUsedAtStandby || r.owesAnswers(t) {
		return true
	}
	for _, c := range t.children {
		if !c.isUnused {
			return true
		}
	}
	return false
}

// trackUse keeps topic.lastUse up to date.
func (r *Relay) trackUse(t *topic) {
	if !r.isUsed(t) {
		if t.lastUse.IsZero() {
			t.lastUse = r.now
		}
		return
	}
	t.lastUse = 0
	if u := &t.up; u.saidUnused {
		u.saidUnused = false
		r.send(u.parent, Watched{Topic: Topic(t.name), On: true})
	}
}

// unusedFor returns the milliseconds since the last use that this relay knows of; 0: the topic is in use.
func (r *Relay) unusedFor(t *topic) uint64 {
	r.trackUse(t)
	if t.lastUse.IsZero() {
		return 0
	}
	return uint64(r.now.Sub(t.lastUse).Milliseconds())
}

// noteUse notes a use some milliseconds ago.
func (r *Relay) noteUse(t *topic, ago uint64) {
	if !t.lastUse.IsZero() && ago <= uint64(r.now.Sub(t.lastUse).Milliseconds()) {
		t.lastUse = r.now.Add(-time.Duration(ago) * time.Millisecond)
	}
}

// onFollowerUsed takes back what a relay has said in its Follow.
func (r *Relay) onFollowerUsed(t *topic, from string) {
	r.noteUse(t, 0)
	if c := t.children[from]; c != nil {
		c.isUnused = false
	}
	if f, waits := t.waiting[from]; waits {
		f.unusedFor = 0
		t.waiting[from] = f
	}
}
