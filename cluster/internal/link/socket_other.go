//go:build !linux

package link

import (
	"errors"
	"net"
)

// Elsewhere than on Linux there is no rawSocket, and a link's writer sends everything.
type rawSocket struct{}

func newRawSocket(net.Conn) *rawSocket { return nil }

func (*rawSocket) read([]byte) (int, error)        { return 0, errors.ErrUnsupported }
func (*rawSocket) tryWrite([]byte) int             { return 0 }
func (*rawSocket) limitUnsent(int)                 {}
func (*rawSocket) chooseCongestionControl() string { return "" }
func (*rawSocket) awaitRoom() error                { return nil }
func (*rawSocket) samplePath() (pathSample, bool)  { return pathSample{}, false }
func (*rawSocket) limitRate(uint64)                {}
