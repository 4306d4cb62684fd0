package cluster

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"freshet/cluster/history"
)

// A historyWriter keeps the history of a Node's topics on disk. The protocol never waits for it: its
// goroutine asks the protocol what is new, and hands that to the operating system. Events that came
// and were evicted in between are not written.
//
//	a write   at once for a commit that no other relay has (node_history_wait.go), else historyDelay later
//	a sync    twice in each History.Flush, on a second goroutine, while writes go on
type historyWriter struct {
	// Static after start.
	node  *Node
	calls chan chan<- error // who wants a sync at once; each gets its result
	wake  chan struct{}     // capacity 1: there is something to write
	delay *time.Timer       // fires historyDelay after a change

	// Guarded by Node.relayMu.
	delaying bool // delay is set
	acks     heldAcks

	// Owned by run.
	journal *history.Journal // nil: the folder, or a file in it, could not be read
	batch   historyBatch
	erase   []string       // topics whose events must be erased from the disk
	syncDue bool           // a sync begins as soon as none is under way
	callers []chan<- error // of that sync
	syncing *runningSync   // nil: none

	presence  []byte // as it was last written
	wasMember bool   // a member of a cluster wrote the presence that was restored

	remains remains
	waits   writeWaits
	watch   diskWatch
	size    atomic.Int64 // bytes of all files
}

// A runningSync is a sync on its own goroutine.
type runningSync struct {
	*history.Sync
	callers []chan<- error
	began   time.Time
	erased  int        // how many of historyWriter.erase it covers
	isRetry bool       // it began while the disk was failing
	result  chan error // capacity 1
}

// History says where a Node stores the history of its topics, which it reads when it starts. The zero value stores none.
type History struct {
	Folder string
	Flush  time.Duration // a power failure loses at most so much; 0: 1 s
}

const (
	historyRetry = 2 * time.Second       // after a failure
	historyDelay = 10 * time.Millisecond // until a change that nobody waits for is written
	maxUnneeded  = 16 << 20              // bytes of old files; then a sync deletes them before it is due
)

func (w *historyWriter) init(n *Node) {
	w.node = n
	w.calls, w.wake = make(chan chan<- error, 1000), make(chan struct{}, 1)
	w.delay = time.NewTimer(historyDelay)
	w.delaying = true
	w.waits.isAlone.Store(n.Alone)
}

// run writes until ctx ends, and once more then.
func (w *historyWriter) run(ctx context.Context) error {
	syncTimer := time.NewTimer(w.node.History.Flush / 2)
	defer syncTimer.Stop()
	for {
		var synced chan error
		if w.syncing != nil {
			synced = w.syncing.result
		}
		select {
		case <-w.wake:
			w.writeUnlessFailing()
		case <-w.delay.C:
			w.node.relayMu.Lock()
			w.delaying = false
			w.node.relayMu.Unlock()
			w.writeUnlessFailing()
		case <-syncTimer.C:
			w.syncDue = true
		case done := <-w.calls:
			w.callers, w.syncDue = append(w.callers, done), true
		case err := <-synced:
			if w.endSync(err) != nil {
				syncTimer.Reset(historyRetry)
			}
		case <-ctx.Done():
			<-w.node.ended
			w.finish()
			return nil
		}
		if w.syncDue && w.syncing == nil {
			next := w.node.History.Flush / 2
			if w.beginSync() != nil {
				next = historyRetry
			}
			syncTimer.Reset(next)
		}
	}
}

// noteStep has the changes of a step written soon. relayMu is held.
func (w *historyWriter) noteStep() {
	if w.node == nil {
		return
	}
	if roster := w.node.roster; roster != nil { // there is none while the history is read
		w.waits.isOnlyHub.Store(!roster.hasOtherHub)
	}
	if w.delaying || w.node.relay.Unrecorded() == 0 {
		return
	}
	delay := historyDelay
	if w.waits.isAlone.Load() { // most changes are commits, which are written at once
		delay *= 10
	}
	w.delaying = true
	w.delay.Reset(delay)
}

// writeUnlessFailing leaves it to the next sync to try a failing disk again.
func (w *historyWriter) writeUnlessFailing() {
	if !w.waits.isFailing() && w.write() == nil && w.journal.UnneededSize() > maxUnneeded {
		w.syncDue = true
	}
}

