package topic

import (
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin/sse"
)

func TestSubscriberWaitsForADeferredRepair(t *testing.T) {
	for _, c := range []struct {
		name         string
		repair, want time.Duration
		isOwnerless  bool
	}{
		{name: "quick", repair: time.Second, want: time.Second},
		{name: "stuck", repair: time.Minute, want: timeouts[needsRepair]},
		{name: "ownerless", repair: time.Minute, isOwnerless: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTestSet(t, Config{})
				mustPublish(t, s, "idle", sse.Event{Data: []byte("1:0")})
				synctest.Wait()
				if c.isOwnerless {
					s.logs = optionalsOf(ownerlessLogs{s.config.Logs})
				}
				s.LogDeferred("idle", true)
				defer time.AfterFunc(c.repair, func() { s.LogDeferred("idle", false) }).Stop()
				began := time.Now()
				stream, err := ask(t, s.Set, "idle", Start{From: FromState}, Client{})
				if err != nil {
					t.Fatal(err)
				}
				stream.Close(nil)
				if waited := time.Since(began); waited != c.want {
					t.Errorf("the subscriber waited %v, want %v", waited, c.want)
				}
			})
		})
	}
}
