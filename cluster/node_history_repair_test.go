package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cluster/agree"
)

// The other relay's copy repairs a damaged history, whichever of them owns the topic or starts
// first. Only what both have lost is a gap.
func TestHistoryRepairedByPeer(t *testing.T) {
	for _, x := range []struct{ r1, r2, want string }{
		{"a", "", "a b c keys=3"}, {"b", "", "a b c keys=3"}, {"c", "", "a b c keys=3"},
		{"", "a", "a b c keys=3"}, {"", "b", "a b c keys=3"}, {"", "c", "a b c keys=3"},
		{"b", "b", "a GAP c keys=2 partial"}, {"c", "c", "a b GAP keys=2 partial"},
	} {
		for _, lead := range []time.Duration{0, 2 * time.Minute} {
			t.Run(fmt.Sprintf("%s-%s/%v", x.r1, x.r2, lead), func(t *testing.T) {
				onNetwork(t, 0, func(t *testing.T, c *testCluster) {
					startPair(t, c, damagedPair(t, c, x.r1, x.r2), lead)
					wantLogEverywhere(t, c, x.want)
				})
			})
		}
	}
}

// A damaged relay that waits for more relays does not keep its topic from one that is ready.
func TestHistoryDamageBelowExpect(t *testing.T) {
	for _, names := range [][2]string{{"r1", "r2"}, {"r2", "r1"}} { // each should own the topic once
		onNetwork(t, 0, func(t *testing.T, c *testCluster) {
			folders := damagedPair(t, c, "c", "")
			ready := c.add(names[0], keyedHistory(t.TempDir()))
			ready.waitMembers(t, 1)
			c.add(names[1], keyedHistory(folders[0]), func(n *Node) { n.Expect = 3 })
			time.Sleep(time.Minute)
			wantLog(t, ready, "t", "a b GAP keys=2 partial")
		})
	}
}

// The first start rewrites a damaged history. Its gaps can still be repaired after the next.
func TestHistoryRepairedAfterRestart(t *testing.T) {
	for _, key := range []string{"a", "b", "c"} {
		onNetwork(t, 0, func(t *testing.T, c *testCluster) {
			folders := damagedPair(t, c, key, "")
			for range 2 {
				runBelowExpect(c, folders[0])
			}
			startPair(t, c, folders, 0)
			wantLogEverywhere(t, c, "a b c keys=3")
		})
	}
}

// The relay that stops last has the newest epoch, which does not make its damaged copy the best.
func TestHistoryRepairedFromOlderEpoch(t *testing.T) {
	for _, key := range []string{"a", "b", "c"} {
		for last := range 2 {
			onNetwork(t, 0, func(t *testing.T, c *testCluster) {
				folders := damagedPair(t, c, "", "")
				startPair(t, c, folders, 0)
				time.Sleep(10 * time.Second)
				c.relays[1-last].stop()
				time.Sleep(10 * time.Second)
				c.relays[last].stop()
				c.relays = nil
				damageAt(t, folders[last], key, false)
				if last == 1 {
					folders[0], folders[1] = folders[1], folders[0]
				}
				startPair(t, c, folders, time.Minute) // the damaged one is first, but either may become the candidate
				wantLogEverywhere(t, c, "a b c keys=3")
			})
		}
	}
}

// A relay that is starting too does not end the wait for the one that has the copy.
func TestHistoryRepairedByThirdRelay(t *testing.T) {
	for _, key := range []string{"a", "b", "c"} {
		onNetwork(t, 0, func(t *testing.T, c *testCluster) {
			folders := damagedPair(t, c, key, "")
			expectAll := func(n *Node) { n.Expect = 3 }
			c.add("r2", keyedHistory(folders[0]), expectAll) // ranks before r1
			c.add("r1", keyedHistory(t.TempDir()), expectAll).Pin("t")
			time.Sleep(time.Minute)
			c.add("r3", keyedHistory(folders[1]), expectAll).waitMembers(t, 3)
			wantLogEverywhere(t, c, "a b c keys=3")
		})
	}
}

// A relay without the topic repairs the damaged copy that it has pulled.
func TestHistoryRepairedByRelayWithoutCopy(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, c *testCluster) {
		folders := damagedPair(t, c, "b", "")
		expectAll := func(n *Node) { n.Expect = 3 }
		edge := func(n *Node) { n.Role = agree.Edge }
		c.add("r1", keyedHistory(folders[0]), expectAll, edge) // is pulled first
		c.add("r2", keyedHistory(folders[1]), expectAll, edge)
		time.Sleep(time.Minute)
		<-c.add("r3", keyedHistory(t.TempDir()), expectAll).Joined()
		wantLogEverywhere(t, c, "a b c keys=3")
	})
}

