package feeds

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"freshet/origin"
	"freshet/origin/sse"
)

// Relays of later releases get these questions and answers too.
func TestGoldenPlacement(t *testing.T) {
	response := []origin.Output{{Event: sse.Event{Topic: "t", Key: "k", Remove: true}}, {Event: sse.Event{Data: []byte("1")}}}
	if fitnessQuestion != "feeds-fitness" || probeQuestion != "feed-probe" {
		t.Errorf("the questions are called %q and %q", fitnessQuestion, probeQuestion)
	}
	waits := map[string]time.Time{"https://o:443": time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)}
	const waitsText = `"waits":{"https://o:443":"2027-01-01T00:00:00Z"}`
	for _, c := range []struct {
		value any
		want  string
	}{
		{
			fitness{ReadyFor: 5, Feeds: map[string]feedFitness{"feed:a": {}, "feed:b": {WasRefused: true}}},
			`{"ready_for":5,"feeds":{"feed:a":{},"feed:b":{"was_refused":true}}}`,
		},
		{
			probeRequest{Log: "feed:a", ID: "x", Within: 9, Keys: []string{"k"}, Waits: waits},
			`{"log":"feed:a","id":"x","within":9,"keys":["k"],` + waitsText + `}`,
		},
		{probeResult{Outcome: probePassed, Discarded: digestsOf(response)}, `{"outcome":"passed","discarded":[{"topic":"t","key":12638198195671924106},{"key":12638164110811449565,"value":12638134423997487868}]}`},
		{probeRequest{Discarded: discarded{{Key: 1}}}, `{"log":"","id":"","within":0,"discarded":[{"key":1}]}`},
		{probeResult{Outcome: probeFailed, Waits: waits}, `{"outcome":"failed",` + waitsText + `}`},
		{[]string{probeDeclined, probeRunning, probePassed}, `["declined","running","passed"]`},
	} {
		if got, err := json.Marshal(c.value); string(got) != c.want {
			t.Errorf("got %s (%v), want %s", got, err, c.want)
		}
	}
}

func TestProbeRequestsHaveBoundedKeys(t *testing.T) {
	keys := strings.Fields(strings.Repeat("ABCDE ", 10_000))
	if few, many := len(firstKeys(keys[:3])), len(firstKeys(keys)); few != 3 || many != 2048 {
		t.Errorf("%d and %d keys, want 3 and 2048", few, many)
	}
}
