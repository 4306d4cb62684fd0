package story

import (
	"sync"
	"testing"
)

const (
	frequentSnapshots = "SNAPSHOT_SECONDS=0.5"
	oneSnapshot       = "SNAPSHOT_SECONDS=3600"
)

func TestDatabaseWorkers(t *testing.T) {
	t.Parallel()
	s := newDatabaseStage(t)
	s.runBlock(s.workers)

	t.Log("a snapshot fills a new relay")
	relay := s.runLine(s.workers, "freshet run")
	snapshots := s.runLine(s.workers, "snapshots.py", frequentSnapshots)
	network := newProxy(t, "http://"+s.relay)
	workers := s.runLine(s.workers, "gunicorn", "RELAYS="+network.URL())
	page := s.openPage("http://" + s.relay)
	s.awaitTable(page)

	t.Log("a crash of the database ends the snapshots, while the workers and their versions go on")
	s.db.crash()
	if status := snapshots.awaitExit(); status != 1 {
		t.Errorf("snapshots.py exited with status %d, want 1", status)
	}
	s.write("PUT", "leeds-hull", "2:0")
	s.awaitTable(page)

	t.Log("a deleted id is inserted again")
	s.write("DELETE", "leeds-hull", "")
	s.awaitTable(page)
	s.write("PUT", "leeds-hull", "2:0")
	s.awaitTable(page)

	t.Log("an insert is slow after it has taken its version")
	raceSlowInsert(s, "york-bath")
	s.awaitTable(page)

	t.Log("the workers crash between commit and publish")
	network.Shut()
	s.write("PUT", "leeds-hull", "3:0")
	s.write("PUT", "ely-wells", "0:0")
	s.write("DELETE", "york-bath", "")
	workers.kill()
	page.shows("#rows", "leeds-hull=2:0 york-bath=1:1")

	t.Log("a snapshot repairs the values, and keeps the deleted key while it is protected")
	s.runLine(s.workers, "snapshots.py", frequentSnapshots)
	page.shows("#rows", "ely-wells=0:0 leeds-hull=3:0 york-bath=1:1")

	t.Log("after version_for, snapshots remove keys, down to an empty table")
	relay.kill()
	s.run("freshet run -dev -config " + s.editConfig("versions.yaml", "version_for: 2m", "version_for: 1s"))
	s.awaitTable(page)
	s.db.query("delete from matches where id = 'ely-wells'")
	s.awaitTable(page)
	s.db.query("truncate matches")
	s.awaitTable(page)
}

// raceSlowInsert writes 1:1 while an insert of the same id has a version but no row yet. Without the
// example's lock, the slow insert would commit last, with the lower version.
func raceSlowInsert(s *databaseStage, match string) {
	s.t.Helper()
	s.db.query(`
		create function delay() returns trigger language plpgsql as 'begin perform pg_sleep(1); return new; end';
		create trigger delay before insert on matches for each row when (new.score = '9:9') execute function delay()`)
	before := s.db.query("select last_value from versions")
	var slow sync.WaitGroup
	defer slow.Wait()
	slow.Go(func() { s.write("PUT", match, "9:9") })
	s.db.awaitTrue("select last_value > " + before + " from versions")
	s.write("PUT", match, "1:1")
}

func TestDatabaseOutbox(t *testing.T) {
	t.Parallel()
	s := newDatabaseStage(t)
	s.runBlock(s.outbox)

	relay := s.runLine(s.outbox, "freshet run")
	network := newProxy(t, "http://"+s.relay)
	first := s.runLine(s.outbox, "outbox.py", oneSnapshot, "RELAYS="+network.URL())
	page := s.openPage("http://" + s.relay)
	s.awaitTable(page)

	t.Log("each kind of change arrives without a snapshot")
	for _, change := range []string{
		"insert into matches values ('york-bath', '0:0'), ('ely-wells', '0:0')",
		"update matches set score = '0:1'",
		"update matches set id = 'bath-york' where id = 'york-bath'",
		"delete from matches where id = 'ely-wells'",
		"truncate matches",
		"insert into matches values ('ely-wells', '2:2')",
	} {
		s.db.query(change)
		s.awaitTable(page)
	}
	s.db.awaitTrue("select count(*) = 0 from outbox")

	t.Log("the publisher crashes with a change that it has taken, and the standby takes over")
	standby := s.runLine(s.outbox, "outbox.py", oneSnapshot)
	s.db.awaitTrue("select count(*) = 1 from pg_locks where locktype = 'advisory' and not granted")
	network.Shut()
	s.db.query("update matches set score = '3:2'")
	s.db.awaitTrue("select count(*) = 1 from outbox where xmax::text <> '0'") // deleted, but not committed
	page.shows("#rows", "ely-wells=2:2")
	first.kill()
	s.awaitTable(page)

	t.Log("a crash of the database ends the publisher")
	s.db.crash()
	if status := standby.awaitExit(); status != 1 {
		t.Errorf("outbox.py exited with status %d, want 1", status)
	}

	t.Log("a table above the default of topics.keys fits a rule that raises it")
	s.db.query("insert into matches select 'm' || n, '0:0' from generate_series(1, 2000) as n")
	relay.kill()
	s.run("freshet run -dev -config " + s.editConfig("outbox.yaml", "event_timeout: 30s", "event_timeout: 2s, keys: 4096"))
	restarted := s.runLine(s.outbox, "outbox.py", frequentSnapshots)
	s.awaitTable(page)
	s.db.awaitTrue("select count(*) = 0 from outbox")

	t.Log("the page is marked without a publisher, and liveness events alone clear the mark")
	restarted.kill()
	page.shows("#marks", "stale")
	s.runLine(s.outbox, "outbox.py", frequentSnapshots)
	s.awaitTable(page)
}
