package netloop

import (
	"testing"
	"time"
)

// A wake that comes after something else has woken the loop ends one wait and no more.
func TestLateWakeDoesNotMakeTheLoopSpin(t *testing.T) {
	if testing.Short() {
		t.Skip("depends on real time")
	}
	p, err := newEpoll()
	if err != nil {
		t.Fatal(err)
	}
	p.wake()
	returned := make(chan struct{}, 100)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 10 {
			_ = p.wait(-1)
			returned <- struct{}{}
		}
	}()
	<-returned
	for range 9 {
		select {
		case <-returned:
			t.Error("it spins")
		case <-time.After(5 * time.Millisecond):
		}
		p.wake()
		<-returned
	}
	<-done
	p.close()
}

// Without the shortening, this would hang.
func TestShortenWaitEndsOneWait(t *testing.T) {
	p, err := newEpoll()
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	for range 1000 {
		p.shortenWait()
		if err := p.wait(-1); err != nil || p.short {
			t.Fatalf("wait: %v; the next one is short too: %t", err, p.short)
		}
	}
}
