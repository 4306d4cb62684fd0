package history

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"freshet/cluster/internal/disktest"
)

var powerSeeds = flag.Uint64("power.seeds", 8, "how many schedules TestPowerFailures runs")

// A journal is written, compacted, erased, killed and rebooted at random, and some of its syncs fail.
// Before each fsync and after each Sync, what a power failure would leave must keep the promises.
func TestPowerFailures(t *testing.T) {
	for seed := range *powerSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := &schedule{t: t, random: rand.New(rand.NewPCG(seed, 1)), records: map[string]Addition{}}
			s.written = topicTexts{}
			s.disk, s.journal = openOnDisk(t, seed)
			defer func() { s.journal.Close() }()
			s.disk.BeforeSync(s.beforeSync)
			for range 60 {
				s.step()
			}
		})
	}
}

// topicTexts has the texts of each topic's records, from its newest whole one on.
type topicTexts map[string][]string

// A schedule uses a journal as a relay does, and tracks what the journal has promised.
type schedule struct {
	t       *testing.T
	random  *rand.Rand
	disk    *disktest.Disk
	journal *Journal

	records  map[string]Addition // all that were put, by their unique texts
	written  topicTexts          // what the journal has now
	durable  topicTexts          // what it had when the last successful Sync began
	unsynced []string            // the texts that were put since then
	erased   []string            // the texts that no file may have

	syncsMayFail bool
	wasKilled    bool // and has not synced since
	wasRebooted  bool // so files may be damaged
}

func (s *schedule) step() {
	switch n := s.random.IntN(20); {
	case n < 9:
		s.putAny()
	case n < 12:
		s.t.Log("end the file")
		endFile(s.journal)
	case n < 14:
		s.rewrite(s.journal.OldTopics(2))
	case n < 16:
		s.sync()
	case n < 18:
		s.erase()
	case n < 19:
		s.kill()
	default:
		s.reboot()
	}
}

func (s *schedule) anyTopic() string { return fmt.Sprint("t", s.random.IntN(3)) }

func (s *schedule) putAny() {
	topic := s.anyTopic()
	kind := []Kind{More, More, More, Whole, Gone}[s.random.IntN(5)]
	if s.written[topic] == nil {
		kind = Whole
	}
	s.put(topic, kind)
}

func (s *schedule) put(topic string, kind Kind) {
	text := fmt.Sprintf("<text %03d>", len(s.records))
	r := Addition{ExtendedRecord{record(topic, kind, text), []byte(text)}, s.random.IntN(3) == 0}
	s.t.Logf("put %s of %s: kind %d, needs its extension: %v", text, topic, kind, r.NeedsExtension)
	delayIndex(s.journal)
	must(s.t, s.journal.Put([]Addition{r}))
	s.records[text] = r
	s.unsynced = append(s.unsynced, text)
	if kind != More {
		delete(s.written, topic)
	}
	if kind != Gone {
		s.written[topic] = append(slices.Clone(s.written[topic]), text)
	}
}

func (s *schedule) rewrite(topics []string) {
	for _, topic := range topics {
		if s.written[topic] == nil {
			s.put(topic, Gone)
		} else {
			s.put(topic, Whole)
		}
	}
}

func (s *schedule) erase() {
	topic := s.anyTopic()
	var texts []string
	for text, r := range s.records {
		if r.Topic == topic && r.Kind != Gone {
			texts = append(texts, text)
		}
	}
	s.put(topic, []Kind{Whole, Gone}[s.random.IntN(2)])
	s.sync(topic)
	s.erased = append(s.erased, texts...)
	s.checkPowerFailure()
}

// sync repeats a Sync until it succeeds.
func (s *schedule) sync(erase ...string) {
	// What a killed process wrote is not rewritten after a failed sync. Its loss is ordinary damage.
	s.syncsMayFail = !s.wasKilled
	for s.trySync(erase) != nil {
		s.checkPowerFailure()
	}
	s.syncsMayFail, s.wasKilled = false, false
	must(s.t, s.journal.renameMarker(markerReserve))
	report := s.checkPowerFailure()
	if len(s.unsynced) == 0 && !s.wasRebooted {
		wantNoDamage(s.t, report)
	}
}

