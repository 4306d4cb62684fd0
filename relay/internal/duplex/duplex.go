// Package duplex extends push.Body for protocols in which the client sends, too.
package duplex

// A Body is a push.Body that takes over an HTTP/1.1 connection in both directions. For such a body,
// push.Engine.Take responds 101 and then writes its bytes without framing. As with push.Body, there
// is one call at a time, and none may block.
type Body interface {
	// Attach precedes all other calls. Any goroutine may use w at any time, to have the engine call
	// Receive without data.
	Attach(w Waker)
	// Receive takes all of p, which is valid during the call. Afterwards the engine reads the body's
	// key filter again, and calls Next.
	Receive(p []byte)
	// Paused reports whether the engine should stop reading. The body ends a pause with its Waker.
	Paused() bool
}

// A Waker wakes one stream. It does not block.
type Waker interface{ Wake() }
