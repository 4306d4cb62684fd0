package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/agree"
	"freshet/cluster/history"
)

func isOnDisk(t *testing.T, folder, text string) bool {
	t.Helper()
	synctest.Wait()
	files, err := filepath.Glob(filepath.Join(folder, "*"))
	must(t, err)
	return slices.ContainsFunc(files, func(file string) bool {
		data, err := os.ReadFile(file)
		must(t, err)
		return bytes.Contains(data, []byte(text))
	})
}

func TestErasureReachesDroppedCopies(t *testing.T) {
	for name, isDown := range map[string]bool{"running": false, "down meanwhile": true} {
		t.Run(name, func(t *testing.T) {
			onNetwork(t, 2, func(t *testing.T, c *testCluster) {
				folder, hub := t.TempDir(), c.relays[0]
				asEdge := func(n *Node) { n.Role, n.Linger = agree.Edge, time.Second }
				edge := c.add("edge", asEdge, withHistory(folder))
				edge.waitMembers(t, 3)
				const erased = "account/a%7Cb"
				for topic, data := range map[string]string{erased: "secret", "other": "innocent"} {
					must(t, hub.publish(t.Context(), topic, data))
					hold := edge.Hold(topic)
					time.Sleep(time.Second)
					hold.Release()
				}
				time.Sleep(10 * time.Second)
				_, isHeld, _ := edge.Topic(t.Context(), erased)
				if isHeld || !isOnDisk(t, folder, "secret") {
					t.Fatal("want a copy that is dropped, and still on the disk")
				}

				if isDown {
					edge.stop()
					c.relays = c.relays[:2]
				}
				must(t, hub.Erase(t.Context(), erased))
				if isDown {
					time.Sleep(time.Minute)
					c.add("edge", asEdge, withHistory(folder)).waitMembers(t, 3)
				}
				time.Sleep(3 * time.Second)
				if isOnDisk(t, folder, "secret") || !isOnDisk(t, folder, "innocent") {
					t.Error("want the erased topic gone from the disk, and no other")
				}
				report, _, err := VerifyHistory(folder)
				if err != nil || report.Topics+len(report.Losses)+len(report.DamagedFiles) > 0 {
					t.Errorf("want an intact history without topics, got %+v, %v", report, err)
				}
			})
		})
	}
}

// An announcement can come after the topic's name is in use again.
func TestLateAnnouncementSparesANewTopic(t *testing.T) {
	folder := t.TempDir()
	j := openJournal(t, folder)
	must(t, j.Write([]history.Record{
		{Topic: "t", Kind: history.Whole, Text: []byte("secret")},
		{Topic: "t", Kind: history.Gone},
		{Topic: "t", Kind: history.Whole, Text: []byte("innocent")},
	}))
	synctest.Test(t, func(t *testing.T) {
		var r remains
		must(t, r.announce([]string{"t"}))
		must(t, j.Erase(r.take(j, false)))
		if isOnDisk(t, folder, "secret") || !isOnDisk(t, folder, "innocent") {
			t.Error("want only the new topic on the disk")
		}
	})
}

func openJournal(t *testing.T, folder string) *history.Journal {
	j, err := history.Open(folder)
	must(t, err)
	t.Cleanup(j.Close)
	_, err = j.Read(func(history.Record) {})
	must(t, err)
	return j
}

func TestThousandErasuresTakeFewScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := openJournal(t, t.TempDir())
		var gone []history.Record
		for i := range 1000 {
			gone = append(gone, history.Record{Topic: fmt.Sprint(i), Kind: history.Gone})
		}
		must(t, j.Write(gone))
		var r remains
		scans, erased := 0, 0
		for i := range 3000 { // each comes twice, and later ones were never here
			must(t, r.announce([]string{fmt.Sprint(i), fmt.Sprint(i / 2)}))
			topics := r.take(j, false)
			if len(topics) > 0 {
				scans++
				erased += len(topics)
				r.noteScan(0)
			}
			time.Sleep(10 * time.Millisecond)
		}
		if scans != 3 || erased != 1000 {
			t.Errorf("%d scans erased %d topics, want 3 and 1000", scans, erased)
		}
	})
}

func TestErasuresAreBounded(t *testing.T) {
	var e erasures
	for i := range maxErasures + 1 {
		e.add(fmt.Sprintf("%08d", i))
	}
	a := e.due([]string{"peer"}, time.Hour)["peer"]
	if a.logs[0] != "00000001" || len(a.logs) != announceBytes/8 {
		t.Errorf("got %d names from %s, want %d from 1", len(a.logs), a.logs[0], announceBytes/8)
	}
	if new(remains).announce(make([]string, maxErasures+1)) == nil {
		t.Error("a relay takes any number of announcements")
	}
}

func TestGoldenErasures(t *testing.T) {
	got, want := erasedQuestion.path([]string{"account/7", "b"}), `/erased/["account/7","b"]`
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
