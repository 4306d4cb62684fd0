package mirror

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"freshet/origin"
)

// A mirror limits its viewers as the cluster does, and cannot itself pull with a grant.
func TestGrants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		granted, err := origin.Token{
			Grants: []origin.Grant{{Topics: []string{"t"}, Keys: []string{"own*"}}}, Expires: time.Now().Add(time.Hour),
		}.Sign(testSecret)
		if err != nil {
			t.Fatal(err)
		}
		o := newOrigin(t, smallLimits, withPublic())
		m := newMirror(t, signed(t, "mirror", time.Hour), []*site{o}, withPublic())
		var viewers []func() string
		for _, query := range []string{"", "keys=*", "every=1s", "from=state&delta=true"} {
			viewers = append(viewers, m.watch("t?"+query, granted))
		}
		for n := range 60 {
			key := fmt.Sprint([]string{"other", "own"}[n%2], n%3)
			o.change("POST", fmt.Sprintf("t?key=%s&id=%[1]s.%d", key, n), key)
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(2 * time.Second)
		for i, take := range viewers {
			text, lastIDs := take(), []string{"own0.57", "own2.59"}
			if i == len(viewers)-1 { // with from=state the ids are marked positions, in base 36
				lastIDs = []string{"data: own0", "-1m~k", "data: own2", "-1o~k"}
			}
			if expectParts(t, text, lastIDs...); strings.Contains(text, "other") {
				t.Errorf("got %s", text)
			}
		}
		for _, query := range []string{"from=state", "from=oldest", "from=start", "from=-3&keys=*", "last_event_id=junk"} {
			got, want := m.expect("t?"+query, granted, 200, "own2"), o.expect("t?"+query, granted, 200)
			if got != want || strings.Contains(got, "other") {
				t.Errorf("%s:\n got %s\nwant %s", query, got, want)
			}
		}
		newMirror(t, granted, []*site{o}, withPublic()).expect("t?from=state", granted, 403)
	})
}

// The id of a limited viewer tells a mirror, as it tells the cluster, whether the limit has changed.
func TestResumeWithAnotherLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		granting := func(key string) string {
			token, err := origin.Token{
				Grants: []origin.Grant{{Topics: []string{"t"}, Keys: []string{key}}}, Expires: time.Now().Add(time.Hour),
			}.Sign(testSecret)
			if err != nil {
				t.Fatal(err)
			}
			return token
		}
		o := newOrigin(t, smallLimits, withPublic())
		m := newMirror(t, signed(t, "mirror", time.Hour), []*site{o}, withPublic())
		o.change("POST", "t?key=a&id=first", "1")
		o.change("POST", "t?key=b&id=second", "2")
		logins := []string{granting("a"), granting("b"), signed(t, "ada", time.Hour)}
		states := [][]string{{`"key":"a"`}, {`"key":"b"`}, {`"key":"a"`, `"key":"b"`}}
		for before := range logins {
			var page struct{ ID string }
			if err := json.Unmarshal([]byte(o.expect("t?from=state", logins[before], 200)), &page); err != nil {
				t.Fatal(err)
			}
			for after := range logins {
				want := append(states[after], `"reset":["t"]`)
				if before == after {
					want = []string{`"events":[]`}
				}
				target := "t?from=state&last_event_id=" + page.ID
				got := m.expect(target, logins[after], 200, want...)
				if atOrigin := o.expect(target, logins[after], 200); got != atOrigin {
					t.Errorf("%s:\n got %s\nwant %s", target, got, atOrigin)
				}
			}
		}
	})
}