// write hands all that is new to the operating system, and then rewrites some old topics.
func (w *historyWriter) write() error {
	began := w.waits.beginRound()
	err := w.writeNews()
	if err == nil {
		w.waits.endRound(began)
		err = w.rewriteOld()
	}
	if err != nil {
		w.fail(err)
	}
	return err
}

// beginSync writes, and starts a sync of all that is written.
func (w *historyWriter) beginSync() error {
	for len(w.calls) > 0 {
		w.callers = append(w.callers, <-w.calls)
	}
	s := &runningSync{callers: w.callers, result: make(chan error, 1)}
	w.callers, w.syncDue = nil, false
	w.writePresence()
	if err := w.writeMakingRoom(); err != nil {
		s.answer(err)
		return err
	}
	w.erase = append(w.erase, w.remains.take(w.journal, len(w.erase) > 0)...)
	s.began = time.Now()
	s.erased, s.isRetry = len(w.erase), w.waits.isFailing()
	err := w.waits.onDisk(func() (err error) {
		s.Sync, err = w.journal.BeginSync(w.erase)
		return err
	})
	if err != nil {
		w.fail(err)
		s.answer(err)
		return err
	}
	w.syncing = s
	go func() { s.result <- w.watch.onSync(s.Run) }()
	return nil
}

// endSync takes the result of the sync that was under way.
func (w *historyWriter) endSync(err error) error {
	s := w.syncing
	w.syncing = nil
	var lost []string
	_ = w.waits.onDisk(func() error {
		lost = w.journal.EndSync(s.Sync)
		return nil
	})
	w.rerecord(lost...)
	w.size.Store(w.journal.DiskSize())
	if err == nil && s.erased > 0 {
		w.erase = w.erase[s.erased:]
		w.remains.noteScan(time.Since(s.began))
	}
	failedMeanwhile := w.waits.isFailing() && !s.isRetry
	if err == nil && !failedMeanwhile {
		err = w.markComplete()
	}
	if err != nil {
		w.fail(err)
	}
	s.answer(err)
	return err
}

// markComplete notes that the history lacks nothing, and ends a failure.
func (w *historyWriter) markComplete() error {
	if w.waits.isFailing() { // no commit has waited for the disk during the sync
		if err := w.write(); err != nil {
			return err
		}
	}
	if err := w.waits.onDisk(w.journal.MarkComplete); err != nil {
		return err
	}
	if w.waits.failingSince.Swap(nil) != nil {
		w.node.Log.Info("the history is written again", "dir", w.node.History.Folder)
	}
	return nil
}

func (s *runningSync) answer(err error) {
	for _, done := range s.callers {
		done <- err
	}
}

// update writes and syncs on this goroutine. No sync is under way.
func (w *historyWriter) update() error {
	if err := w.beginSync(); err != nil {
		return err
	}
	return w.endSync(<-w.syncing.result)
}

// finish writes for the last time, after the protocol has stopped.
func (w *historyWriter) finish() {
	w.writeUnlessFailing() // commits must not wait for the sync
	w.waits.close()
	if w.syncing != nil {
		_ = w.endSync(<-w.syncing.result) // update repeats what has failed
	}
	w.remains.nextScan = time.Time{}
	if w.update() != nil {
		w.noteUnwritten()
	}
}

// updateNow writes and syncs all that is known now. Calls at the same time share one sync.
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

const historyFailed = "the history cannot be written: a restart would lose events"

// fail notes on the disk that events may be missing, and lets commits go on without it.
func (w *historyWriter) fail(err error) {
	if w.waits.failingSince.CompareAndSwap(nil, new(time.Now())) {
		w.node.Log.Error(historyFailed, "dir", w.node.History.Folder, "error", err)
	}
	if w.journal != nil {
		_ = w.waits.onDisk(w.journal.MarkIncomplete) // the next failure tries again, and noteUnwritten reports it
	}
	w.waits.giveUp()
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

func (w *historyWriter) close() {
	w.delay.Stop()
	if w.journal != nil {
		w.journal.Close()
	}
}

// HistoryStatus returns the size of the history's files, and for how long writing has failed or hung; 0 if it works.
func (n *Node) HistoryStatus() (bytes int64, failing time.Duration) {
	since := cmp.Or(n.historyWriter.waits.failingSince.Load(), n.historyWriter.watch.hungSince.Load())
	if since != nil {
		failing = time.Since(*since)
	}
	return n.historyWriter.size.Load(), failing
}
