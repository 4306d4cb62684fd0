//go:build !linux

package netloop

import "context"

// A watcher needs epoll. Here it takes no arrival, so each has a goroutine.
type watcher struct{}

func (*watcher) open() error         { return nil }
func (*watcher) run(context.Context) {}
func (*watcher) add(*arrival) bool   { return false }
func (*watcher) remove(*arrival)     {}
