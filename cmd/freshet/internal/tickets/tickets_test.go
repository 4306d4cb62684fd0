package tickets

import (
	"context"
	"crypto/tls"
	"reflect"
	"testing"
	"testing/synctest"
	"time"
)

// issue returns a ticket of c.
func issue(t *testing.T, c *tls.Config) []byte {
	t.Helper()
	// A minimal TLS 1.3 server session, in the encoding that tls.SessionState documents.
	state, err := tls.ParseSessionState(append([]byte{3, 4, 1, 0x13, 1, 0, 0, 0, 0, 0, 0, 0, 0, 1, 7}, make([]byte, 11)...))
	if err != nil {
		t.Fatal(err)
	}
	ticket, err := c.WrapSession(tls.ConnectionState{}, state)
	if err != nil {
		t.Fatal(err)
	}
	return ticket
}

func accepts(c *tls.Config, ticket []byte) bool {
	state, _ := c.UnwrapSession(ticket, tls.ConnectionState{})
	return state != nil
}

func TestRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a, b tls.Config
		ringA := Install(&a)
		first := issue(t, &a)
		time.Sleep(time.Second)
		ringB := Install(&b)
		if accepts(&b, first) {
			t.Fatal("a ticket was accepted before any exchange")
		}
		go ringA.Run(t.Context(), func(context.Context) []Key { return ringB.Keys() })
		time.Sleep(30 * time.Second) // so that they rotate at different times
		go ringB.Run(t.Context(), func(context.Context) []Key { return ringA.Keys() })
		synctest.Wait()
		for began := time.Now(); time.Since(began) < 26*time.Hour; time.Sleep(20 * time.Second) {
			age := time.Since(began)
			if !accepts(&b, issue(t, &a)) || !accepts(&a, issue(t, &b)) {
				t.Fatalf("after %v the relays disagree", age)
			}
			if ok := accepts(&b, first); !ok && age < 24*time.Hour || ok && age > 25*time.Hour+maxInterval {
				t.Fatalf("a ticket of age %v: accepted = %v", age, ok)
			}
		}
		if n := len(ringA.Keys()); n != pastPeriods+2 {
			t.Errorf("%d keys are kept", n)
		}
	})
}

func TestInvalidKeysAreIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Install(new(tls.Config))
		before := r.Keys()
		next, secret := before[0].Period, make([]byte, secretBytes)
		r.update([]Key{{Period: next, Secret: secret[1:]}, {Period: next + 1, Secret: secret}, {Secret: secret}})
		if !reflect.DeepEqual(r.Keys(), before) {
			t.Error("a short, future or expired key was adopted")
		}
	})
}
