package replication

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"os"
	"strings"
	"testing"

	"freshet/ringbuf"
)

// Release 0.2.0 sent these bytes for four topics and a route. They never change. Each frame must
// decode, and encode to what a mirror of that release reads as the same.
func TestGoldenFrames(t *testing.T) {
	stream, err := os.Open("testdata/mirror.v1")
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	seen := checkGoldenStream(t, stream)
	if want := map[Kind]bool{KindCopy: true, KindEvent: true, KindCheckpoint: true, KindStatus: true, KindPartial: true, KindRoute: true}; !maps.Equal(seen, want) {
		t.Errorf("the stream has the kinds %v, want %v", seen, want)
	}
}

// Release 0.7.0 sent these bytes for a request with StateFirstHeader and DeflateHeader.
func TestGoldenStateFirst(t *testing.T) {
	groups, err := os.ReadFile("testdata/mirror.v1-state-first")
	if err != nil {
		t.Fatal(err)
	}
	frames, err := io.ReadAll(NewInflater(bytes.NewReader(groups)))
	if err != nil || !bytes.Contains(frames, []byte(`"HasOlder":true`)) {
		t.Fatalf("got %q and %v, want a copy without its older events", frames, err)
	}
	seen := checkGoldenStream(t, bytes.NewReader(frames))
	if want := map[Kind]bool{KindCopy: true, KindEvent: true, KindCheckpoint: true, KindStatus: true}; !maps.Equal(seen, want) {
		t.Errorf("the stream has the kinds %v, want %v", seen, want)
	}
}

// checkGoldenStream decodes and encodes each frame, and returns their kinds.
func checkGoldenStream(t *testing.T, stream io.Reader) map[Kind]bool {
	seen := map[Kind]bool{}
	for {
		kind, payload, err := Read(stream)
		if err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		switch seen[kind] = true; kind {
		case KindEvent:
			e, err := ParseEvent(payload)
			again := AppendEvent(nil, &ringbuf.Event{At: e.At, Commit: e.Commit, ID: []byte(e.ID), OwnID: e.ID != "", Body: e.Body})
			if want := Append(nil, kind, payload); err != nil || !bytes.Equal(again, want) {
				t.Errorf("%v:\n got %q\nwant %q", err, again, want)
			}
		case KindCheckpoint:
			checkGoldenJSON[Checkpoint](t, payload)
		case KindStatus:
			checkGoldenJSON[Status](t, payload)
		case KindPartial:
			checkGoldenJSON[uint64](t, payload)
		case KindRoute:
			checkGoldenJSON[Route](t, payload)
		}
	}
	return seen
}

// The members and the frame that release 0.4.0 adds.
func TestGoldenAdditions(t *testing.T) {
	checkGoldenJSON[Status](t, []byte(`{"EventTimeout":30000000000,"ExpiredUpTo":7,"LastEvent":1798270000000}`))
	checkGoldenJSON[Checkpoint](t, []byte(`{"LastEvent":1798270000000}`))
	if got, want := string(Append(nil, KindInvitation, nil)), "i\x00\x00\x00\x00"; got != want {
		t.Errorf("an invitation is %q, want %q", got, want)
	}
}

// The frame that release 0.5.0 adds.
func TestGoldenPulse(t *testing.T) {
	const frame = "u\x00\x00\x00\x36" + `{"Time":-2500,"Sent":12,"Interval":3000,"Behind":true}`
	kind, payload, err := Read(strings.NewReader(frame))
	if err != nil || kind != KindPulse {
		t.Fatalf("kind %q: %v", kind, err)
	}
	checkGoldenJSON[Pulse](t, payload)
}

// The members that releases 0.8.0 and 0.9.0 add.
func TestGoldenSkip(t *testing.T) {
	checkGoldenJSON[Checkpoint](t, []byte(`{"FollowsSkip":true}`))
	checkGoldenJSON[Checkpoint](t, []byte(`{"FollowsSkip":true,"SkippedAt":1700000000000}`))
}

func checkGoldenJSON[T Checkpoint | Status | Route | Pulse | uint64](t *testing.T, payload []byte) {
	var value T
	if err := json.Unmarshal(payload, &value); err != nil {
		t.Fatal(err)
	}
	again := JSON(0, value)[headerSize:]
	if !containsJSON(again, payload) {
		t.Errorf("a member is lost or changed:\n got %s\nwant %s", again, payload)
	}
}

// containsJSON reports whether got is want, apart from additional members of objects.
func containsJSON(got, want []byte) bool {
	var gotMembers, wantMembers map[string]json.RawMessage
	if json.Unmarshal(want, &wantMembers) != nil || json.Unmarshal(got, &gotMembers) != nil || wantMembers == nil {
		return bytes.Equal(got, want)
	}
	for name, member := range wantMembers {
		if !containsJSON(gotMembers[name], member) {
			return false
		}
	}
	return true
}
