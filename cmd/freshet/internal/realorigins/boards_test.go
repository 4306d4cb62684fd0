package realorigins

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// The origins that cannot replay have a REST URL, from which a board repairs itself.
func TestBoardsRepairThemselves(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	for _, o := range origins {
		if o.want.reconnect == exact {
			continue
		}
		t.Run(o.name, func(t *testing.T) {
			t.Parallel()
			settings := "snapshot_url: /current"
			if o.loss != "" {
				settings += ", resume: none"
			}
			origin := o.newServer(t)
			must(t, os.WriteFile(origin.database(), []byte(`[{"match":"finished"}]`), 0o600))
			m := newMatchday(t, origin, settings)
			m.scores["finished"] = `{"match":"finished"}`
			m.changeDuring("restart", func() { m.origin.run(t) })
			m.changeDuring("outage", func() {})
			m.leaveThePuller()
			m.changeDuring("failover", m.killPuller)
		})
	}
}

func (m *matchday) saveScores() {
	list := "[" + strings.Join(slices.Sorted(maps.Values(m.scores)), ",") + "]"
	must(m.t, os.WriteFile(m.origin.database()+".new", []byte(list), 0o600))
	must(m.t, os.Rename(m.origin.database()+".new", m.origin.database()))
}

// changeDuring has one match end and another vanish while the feed is disconnected. No event follows.
func (m *matchday) changeDuring(outage string, begin func()) {
	m.awaitStream()
	m.score("ends")
	m.score("vanishes")
	m.saveScores()
	m.awaitCleanBoard("before the " + outage)

	m.gate.HoldNew(true)
	begin()
	m.gate.Disconnect()
	await(m.t, outage+": the feed reconnects", m.gate.HasWaiting)
	m.score("ends")
	delete(m.scores, "vanishes")
	m.saveScores()
	m.gate.HoldNew(false)
	m.awaitCleanBoard("after the " + outage)
}

func (m *matchday) awaitCleanBoard(when string) {
	await(m.t, fmt.Sprintf("%s, the board is unmarked and has %v", when, m.scores), func() bool {
		values, isPartial := m.viewer.state(m.t)
		return maps.Equal(values, m.scores) && !isPartial
	})
}
