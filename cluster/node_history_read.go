package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"freshet/cluster/agree"
	"freshet/cluster/history"
	"freshet/origin/sse"
	"freshet/ringbuf"
)

// maxLoggedNames bounds the topics or files that one log line names.
const maxLoggedNames = 100

// restore reads the history, keeps what is intact, and tells the protocol what is not. It returns
// an error if going on could destroy events: another process uses the folder, a file is unreadable,
// or a later release wrote it.
func (w *historyWriter) restore() error {
	n, began := w.node, time.Now()
	reading := errors.New("reading the history")
	n.notReady.Store(&reading)
	n.relay.SetGapEvent(lossEvent)
	presence, lastWrite := readPresence(n.History.Folder)
	w.wasMember = isMembersPresence(presence)
	report, err := w.open(func(p agree.Page) {
		if p.Copy.Ended.Erased() { // the process may have died before it erased the events
			w.erase = append(w.erase, p.About())
		}
		n.step(func() {
			n.relay.Batch(func() {
				n.runQueued() // this may evict events of other topics
				n.relay.Restore(n.now, p)
			})
		})
	})
	if errors.Is(err, history.ErrInUse) || errors.Is(err, history.ErrUnreadable) || errors.Is(err, history.ErrNewerFormat) {
		return fmt.Errorf("history.dir %s: %w", n.History.Folder, err)
	}
	affected := slices.Sorted(maps.Keys(report.Losses))
	n.step(func() {
		n.relay.RestorePresence(n.now, presence, lastWrite)
		for i, log := range affected {
			missing := report.Losses[log]
			loss, _, _ := agree.CutSummary(missing.Newest)
			loss.Unbounded = loss.Unbounded || missing.Tail || missing.Extension
			n.relay.RestoreLoss(n.now, log, loss)
			affected[i] = sse.TopicOfLog(log)
		}
		n.relay.Restored(n.now)
	})
	n.notReady.Store(nil)
	if report.DamagedBytes > 0 || len(report.DamagedFiles) > 0 {
		n.Log.Warn("part of the history cannot be read", "dir", n.History.Folder, "damaged_bytes", report.DamagedBytes,
			"files", abbreviate(report.DamagedFiles, maxLoggedNames), "unknown_topics", report.Unattributed)
	}
	if len(affected) > 0 {
		cause := "damage"
		if report.Incomplete {
			cause = "failed writes or a restored backup"
		}
		n.Log.Warn("topics may lack events: subscribers get a gap unless another relay is known to have them all",
			"cause", cause, "count", len(affected), "topics", abbreviate(affected, maxLoggedNames))
	}
	if err != nil {
		w.fail(err)
		return nil
	}
	n.Log.Info("read the history", "dir", n.History.Folder, "topics", report.Topics, "bytes", w.size.Load(), "took", time.Since(began))
	return nil
}

// open opens the journal, and calls take for each page.
func (w *historyWriter) open(take func(agree.Page)) (history.Report, error) {
	j, err := history.Open(w.node.History.Folder)
	if err != nil {
		return history.Report{}, err
	}
	report, err := readPages(j.Load, take)
	if err != nil {
		j.Close()
		return report, err
	}
	w.journal = j
	w.size.Store(j.DiskSize())
	return report, nil
}

// VerifyHistory reads a history folder as a starting relay would, and changes nothing. A relay may
// be using the folder. newest is when a log in it last changed; zero if it has none.
func VerifyHistory(folder string) (report history.Report, newest time.Time, err error) {
	verify := func(take func(history.ExtendedRecord) error) (history.Report, error) {
		return history.Verify(folder, take)
	}
	report, err = readPages(verify, func(p agree.Page) {
		if changed := time.UnixMilli(p.Changed); changed.After(newest) {
			newest = changed
		}
	})
	return report, newest, err
}

// readPages decodes the records that load yields. Those that are no consistent pages are reported as lost.
func readPages(load func(func(history.ExtendedRecord) error) (history.Report, error), take func(agree.Page)) (history.Report, error) {
	undecodable := map[string]history.Loss{}
	report, err := load(func(r history.ExtendedRecord) error {
		switch p, err := parsePage(r); {
		case errors.Is(err, history.ErrNewerFormat):
			return err
		case err != nil:
			undecodable[r.Topic] = history.Loss{Records: true, Tail: true}
		default:
			take(p)
		}
		return nil
	})
	maps.Copy(report.Losses, undecodable)
	return report, err
}

// parsePage is the inverse of historyBatch.add.
func parsePage(r history.ExtendedRecord) (p agree.Page, err error) {
	if len(r.Text) == 0 || r.Text[0] == 0 {
		return p, errors.New("history record without a version")
	}
	if err := history.CheckVersion(int(r.Text[0])); err != nil {
		return p, err
	}
	_, extension, _ := agree.CutSummary(r.Extension)
	m, err := agree.ParseSplit(r.Text[1:], extension)
	if err != nil {
		return p, err
	}
	p, ok := m.(agree.Page)
	if !ok {
		return p, fmt.Errorf("history record with a %T, not a page", m)
	}
	return p, p.Check()
}

// lossEvent returns the freshet.gap that stands in a topic for events that the disk has lost.
func lossEvent(log string, after agree.Position) []byte {
	if !IsTopic(log) {
		return nil
	}
	gap := ringbuf.Gap{Topic: sse.TopicOfLog(log), Reason: ringbuf.GapUnknown}
	if after.Seq > 0 {
		gap.LastEventID = after.String()
	}
	return gap.Body()
}
