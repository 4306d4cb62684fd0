package admission

import "net/netip"

// crowdedBase times Limits.AddressShare is how many silent connections or waiters make an address
// crowded. Even with an RSA key, so many key exchanges take less than shortWait.
const crowdedBase = 512

// A client is an address that has tickets. Those of proxies and of unverified addresses share the
// client with the zero address, which has no quota and no rank.
type client struct {
	address netip.Prefix
	rank    Rank
	tickets int // in all stages

	silent  list[Ticket]
	line    list[Ticket] // its waiters that are not in the shared line
	shaking list[Ticket]

	inGroup   node[client] // while its line has a waiter that may start
	inAtQuota node[client]
}

func (c *client) waiters() int { return c.tickets - c.silent.len - c.shaking.len }

// attach counts t for an address.
func (q *Queue) attach(t *Ticket, address netip.Prefix) {
	c := q.clients[address]
	if c == nil {
		c = &client{address: address}
		c.inGroup.value, c.inAtQuota.value = c, c
		q.clients[address] = c
	}
	c.tickets++
	t.client = c
}

// detach undoes attach.
func (q *Queue) detach(t *Ticket) {
	c := t.client
	t.inLine.unlink()
	t.client = nil
	c.tickets--
	q.regroup(c)
	if c.tickets == 0 {
		delete(q.clients, c.address)
	}
}

// hasShare reports whether so many are all that c may have of a total.
func (q *Queue) hasShare(c *client, has, total int) bool {
	share := q.limits.AddressShare
	isLimited := c.address.IsValid() && share < 1
	return isLimited && has >= max(1, int(share*float64(total)))
}

func (q *Queue) isAtQuota(c *client) bool { return q.hasShare(c, c.shaking.len, q.limits.quotaBase()) }

// regroup puts c into the right lists, after a change of its tickets or of the limits.
func (q *Queue) regroup(c *client) {
	var atQuota, group *list[client]
	switch {
	case q.isAtQuota(c):
		atQuota = &q.atQuota
	case c.line.len > 0:
		group = q.order.groupOf(c.rank)
	}
	c.inAtQuota.keepIn(atQuota)
	c.inGroup.keepIn(group)
}
