package health

import (
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// Whatever connections do, and however the jitter falls, one URL gets at most 15 attempts a minute.
func TestHealthBoundsTheRateOfAttempts(t *testing.T) {
	for seed := range uint64(200) {
		random, now := rand.New(rand.NewPCG(seed, 1)), time.Unix(1, 0)
		h := newState(now, Rules{Idle: 45 * time.Second, URLs: 1}, Backoff{Base: 2 * time.Second, Most: 30 * time.Second})
		var attempts []time.Time
		for i := range 200 {
			if attempts = append(attempts, now); i >= 15 && now.Sub(attempts[i-15]) < time.Minute {
				t.Fatalf("seed %d: 16 attempts in %v", seed, now.Sub(attempts[i-15]))
			}
			if random.IntN(4) > 0 {
				h.connected(now)
				h.committed(now)
				now = now.Add([]time.Duration{0, 0, time.Second, LastingTime}[random.IntN(4)])
			}
			wait, _ := h.ended(now, io.EOF, func(int64) int64 { return 0 })
			now = now.Add(wait)
		}
	}
}

func TestBackoff(t *testing.T) {
	b := Backoff{Base: time.Second, Most: 10 * time.Second}
	top := func(n int64) int64 { return n - 1 }
	var got []time.Duration
	for range 6 {
		got = append(got, b.Next(top))
	}
	s := time.Second
	if diff := cmp.Diff([]time.Duration{s, 2 * s, 4 * s, 8 * s, 10 * s, 10 * s}, got); diff != "" {
		t.Error(diff)
	}
	b.Succeeded()
	if d := b.Next(top); d != s {
		t.Errorf("%v after success", d)
	}
	if d := b.Next(func(int64) int64 { return 0 }); d != 0 {
		t.Errorf("full jitter begins at %v", d)
	}
	b.setBase(time.Hour)
	if d := b.Next(top); d != 10*s {
		t.Errorf("%v with an enormous base", d)
	}
}

// A short event timeout neither lets the backoff grow, nor makes more than 15 attempts a minute.
func TestEventTimeoutKeepsTheBackoffShort(t *testing.T) {
	const base = 2 * time.Second
	jitters := map[string]func(int64) int64{
		"least": func(int64) int64 { return 0 },
		"most":  func(n int64) int64 { return n - 1 },
	}
	for name, jitter := range jitters {
		for _, timeout := range []time.Duration{time.Millisecond, time.Second, 4 * time.Second, 8 * time.Second} {
			now := time.Unix(1, 0)
			h := newState(now, Rules{Idle: 45 * time.Second, Event: timeout, URLs: 1}, Backoff{Base: base, Most: 30 * time.Second})
			var attempts []time.Time
			for i := range 50 {
				attempts = append(attempts, now)
				if i >= 15 && now.Sub(attempts[i-15]) < time.Minute {
					t.Fatalf("timeout %v, %s jitter: 16 attempts in %v", timeout, name, now.Sub(attempts[i-15]))
				}
				h.connected(now)
				now = now.Add(timeout)
				wait, _ := h.ended(now, h.tick(now), jitter)
				if most := max(base, LastingTime-timeout); wait > most {
					t.Fatalf("timeout %v, %s jitter: wait %d is %v, want at most %v", timeout, name, i, wait, most)
				}
				now = now.Add(wait)
			}
		}
	}
}
