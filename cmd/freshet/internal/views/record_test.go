package views

import (
	"reflect"
	"testing"
	"time"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

// Release 0.3.0 records only the position, and reads only the data.
func TestRecordOfRelease030(t *testing.T) {
	play(t, "[]", func(r *rig) {
		r.post("a/x", "one", "k=1", "two")
		in, err := r.node.Inspect(r.t.Context(), "a/x")
		r.must(err)
		at := in.Ring.Before(ringbuf.CursorAfter(2))
		body := "key: a/* -> b/*\ndata: " + at.String() + "\n"
		_, _, _, err = r.node.Commit(r.t.Context(), agree.CursorLog+"a/x", "", 0, []ringbuf.Entry{{Body: []byte(body)}})
		r.must(err)
		r.pass(time.Minute)
		r.reload("[{match: a/*, prefix: b/}]")
		r.want("b/a/x", "two")

		if got := (record{at: at}).body("a/* -> b/*"); string(got) != body {
			r.t.Errorf("a record without losses is %q", got)
		}
		full := record{at, losses{time.Now(), true, true, true, []uint32{1, 2}, true, allOutputs, opensWhole, false}, ended}.body("view")
		if key, _ := ringbuf.KeyOf(full); string(key) != "view" || string(ringbuf.DataOf(full)) != at.String() {
			r.t.Errorf("a record with losses is %q", full)
		}
	})
}

// Release 0.4.0 stores these bytes. They must stay readable.
func TestGoldenRecord(t *testing.T) {
	at, _ := parseRecord([]byte("key: view\ndata: 7q0tfgyiig36-9\n"))
	want := record{at.at, losses{time.UnixMilli(1766730000000), true, true, true, []uint32{1, 2}, true, allOutputs, opensWhole, false}, ended}
	const stored = "event: backlog=1766730000000&damaged=1&ending=1&failed=1.2&key-lost=1&missing=2&opening=1&skipped=1&strays=1\nkey: view\ndata: 7q0tfgyiig36-9\n"
	got, ok := parseRecord([]byte(stored))
	if !ok || !reflect.DeepEqual(got, want) || string(want.body("view")) != stored {
		t.Errorf("read %+v, want %+v, which is stored as %q", got, want, want.body("view"))
	}
}

func FuzzParseRecord(f *testing.F) {
	f.Add([]byte("key: view\ndata: 7q0tfgyiig36-9\n"))
	f.Add([]byte("event: backlog=1766730000000&failed=e8b7be43.x&key-lost=1&skipped=1&strays=1&later=%\nkey: view\ndata: 7q0tfgyiig36-9\n"))
	f.Fuzz(func(t *testing.T, body []byte) {
		rec, ok := parseRecord(body)
		if !ok {
			return
		}
		again, ok := parseRecord(rec.body("view"))
		if !ok || string(again.body("view")) != string(rec.body("view")) {
			t.Errorf("%+v is read back as %+v", rec, again)
		}
	})
}

func TestEndRevivesNoOutputAtARestart(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	play(t, "[{match: a/*, prefix: b/}, {match: a/*, prefix: late/, delay: 2h}]", func(r *rig) {
		r.post("a/x", "1")
		r.end("a/x", false)
		r.pass(90 * time.Minute)
		r.stop()
		r.start()
		r.want("b/a/x")
	})
}
