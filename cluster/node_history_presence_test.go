package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A relay returns after the others have forgotten an end. The topics that they still have get no mark.
func TestOldDiskIsMarked(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		var log logRecorder
		folders := map[string]string{}
		start := func(names ...string) {
			for _, name := range names {
				if folders[name] == "" {
					folders[name] = t.TempDir()
				}
				c.add(name, keyedHistory(folders[name]), func(n *Node) { n.Alone, n.Ended, n.Log = false, 20*time.Second, log.logger() })
			}
			for _, r := range c.relays {
				r.waitMembers(t, len(c.relays))
			}
		}
		stopLast := func() {
			last := c.relays[len(c.relays)-1]
			last.stop()
			c.relays = c.relays[:len(c.relays)-1]
		}
		start("r1", "r2")
		commitPage(t, c.relays[0], "ended", "a")
		commitPage(t, c.relays[0], "kept", "a")
		time.Sleep(time.Second)
		stopLast()
		time.Sleep(15 * time.Second)
		must(t, c.relays[0].End(t.Context(), "ended"))
		time.Sleep(30 * time.Second)
		stopLast() // what it has forgotten is on its disk
		start("r1", "r2")
		for _, r := range c.relays {
			wantLog(t, r, "ended", "a GAP keys=1 partial")
			wantLog(t, r, "kept", "a keys=1")
		}
		time.Sleep(maxGather)
		log.want(t, "from an old disk", 1)
		log.want(t, `erased them meanwhile" topics=1 example=ended`, 1)
	})
}

// Release 0.6.0 writes these bytes. They must stay readable.
func TestPresenceFile(t *testing.T) {
	golden, err := os.ReadFile("testdata/presence")
	must(t, err)
	want := append([]byte{1, 2, 3}, make([]byte, presenceSize-3)...)
	damaged := append([]byte{9}, golden[1:]...)
	for _, c := range []struct{ file, want []byte }{{golden, want}, {damaged, nil}, {golden[:10], nil}} {
		folder := t.TempDir()
		must(t, os.WriteFile(filepath.Join(folder, presenceFile), c.file, 0o600))
		if got, lastWrite := readPresence(folder); !bytes.Equal(got, c.want) || lastWrite.IsZero() {
			t.Errorf("%x reads as %x, written at %v", c.file, got, lastWrite)
		}
	}
}

// Release 0.7.0 writes the second file. Earlier releases wrote a presence only in a cluster.
func TestPresenceFileTellsWhoWroteIt(t *testing.T) {
	for name, want := range map[string]bool{"presence": true, "presence-alone": false} {
		golden, err := os.ReadFile(filepath.Join("testdata", name))
		must(t, err)
		folder := t.TempDir()
		must(t, os.WriteFile(filepath.Join(folder, presenceFile), golden, 0o600))
		if stored, _ := readPresence(folder); stored == nil || isMembersPresence(stored) != want {
			t.Errorf("%s reads as %x; want a member's: %v", name, stored, want)
		}
	}
}

// A time without events is no absence.
func TestQuietSingleRelayBecomesAClusterWithoutAMark(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		folder := t.TempDir()
		endsSoon := func(n *Node) { n.Ended = 20 * time.Second }
		single := (&testCluster{t: t}).add("", keyedHistory(folder), endsSoon, func(n *Node) { n.Alone = true })
		commitPage(t, single, "quiet", "a")
		time.Sleep(time.Minute)
		single.stop()
		entries, err := os.ReadDir(folder)
		must(t, err)
		for _, entry := range entries { // files get the real time, and not the virtual one
			lastWrite := time.Now().Add(-time.Minute)
			must(t, os.Chtimes(filepath.Join(folder, entry.Name()), lastWrite, lastWrite))
		}

		inCluster := func(n *Node) { n.Alone = false }
		c.add("r1", keyedHistory(folder), endsSoon, inCluster)
		c.add("r2", keyedHistory(t.TempDir()), endsSoon, inCluster)
		for _, r := range c.relays {
			r.waitMembers(t, 2)
		}
		time.Sleep(10 * time.Second)
		for _, r := range c.relays {
			wantLog(t, r, "quiet", "a keys=1")
		}
	})
}

// The time as a single relay is part of a member's absence.
func TestOldDiskIsMarkedAfterARunAsASingleRelay(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		folder := t.TempDir()
		endsSoon := func(n *Node) { n.Ended = 20 * time.Second }
		inCluster := func(n *Node) { n.Alone = false }
		stays := c.add("r1", keyedHistory(t.TempDir()), endsSoon, inCluster)
		leaves := c.add("r2", keyedHistory(folder), endsSoon, inCluster)
		stays.waitMembers(t, 2)
		leaves.waitMembers(t, 2)
		commitPage(t, stays, "ended", "a")
		time.Sleep(time.Second)
		leaves.stop()
		c.relays = c.relays[:1]
		time.Sleep(15 * time.Second)
		must(t, stays.End(t.Context(), "ended"))
		time.Sleep(30 * time.Second)

		for range 2 {
			single := (&testCluster{t: t}).add("", keyedHistory(folder), endsSoon, func(n *Node) { n.Alone = true })
			time.Sleep(5 * time.Second)
			single.stop()
		}

		c.add("r2", keyedHistory(folder), endsSoon, inCluster).waitMembers(t, 2)
		for _, r := range c.relays {
			wantLog(t, r, "ended", "a GAP keys=1 partial")
		}
	})
}
