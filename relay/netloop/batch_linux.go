package netloop

import (
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The kernel's ABI; see io_uring_setup(2) and io_uring_enter(2).
const (
	uringOpSend         = 26
	uringEnterGetEvents = 1
	uringOffsetEntries  = 0x10000000
	uringFeatLinkedFile = 1 << 12 // not used, but rules out kernels before 5.17
)

type uringParams struct {
	sqEntries, cqEntries, _, _, _, features uint32
	_                                       [4]uint32
	sq                                      struct{ head, tail, _, _, _, _, array, _, _, _ uint32 }
	cq                                      struct{ head, tail, _, _, _, entries, _, _, _, _ uint32 }
}

type uringSubmission struct {
	opcode           uint8
	_                [3]uint8
	fd               int32
	_, address       uint64
	length, msgFlags uint32
	userData         uint64
	_                [3]uint64
}

type uringCompletion struct {
	userData uint64
	result   int32
	_        uint32
}

// A sendRing is an io_uring used synchronously. Its sends never wait for room, so they complete
// within the call that submits them and the kernel keeps no reference to Go memory.
type sendRing struct {
	fd                             uintptr
	queues, entries                []byte // mapped
	sqHead, sqTail, cqHead, cqTail *atomic.Uint32
	submissions                    *[maxBatch]uringSubmission
	completions                    *[2 * maxBatch]uringCompletion
}

// newSendRing returns nil if io_uring is missing or forbidden, as it is in most containers.
func newSendRing() *sendRing {
	var p uringParams
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, maxBatch, uintptr(unsafe.Pointer(&p)), 0)
	if errno != 0 {
		return nil
	}
	r := &sendRing{fd: fd}
	mmap := func(offset int64, size uintptr) []byte {
		mapped, _ := unix.Mmap(int(fd), offset, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		return mapped
	}
	r.queues = mmap(0, max(uintptr(p.sq.array)+4*maxBatch, uintptr(p.cq.entries)+unsafe.Sizeof(*r.completions)))
	r.entries = mmap(uringOffsetEntries, unsafe.Sizeof(*r.submissions))
	if r.queues == nil || r.entries == nil || p.features&uringFeatLinkedFile == 0 ||
		p.sqEntries != maxBatch || p.cqEntries != 2*maxBatch {
		r.close()
		return nil
	}
	word := func(offset uint32) *atomic.Uint32 { return (*atomic.Uint32)(unsafe.Pointer(&r.queues[offset])) }
	r.sqHead, r.sqTail, r.cqHead, r.cqTail = word(p.sq.head), word(p.sq.tail), word(p.cq.head), word(p.cq.tail)
	r.submissions = (*[maxBatch]uringSubmission)(unsafe.Pointer(&r.entries[0]))
	r.completions = (*[2 * maxBatch]uringCompletion)(unsafe.Pointer(&r.queues[p.cq.entries]))
	for i := range uint32(maxBatch) {
		word(p.sq.array + 4*i).Store(i)
	}
	return r
}

// send tries up to maxBatch writes, whose data must be on the heap. One that fails for any reason
// has written 0 bytes.
func (r *sendRing) send(sends []send) {
	first := r.sqHead.Load()
	tail := first
	for i, s := range sends {
		if socket, ok := s.socket.(*fdSocket); ok && len(s.data) > 0 {
			r.submissions[tail%maxBatch] = uringSubmission{
				opcode: uringOpSend, fd: int32(socket.fd), userData: uint64(i),
				address: uint64(uintptr(unsafe.Pointer(&s.data[0]))), length: uint32(len(s.data)),
				msgFlags: unix.MSG_DONTWAIT | unix.MSG_NOSIGNAL,
			}
			tail++
		}
	}
	r.sqTail.Store(tail)
	// Raw, as in direct. The queue's head tells how many were accepted; the others are withdrawn.
	_, _, _ = unix.RawSyscall6(unix.SYS_IO_URING_ENTER, r.fd, uintptr(tail-first), 0, uringEnterGetEvents, 0, 0)
	tail = r.sqHead.Load()
	r.sqTail.Store(tail)
	for range tail - first {
		head := r.cqHead.Load()
		for head == r.cqTail.Load() { // the interface allows a completion to be posted later
			_, _, _ = unix.Syscall6(unix.SYS_IO_URING_ENTER, r.fd, 0, 1, uringEnterGetEvents, 0, 0)
		}
		done := r.completions[head%(2*maxBatch)]
		sends[done.userData].written = max(0, int(done.result))
		r.cqHead.Store(head + 1)
	}
}

func (r *sendRing) close() {
	if r != nil {
		_ = unix.Munmap(r.queues)
		_ = unix.Munmap(r.entries)
		_ = unix.Close(int(r.fd))
	}
}