func (s *schedule) trySync(erase []string) error {
	s.t.Log("begin a sync, erasing", erase)
	running, err := s.journal.BeginSync(erase)
	must(s.t, err)
	written, covered := maps.Clone(s.written), len(s.unsynced)
	if s.random.IntN(4) == 0 {
		s.putAny()
	}
	err = running.Run()
	lost := s.journal.EndSync(running)
	s.t.Logf("end the sync: error %v, lost %v", err, lost)
	if err == nil {
		s.durable, s.unsynced = written, s.unsynced[covered:]
		return nil
	}
	for s.journal.MarkIncomplete() != nil {
		s.t.Log("the marker's sync failed")
	}
	if s.random.IntN(2) == 0 {
		s.t.Log("the disk is full")
		lost = append(lost, s.journal.DeleteOldest()...)
	}
	s.rewrite(lost)
	return err
}

func (s *schedule) beforeSync(path string) error {
	s.t.Log("fsync", filepath.Base(path))
	s.checkPowerFailure()
	if s.syncsMayFail && s.random.IntN(12) == 0 {
		return syscall.EIO
	}
	return nil
}

func (s *schedule) kill() {
	s.t.Log("kill")
	s.wasKilled = true
	if found, _ := s.restart(); !maps.EqualFunc(found, s.written, slices.Equal) {
		s.t.Fatalf("after a kill the journal has %v, want %v", found, s.written)
	}
}

func (s *schedule) reboot() {
	s.t.Log("reboot")
	s.wasRebooted = true
	s.disk.Reboot(s.disk.AfterPowerFailure())
	found, report := s.restart()
	s.written, s.durable = found, maps.Clone(found)
	// The other records stay unsynced: until their cut is durable, new bytes can complete a torn one.
	s.unsynced = slices.DeleteFunc(s.unsynced, func(text string) bool {
		return slices.Contains(found[s.records[text].Topic], text)
	})
	s.rewrite(slices.Sorted(maps.Keys(report.Losses)))
}

func (s *schedule) restart() (found topicTexts, report Report) {
	s.journal.Close()
	s.journal, found, report = s.load(s.disk.Root)
	return found, report
}

func (s *schedule) checkPowerFailure() Report {
	root := s.disk.AfterPowerFailure()
	defer os.RemoveAll(root)
	j, _, report := s.load(root)
	j.Close()
	return report
}

// load opens the history under root, and checks the promises that hold at any moment.
func (s *schedule) load(root string) (*Journal, topicTexts, Report) {
	stored := storedBytes(s.t, historyIn(root))
	for _, text := range s.erased {
		if strings.Contains(stored, text) {
			s.t.Fatalf("%s was erased, but is on the disk", text)
		}
	}
	j, err := Open(historyIn(root))
	must(s.t, err)
	found := topicTexts{}
	var lackExtension []string
	report, err := j.Load(func(r ExtendedRecord) error {
		text := string(r.Text)
		original := s.records[text]
		if r.Topic != original.Topic || r.Kind != original.Kind {
			return fmt.Errorf("nobody wrote %+v", r)
		}
		if original.NeedsExtension && string(r.Extension) != text {
			lackExtension = append(lackExtension, r.Topic)
		}
		found[r.Topic] = append(found[r.Topic], text)
		return nil
	})
	must(s.t, err)
	for _, topic := range lackExtension {
		if !report.Losses[topic].Extension && !report.Incomplete {
			s.t.Fatalf("an extension is missing, but not reported: %s has %v; %+v", topic, found[topic], report)
		}
	}
	for _, topics := range []topicTexts{s.durable, found} {
		for topic := range topics {
			if !s.mayHave(topic, found[topic]) {
				s.t.Fatalf("a sync is undone: %s has %v, want %v or newer; %+v", topic, found[topic], s.durable[topic], report)
			}
		}
	}
	return j, found, report
}

// mayHave reports whether texts are a topic's durable state, or one that unsynced records led to.
func (s *schedule) mayHave(topic string, texts []string) bool {
	isUnsynced := func(text string) bool { return slices.Contains(s.unsynced, text) }
	if len(texts) > 0 && isUnsynced(texts[0]) && s.records[texts[0]].Kind == Whole {
		return true
	}
	synced := slices.DeleteFunc(slices.Clone(texts), isUnsynced)
	forgetsTopic := func(text string) bool { return s.records[text].Topic == topic && s.records[text].Kind == Gone }
	if slices.ContainsFunc(s.unsynced, forgetsTopic) { // some of its files may be deleted already
		return true
	}
	return slices.Equal(synced, s.durable[topic])
}
