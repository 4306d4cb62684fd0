package story

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A single relay with history is killed under load. It keeps every event that it has acknowledged, unless
// a write was slow, and no topic becomes partial.
func TestHistorySurvivesKills(t *testing.T)    { testKills(t, 5) }
func TestHistorySurvives200Kills(t *testing.T) { testKills(t, 200) }

func testKills(t *testing.T, kills int) {
	t.Parallel()
	r := newHistoryRelay(t, "-set", "history.dir="+fastFolder(t),
		"-set", "history.flush=100ms") // so that kills also hit syncs and deletions
	var ledgers []*ledger
	for i, batch := range []int{1, 1, 1, 1, 5, 20} {
		ledgers = append(ledgers, &ledger{t: t, relay: r.url, topic: fmt.Sprint("scores/", i), batch: batch})
	}
	random := rand.New(rand.NewPCG(1, 1))
	excused := 0
	for kill := 1; kill <= kills && !t.Failed(); kill++ {
		var publishing sync.WaitGroup
		var acknowledged atomic.Int64
		for _, l := range ledgers {
			publishing.Go(func() { l.publish(&acknowledged) })
		}
		for enough := 1 + random.Int64N(ledgerEvents); acknowledged.Load() < enough && !t.Failed(); {
			time.Sleep(time.Millisecond)
		}
		countedAt := time.Now()
		late := r.view().count("freshet_history_late_commits_total")
		if err := r.Kill(); err != nil {
			t.Fatal(err)
		}
		publishing.Wait()
		r.start()

		var losses []string
		for _, l := range ledgers {
			if missing := l.audit(); len(missing) > 0 {
				losses = append(losses, fmt.Sprint(l.topic, " lacks ", missing))
			}
		}
		// Even a write to memory is slow if a busy machine interrupts it. After the count, only the publishers see that.
		wasSlow := late > 0 || slices.ContainsFunc(ledgers, func(l *ledger) bool { return l.slowUntil.After(countedAt) })
		switch {
		case len(losses) == 0:
		case wasSlow && excused <= kills/50:
			excused++
			t.Logf("kill %d followed a slow write: %v", kill, losses)
		default:
			t.Errorf("kill %d lost acknowledged events, after %v late commits and %d such losses: %v", kill, late, excused, losses)
		}
	}
	sent := 0
	for _, l := range ledgers {
		sent += l.sent
	}
	t.Logf("%d kills, %d events", kills, sent)
}

// fastFolder returns a folder in memory, where the system has one. The promise holds only while the disk
// is not slow, and other tests stall a real one. A kill treats both alike: the kernel keeps what was written.
func fastFolder(t *testing.T) string {
	folder, err := os.MkdirTemp("/dev/shm", "freshet-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	return folder
}

// ledgerEvents is the most that a ledger publishes between two kills. A default log holds them.
const ledgerEvents = 400

// slowWrite is how long the relay waits for a write.
const slowWrite = 40 * time.Millisecond

// A ledger publishes numbered events to one topic, and compares the log with the acknowledgements.
type ledger struct {
	t            *testing.T
	relay, topic string
	batch        int // events in a request

	sent         int
	acknowledged []int     // since the last audit
	audited      string    // the id up to which the log was read
	slowUntil    time.Time // the end of the last request that took slowWrite or more
}

// publish goes on until the relay is gone.
func (l *ledger) publish(total *atomic.Int64) {
	client := &http.Client{Transport: new(http.Transport), Timeout: patience}
	defer client.CloseIdleConnections()
	for range ledgerEvents / l.batch {
		first := l.sent + 1
		target, contentType, body := l.nextRequest()
		began := time.Now()
		response, err := client.Post(l.relay+target, contentType, strings.NewReader(body))
		if time.Since(began) >= slowWrite {
			l.slowUntil = time.Now()
		}
		if err != nil {
			return
		}
		text, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if response.StatusCode/100 != 2 {
			l.t.Errorf("%s: %s: %s", l.topic, response.Status, text)
			return
		}
		for number := first; number <= l.sent; number++ {
			l.acknowledged = append(l.acknowledged, number)
		}
		total.Add(int64(l.batch))
	}
}

// nextRequest has large events, so that the history replaces its files often.
func (l *ledger) nextRequest() (target, contentType, body string) {
	for range l.batch {
		l.sent++
		key, data := fmt.Sprint("k", l.sent%50), fmt.Sprintf("%-1000d", l.sent)
		if l.batch == 1 {
			return "/events/" + l.topic + "?key=" + key, "text/plain", data
		}
		body += fmt.Sprintf(`{"topic":%q,"key":%q,"data":%q}`+"\n", l.topic, key, data)
	}
	return "/events", "application/x-ndjson", body
}

// audit returns the acknowledged events that the log lacks.
func (l *ledger) audit() (missing []int) {
	if l.page("from=state").Partial {
		l.t.Errorf("%s is partial", l.topic)
	}
	kept := map[string]bool{}
	for more := true; more; {
		query := "from=oldest"
		if l.audited != "" {
			query = "last_event_id=" + url.QueryEscape(l.audited)
		}
		page := l.page(query)
		if page.Gap != nil {
			l.t.Errorf("%s has the gap %s", l.topic, page.Gap)
		}
		for _, e := range page.Events {
			kept[strings.TrimSpace(e.Data)] = true
			l.audited = e.ID
		}
		more = page.More
	}
	for _, number := range l.acknowledged {
		if !kept[fmt.Sprint(number)] {
			missing = append(missing, number)
		}
	}
	l.acknowledged = nil
	return missing
}

type ledgerPage struct {
	Events        []struct{ ID, Data string }
	More, Partial bool
	Gap           json.RawMessage
}

func (l *ledger) page(query string) (page ledgerPage) {
	response, err := http.Get(l.relay + "/events/" + l.topic + "?format=json&" + query)
	if err != nil {
		l.t.Fatal(err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&page); err != nil || response.StatusCode != http.StatusOK {
		l.t.Fatalf("%s: %s: %v", l.topic, response.Status, err)
	}
	return page
}
