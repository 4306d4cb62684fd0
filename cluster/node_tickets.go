package cluster

import "freshet/cluster/agree"

// ticketBlock is how many consecutive tickets share an entry of Node.answers. With one for each
// event, the batches in flight would outgrow the CPU's cache.
const ticketBlock = 256

// awaited is who waits for the answers of a block of tickets.
type awaited struct {
	to   chan<- agree.Answer
	left int
}

// issueTickets returns the first of count consecutive tickets. to must have room for their answers.
func (n *Node) issueTickets(count int, to chan<- agree.Answer) (first uint64) {
	first = (n.ticket + 1) * ticketBlock
	for ; count > 0; count -= ticketBlock {
		n.ticket++
		n.answers[n.ticket] = awaited{to, min(count, ticketBlock)}
	}
	return first
}

// passAnswer hands an answer to whoever waits for it. The protocol gives one for each ticket.
func (n *Node) passAnswer(a agree.Answer) {
	block := a.Ticket / ticketBlock
	w, ok := n.answers[block]
	if !ok {
		return
	}
	if w.left--; w.left == 0 {
		delete(n.answers, block)
	} else {
		n.answers[block] = w
	}
	w.to <- a
}