// Of several damaged copies, the one with the most events stays.
func TestHistoryRepairedFromBestCopy(t *testing.T) {
	for worse := range 2 {
		onNetwork(t, 0, func(t *testing.T, c *testCluster) {
			folders := damagedPair(t, c, "b", "b")
			damageAt(t, folders[worse], "a", false)
			startPair(t, c, folders, time.Minute)
			wantLogEverywhere(t, c, "a GAP c keys=2 partial")
		})
	}
}

// A disk that is older than the loss does not hide it, even if the damaged relay cannot tell what it has lost.
func TestHistoryNotRepairedByOldDisk(t *testing.T) {
	for _, x := range []struct{ losesIndex, startsTwice bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		onNetwork(t, 0, func(t *testing.T, c *testCluster) {
			folders := damagedPair(t, c, "", "")
			alone := c.add("r1", keyedHistory(folders[0]))
			alone.waitMembers(t, 1)
			commitPage(t, alone, "t", "d")
			alone.stop()
			c.relays = nil
			damageAt(t, folders[0], "d", false)
			if x.losesIndex {
				removeSideFiles(t, folders[0])
			}
			if x.startsTwice {
				runBelowExpect(c, folders[0])
			}
			startPair(t, c, [2]string{folders[1], folders[0]}, time.Minute)
			wantLogEverywhere(t, c, "a b c GAP keys=3 partial")
		})
	}
}

// A running relay repairs even a loss of unknown size.
func TestHistoryRepairedByRunningRelay(t *testing.T) {
	for _, expect := range []int{0, 2} {
		onNetwork(t, 0, func(t *testing.T, c *testCluster) {
			folders := damagedPair(t, c, "", "c")
			removeSideFiles(t, folders[1])
			c.add("r1", keyedHistory(folders[0])).waitMembers(t, 1)
			time.Sleep(time.Second) // until its gossip says so too
			c.add("r2", keyedHistory(folders[1]), func(n *Node) { n.Expect = expect }).waitMembers(t, 2)
			wantLogEverywhere(t, c, "a b c keys=3")
		})
	}
}

// After a loss of unknown size, a relay waits for its peer's copy. That copy may be incomplete too, so a gap follows.
func TestHistoryUnknownLossWaitsForPeer(t *testing.T) {
	for _, expect := range []int{2, 3} {
		onNetwork(t, 0, func(t *testing.T, c *testCluster) {
			folders := damagedPair(t, c, "a", "")
			damageAt(t, folders[0], "c", false)
			removeSideFiles(t, folders[0])
			c.add("r1", keyedHistory(folders[0]), func(n *Node) { n.Expect = expect })
			time.Sleep(time.Minute)
			intact := c.add("r2", keyedHistory(folders[1]), func(n *Node) { n.Expect = 2 })
			time.Sleep(time.Minute)
			wantLog(t, intact, "t", "a b c GAP keys=3 partial")
		})
	}
}

// wantLogEverywhere checks the topic t at every relay.
func wantLogEverywhere(t *testing.T, c *testCluster, want string) {
	t.Helper()
	for _, r := range c.relays {
		wantLog(t, r, "t", want)
	}
}

func removeSideFiles(t *testing.T, folder string) {
	t.Helper()
	for name := range readFolder(t, folder) {
		if name[0] != '0' {
			must(t, os.Remove(filepath.Join(folder, name)))
		}
	}
}

// runBelowExpect starts a relay, and stops it before it has met another.
func runBelowExpect(c *testCluster, folder string) {
	r := c.add("r1", keyedHistory(folder), func(n *Node) { n.Expect = 2 })
	time.Sleep(10 * time.Second)
	r.stop()
	c.relays = nil
}

// startPair starts two relays that expect each other. The first is alone for lead.
func startPair(t *testing.T, c *testCluster, folders [2]string, lead time.Duration) {
	t.Helper()
	expectBoth := func(n *Node) { n.Expect = 2 }
	first := c.add("r1", keyedHistory(folders[0]), expectBoth)
	time.Sleep(lead)
	c.add("r2", keyedHistory(folders[1]), expectBoth)
	first.waitMembers(t, 2)
}

// damagedPair returns the histories of two crashed relays whose topic t has the keys a, b and c.
// Each is damaged at its key, unless that is empty.
func damagedPair(t *testing.T, c *testCluster, key1, key2 string) [2]string {
	t.Helper()
	folders := [2]string{t.TempDir(), t.TempDir()}
	startPair(t, c, folders, 0)
	for _, key := range []string{"a", "b", "c"} {
		commitPage(t, c.relays[0], "t", key)
	}
	synctest.Wait()
	for i, key := range []string{key1, key2} {
		folders[i] = copyAfterCrash(t, folders[i])
		if key != "" {
			damageAt(t, folders[i], key, false)
		}
	}
	for _, r := range c.relays {
		r.stop()
	}
	c.relays = nil
	return folders
}
