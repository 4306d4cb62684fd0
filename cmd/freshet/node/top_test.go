package node

import (
	"encoding/json"
	"net/http"
	"testing"

	"freshet/cmd/freshet/config"
)

func TestTopHasLimitsAndMissingMembers(t *testing.T) {
	t.Parallel()
	a := startMember(t, "a", func(c *config.Config) { c.Limits.Connections, c.Limits.Subscribers = 50, 70 })
	b := startMember(t, "b", a.invites(t))
	stream, err := http.Get(a.URL() + "/events/scores")
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Body.Close()

	var all Censuses
	_, _, body := a.testAdmin(t, "/top")
	if err := json.Unmarshal([]byte(body), &all); err != nil {
		t.Fatal(err)
	}
	own := all["a"]
	if own.Connections != 1 || own.ConnectionLimit != 50 || own.SubscriberLimit != 70 {
		t.Errorf("want 1 of 50 connections, and at most 70 subscribers: %s", body)
	}
	delete(all, b.name)
	if missing := a.missingFrom(t.Context(), all); len(missing) != 1 || missing[0].Name != b.name {
		t.Errorf("without a census of b, these are missing: %+v", missing)
	}
}
