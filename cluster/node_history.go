package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"freshet/cluster/agree"
	"freshet/cluster/history"
)

// A historyWriter keeps the history of a Node's topics on disk. The protocol never waits for it: twice in each History.Flush it asks the
// protocol what is new, and writes that in its own goroutine. Events that came and were evicted in between are not written.
type historyWriter struct {
	node         *Node
	journal      *history.Journal // nil: the folder, or a file in it, could not be read
	topicsLeft   int              // topics still to write in this update: those that had news when it began, since more news may always come
	rewriteBytes int              // bytes of old topics to write again, so that old files can be deleted
	again        map[string]bool  // old topics that are being written again
	erase        []string         // topics whose events must be erased from the disk

	calls        chan chan<- error // who wants an update at once; each gets its result
	size         atomic.Int64      // bytes of all files
	failingSince atomic.Int64      // time of the first write that failed, Unix nanoseconds; 0: writing works
}

// History says where a Node stores the history of its topics, which it reads when it starts. The zero value stores none.
type History struct {
	Folder string
	Flush  time.Duration // a crash loses at most so much; 0: 1 s
}

const (
	historyRetry = 2 * time.Second // after a failure
	historyBytes = 64 << 10        // of events in one step of the protocol
	historyBatch = 4 << 20         // bytes in one write
)

// run writes until ctx ends, and once more then.
func (w *historyWriter) run(ctx context.Context) error {
	timer := time.NewTimer(w.node.History.Flush / 2)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			next, _ := w.update()
			timer.Reset(next)
		case done := <-w.calls:
			all := []chan<- error{done}
			for len(w.calls) > 0 {
				all = append(all, <-w.calls)
			}
			next, err := w.update()
			timer.Reset(next)
			for _, done := range all {
				done <- err
			}
		case <-ctx.Done():
			<-w.node.ended
			if _, err := w.update(); err != nil {
				w.noteUnwritten()
			}
			return nil
		}
	}
}

// updateNow writes all that is known now. Calls at the same time share one update.
func (w *historyWriter) updateNow(ctx context.Context) error {
	if w.calls == nil {
		return nil
	}
	done := make(chan error, 1)
	select {
	case w.calls <- done:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-w.node.ended: // run writes once more
		return nil
	}
}

// update writes what is new, and returns when to call it again.
func (w *historyWriter) update() (next time.Duration, err error) {
	if err := w.write(); err != nil {
		w.reportFailure(err)
		if w.journal != nil {
			_ = w.journal.MarkIncomplete() // the next failure tries again, and noteUnwritten reports it
		}
		return historyRetry, err
	}
	if w.failingSince.Swap(0) != 0 {
		w.node.Log.Info("the history is written again", "dir", w.node.History.Folder)
	}
	return w.node.History.Flush / 2, nil
}

// noteUnwritten leaves the names of the topics that could not be written for the next start.
func (w *historyWriter) noteUnwritten() {
	w.node.relayMu.Lock()
	topics := w.node.relay.UnrecordedTopics()
	w.node.relayMu.Unlock()
	noted := w.journal != nil && w.journal.MarkUnwritten(topics) == nil
	if len(topics) > 0 {
		w.node.Log.Error("stopped with events that are not on disk", "count", len(topics),
			"topics", abbreviate(topics, maxLoggedNames), "noted_on_disk", noted)
	}
}

// reportFailure logs the first of several failures.
func (w *historyWriter) reportFailure(err error) {
	if w.failingSince.CompareAndSwap(0, time.Now().UnixNano()) {
		w.node.Log.Error("the history cannot be written: a restart would lose events", "dir", w.node.History.Folder, "error", err)
	}
}

func (w *historyWriter) write() error {
	if w.journal == nil {
		if _, err := w.open(func(agree.Page) {}); err != nil {
			return err
		}
	}
	w.node.relayMu.Lock()
	w.topicsLeft = w.node.relay.Unrecorded()
	w.node.relayMu.Unlock()
	for {
		batch := w.gather()
		if len(batch) == 0 {
			break
		}
		if err := w.journal.Append(batch); err != nil {
			lost := make([]string, len(batch))
			for i := range batch {
				lost[i] = batch[i].Topic
			}
			w.rewrite(lost)
			return err
		}
		w.size.Store(w.journal.DiskSize())
	}
	if err := w.journal.Erase(w.erase); err != nil {
		return err
	}
	w.erase = nil
	return w.journal.MarkComplete()
}

// gather returns the next records to write: new ones, and as many bytes of old topics.
func (w *historyWriter) gather() (batch []history.ExtendedRecord) {
	for size := 0; size < historyBatch; {
		list := w.nextRecords()
		if len(list) == 0 && w.rewriteBytes > 0 {
			old := w.journal.OldTopics(16)
			if len(old) == 0 {
				w.rewriteBytes = 0
				break
			}
			w.again = make(map[string]bool, len(old))
			for _, topic := range old {
				w.again[topic] = true
			}
			w.rewrite(old)
			list = w.nextRecords()
		}
		if len(list) == 0 {
			break
		}
		for i := range list {
			r := record(&list[i])
			batch = append(batch, r)
			size += len(r.Text)
			if w.again[r.Topic] {
				delete(w.again, r.Topic)
				w.rewriteBytes -= len(r.Text)
			} else {
				w.rewriteBytes += len(r.Text)
			}
			if list[i].Erased {
				w.erase = append(w.erase, r.Topic)
			}
		}
	}
	return batch
}

// record encodes a page. The text is the format's version and the positional fields; the extension
// is the page's summary and its optional fields.
func record(x *agree.Recording) history.ExtendedRecord {
	r := history.ExtendedRecord{Record: history.Record{Topic: x.About(), Kind: history.More}}
	switch {
	case x.Gone:
		r.Kind = history.Gone
		return r
	case x.Copy.Common == 0:
		r.Kind = history.Whole
	}
	size := 1 << 10
	for i := range x.Copy.Entries {
		size += len(x.Copy.Entries[i].Body) + 100
	}
	text, optional := agree.AppendSplit(append(make([]byte, 0, size), history.Format), x.Page)
	r.Text, r.Extension = text, append(agree.AppendSummary(nil, &x.Page), optional...)
	return r
}

// nextRecords returns what the protocol has that is not in the history.
func (w *historyWriter) nextRecords() (list []agree.Recording) {
	w.node.relayMu.Lock()
	defer w.node.relayMu.Unlock()
	list, w.topicsLeft = w.node.relay.Record(w.topicsLeft, historyBytes)
	return list
}

// rewrite makes the protocol return these topics whole.
func (w *historyWriter) rewrite(topics []string) {
	w.node.relayMu.Lock()
	defer w.node.relayMu.Unlock()
	w.node.relay.Rerecord(topics)
	w.topicsLeft += len(topics)
}

func (w *historyWriter) close() {
	if w.journal != nil {
		w.journal.Close()
	}
}

// HistoryStatus returns the size of the history's files, and for how long writing has failed; 0 if it works.
func (n *Node) HistoryStatus() (bytes int64, failing time.Duration) {
	if since := n.historyWriter.failingSince.Load(); since != 0 {
		failing = time.Since(time.Unix(0, since))
	}
	return n.historyWriter.size.Load(), failing
}
