//go:build !linux

package netloop

// A sendRing exists only on Linux.
type sendRing struct{}

func newSendRing() *sendRing  { return nil }
func (*sendRing) send([]send) {}
func (*sendRing) close()      {}
