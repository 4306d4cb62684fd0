package cluster

import "freshet/cluster/agree"

// ticketBlock is how many consecutive tickets share an entry of Node.answers. An entry for each
// event makes that map too large for the CPU cache when many batches are in flight.
const ticketBlock = 256

// awaited holds the receiver of a block of tickets, and how many answers are outstanding.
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

// passAnswer sends an answer to its receiver. The protocol answers each ticket exactly once.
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
