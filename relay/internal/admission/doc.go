// Package admission decides which new connection gets the next key exchange, and which one gives way.
//
// A relay that is overloaded must go on admitting viewers at the rate that its CPU allows. It fails
// to if it computes for clients that have left, or ends handshakes that it has already paid for. So
// an engine accepts every connection at once, and a [Queue] takes it through three stages:
//
//	Arrive ─▶ Silent ── Hello ──▶ Waiting ── Advance ──▶ Shaking ── Leave ──▶ served
//	          no complete         for CPU, or for        the key exchange, and
//	          ClientHello         room in the limit      the client's reply
//
// # Order
//
// A line is first come, first served while its oldest waiter has waited for less than five seconds.
// Otherwise the newest goes first, since it has the most patience left. The bound is one second while
// a quarter of the waiters give up, over QUIC where that cannot be seen, and for a line that needs over
// ten seconds of CPU. It is also one second for a line that may have a health check or a publish: that
// of an address known for those, or one with a proxy's connection that names no client (patience.go).
//
// Most waiters share one line.
// Some addresses have their own, and take turns round-robin in three groups (order.go):
//
//   - Those that have published go first, but not twice in a row. A crowd can share their address.
//   - Those of mirrors and health checks get every tenth turn. Anybody can check health.
//   - Those that are at their quota, or have many waiters, alternate with the shared line. There, one
//     address that connects fast enough would always be the newest, and keep everybody else out.
//
// # CPU
//
// The caller runs Advance whenever the process has nothing else to do, and each call starts one key
// exchange for each core. So deliveries go first. A busy process gets to it rarely, and a token bucket
// then makes the rounds larger, until arrivals have a third of the CPU (budget.go).
//
// # Memory
//
// Only Shaking takes much, and [Limits] bounds it, in all and for each address. A handshake gives way
// to a waiter when it is five seconds old. Silent connections count towards the limit, but never keep
// a waiter from starting: beyond it, they are dismissed after a second. The engine's limit on
// connections bounds all stages together, with [Queue.GiveWay] (eviction.go).
//
// quic-go holds a connection's state from its first packet, and cannot tell that a client has left. So
// QUIC uses [Queue.TryArrive], which counts all three stages towards the limit, and a short wait.
//
// A Queue does no I/O, reads no clock and has no lock. Package gate runs it for an engine.
package admission
