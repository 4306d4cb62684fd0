package h3

import (
	"bytes"
	"fmt"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"
)

// Ten thousand that come in waves, a thousand at a time, and leave in every way there is: with their stream open,
// after it was reset, or without a word. They leave no goroutine and no memory behind.
func TestChurn(t *testing.T) {
	waves, conns := 10, 1000
	if testing.Short() || slowed {
		waves, conns = 4, 200
	}
	warm := waves / 2 // waves after which all is made that stays: pools, tables, the runtime's goroutines
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	synctest.Test(t, func(t *testing.T) {
		nw := newNetwork()
		nw.Rough(0, time.Millisecond, 0)
		p := serve(t, nw.endpoint(t, 1), func(s *Server) { s.AddressShare, s.Handshakes = 1, 8*conns })
		var goroutines int
		var memory uint64
		for n := 1; n <= waves; n++ {
			p.wave(nw, conns)
			time.Sleep(2 * p.Idle) // after which those are gone who said nothing
			synctest.Wait()
			if s := p.Stats(); s.Connections != 0 || s.Streams != 0 || p.topic.open() != 0 || p.Places.Taken() != 0 {
				t.Fatalf("after wave %d there are %d connections, %d streams, %d bodies and %d places",
					n, s.Connections, s.Streams, p.topic.open(), p.Places.Taken())
			}
			p.topic.mu.Lock()
			p.topic.bodies, p.topic.log = nil, nil
			p.topic.mu.Unlock()
			if n == warm {
				goroutines, memory = count(), live()
			}
		}
		if now := count(); goroutines == 0 || now > goroutines+10 {
			t.Errorf("%d goroutines after %d connections, %d after %d", now, waves*conns, goroutines, warm*conns)
		}
		grown := int(live()) - int(memory)
		t.Logf("the heap grew by %d bytes with the last %d connections", grown, (waves-warm)*conns)
		if most := 256<<10 + 128*(waves-warm)*conns; grown > most {
			t.Errorf("that is more than %d", most)
		}
		p.Stop()
	})
}

// count returns how many goroutines the test has. It stops the world for an exact number: runtime.NumGoroutine
// reads counters that other threads are changing.
func count() int {
	stacks := make([]byte, 16<<20)
	return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("synctest bubble"))
}

// live is what garbage collection leaves, in bytes.
func live() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // what pools hold goes with the second
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// wave has so many clients connect at once and subscribe, all of them hear one event, and then they leave.
func (p *puppet) wave(nw *network, conns int) {
	t := p.t
	c := p.crowd(nw, conns)
	if n := p.Stats().Connections; n != conns {
		t.Fatalf("%d connections, want %d", n, conns)
	}
	p.topic.Send("to all")
	c.each(func(i int) error {
		if got, err := c.streams[i].next(); got != "to all" {
			return fmt.Errorf("got %q, %v", got, err)
		}
		switch i % 8 {
		case 0: // will say nothing
			return nil
		case 1: // its stream is reset first
			c.streams[i].response.Body.Close()
			time.Sleep(time.Millisecond)
		}
		return c.conns[i].CloseWithError(0x100, "")
	})
	c.close()
}
