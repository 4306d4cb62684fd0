package continuity

import "strconv"

// countsAfter is how many steps of one in a row show that ids count.
const countsAfter = 16

// A Numbering is what a feed has learned about its origin's ids. From zero to countsAfter, it is the
// number of steps of one in a row. The negative values are final.
type Numbering int

const (
	counting  Numbering = countsAfter
	skipping  Numbering = -1 // ids have skipped within a connection
	unordered Numbering = -2 // ids have fallen back within a connection
)

// String returns the stored form, which is empty if nothing is known.
func (n Numbering) String() string {
	switch n {
	case 0:
		return ""
	case skipping:
		return "skipping"
	case unordered:
		return "unordered"
	}
	return strconv.Itoa(int(n))
}

// ParseNumbering reads the stored form. One of a later release counts as nothing known.
func ParseNumbering(text string) Numbering {
	for n := unordered; n <= counting; n++ {
		if n.String() == text {
			return n
		}
	}
	return 0
}

// learn takes two ids that have followed each other within a connection.
func (n *Numbering) learn(from, to number) {
	switch {
	case !from.isDecimal || !to.isDecimal || from == to:
		n.interrupt()
	case to.value < from.value:
		*n = unordered
	case to.value-from.value > 1:
		*n = min(*n, skipping)
	case *n >= 0 && *n < counting:
		*n++
	}
}

// interrupt ends a row of steps that is too short to count.
func (n *Numbering) interrupt() {
	if *n > 0 && *n < counting {
		*n = 0
	}
}

// numberingOf learns from a log's ids, oldest first. It cannot tell reconnects, but those with a loss
// have left a gap, whose id is empty.
func numberingOf(ids []string) (n Numbering) {
	var last number
	for _, id := range ids {
		next := numberOf(id)
		n.learn(last, next)
		last = next
	}
	return n
}

// StepsUntilCounting returns how many more steps of one must follow a connection's ids until they count. mayCount
// is false if they never will, or if the last is not decimal.
func StepsUntilCounting(ids []string) (steps int, mayCount bool) {
	n := numberingOf(ids)
	if n < 0 || len(ids) == 0 || !numberOf(ids[len(ids)-1]).isDecimal {
		return 0, false
	}
	return int(counting - n), true
}

// A number is the value of an id. The zero value stands for an id that is unknown or not decimal.
type number struct {
	value     uint64
	isDecimal bool
}

// numberOf allocates nothing, unlike strconv for an id that is no number.
func numberOf(id string) number {
	const maxDigits = 19 // any such number fits
	if id == "" || len(id) > maxDigits {
		return number{}
	}
	var value uint64
	for i := range len(id) {
		digit := id[i] - '0'
		if digit > 9 {
			return number{}
		}
		value = 10*value + uint64(digit)
	}
	return number{value, true}
}
