// Package faultnet is a network in memory for tests. Its hosts listen, dial and send packets. A test can cut them off, delay, pause and
// kill them.
//
//	net := faultnet.New()
//	a, b := net.Host("a"), net.Host("b")       a Host satisfies cluster.Network
//	...
//	net.Partition([]string{"a"}, []string{"b"}) ─┐
//	net.Heal()                                  ─┴► path a→b, path b→a ◄── connections, packets
//
// There is a path from each host to each other one, with one state at a time. Faults act as on real wires:
//
//   - A cut loses packets. Bytes of connections only wait, and arrive after the heal, since TCP sends again. If one way is cut, the other
//     stops after a window of bytes, for lack of acknowledgements. Who dials gets no answer.
//   - A paused host neither sends nor receives. When it goes on, it finds what its socket buffers could hold.
//   - A killed host resets its connections, as a kernel does. The program behind it runs on without a network until the test ends it.
//
// All waiting is on channels and timers, so a network works in a testing/synctest bubble. Stats tell what each path carried, lost and held
// back, so that a test can check that its faults had an effect.
//
// The package starts no goroutines.
package faultnet
