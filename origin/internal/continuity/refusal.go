package continuity

import (
	"net/http"
	"time"
)

const (
	// RefusalTime is how soon an empty response must end to count as a refusal. A probe's stream must
	// outlast it.
	RefusalTime = time.Second
	// probeAfter is how many refusals in a row lead to a probe.
	probeAfter = 3
)

// An Attempt says how a request has ended.
type Attempt struct {
	URL     int           // its index
	Resumed bool          // the request had an id
	Status  int           // 0 = there was no response
	IsEmpty bool          // the origin has ended the response, without a message or an id
	Took    time.Duration // from the request to the end
	Advised bool          // the origin has said when to return, with retry or Retry-After

	IsAwaited bool // viewers wait for the first connection, and would be told of a refusal
}

// IsRefusal reports whether the origin may have refused the id. So may a proxy during a deployment, or a
// long poll that has nothing new.
func (a Attempt) IsRefusal() bool {
	if !a.Resumed || a.Advised {
		return false
	}
	switch a.Status {
	case http.StatusOK:
		return a.IsEmpty && a.Took <= RefusalTime
	case http.StatusBadRequest, http.StatusNotFound, http.StatusGone, http.StatusPreconditionFailed,
		http.StatusRequestedRangeNotSatisfiable, http.StatusUnprocessableEntity:
		return true
	}
	return false
}

// IsAmbiguous reports whether a refusal may have another cause: a proxy's 404 during a deployment,
// or the empty 200 of a quiet long poll.
func (a Attempt) IsAmbiguous() bool {
	return a.Status == http.StatusOK || a.Status == http.StatusNotFound
}

// A Step is what follows an attempt.
type Step int

const (
	BackOff Step = iota // the next attempt, as after any failure
	Probe               // at once, a request to the same URL without the id, which publishes nothing; then Probed
	Retry               // at once, the next attempt at the same URL
)

// Ended takes the end of an attempt. With Retry, the cursor is given up.
func (m *Machine) Ended(a Attempt) Step {
	wasProbed := m.isProbed
	m.link, m.isProbed = link{}, false
	if !a.IsRefusal() {
		delete(m.refusals, a.URL)
		return BackOff
	}
	if wasProbed {
		m.cursor, m.isGivenUp, m.isBorrowed, m.isDoubted = "", true, false, false
		m.isConnected = true // so that a successor reports the loss, too
		return Retry
	}
	m.refusals[a.URL]++
	if m.refusals[a.URL] < probeAfter && !a.IsAwaited {
		return BackOff
	}
	delete(m.refusals, a.URL)
	return Probe
}

// Probed takes whether the origin has served the probe; see the package comment.
func (m *Machine) Probed(isServed bool) Step {
	m.isProbed = isServed
	if isServed {
		return Retry
	}
	return BackOff
}
