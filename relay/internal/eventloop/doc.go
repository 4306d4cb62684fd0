// Package eventloop has the data structures that the event loops of all engines use: an [Inbox] for
// tasks from other goroutines, a timer [Wheel], and a [Queue]. None of them blocks or does I/O.
package eventloop
