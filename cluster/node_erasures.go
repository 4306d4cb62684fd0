package cluster

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"
)

// The protocol erases a topic only at the relays that hold it. One that has dropped its copy still has
// the records on its disk. So each relay that sees an erasure announces it to all others, which
// overwrite those records (node_history_erase.go). An announcement never affects a log that its
// receiver holds, so it may come late, or many times.

// erasedQuestion announces the names of erased logs. The answer says whether the relay has a history.
const erasedQuestion Question[[]string, bool] = "erased"

const (
	announceInterval = time.Second
	announceRetry    = 10 * time.Second // an older release refuses every announcement
	announceBytes    = 32 << 10         // of names in one announcement
	maxErasures      = 100_000          // that wait to be announced, or to be looked up in the history
)

// erasures are those that this relay has seen within Node.Forget. They are numbered from 0.
type erasures struct {
	mu     sync.Mutex // guards what follows
	recent []erasure  // oldest first
	first  int        // the number of recent[0]
	peers  map[string]*erasureCursor
}

type erasure struct {
	log  string
	seen time.Time
}

// An erasureCursor is how far a peer has been told. It is owned by announceErasures.
type erasureCursor struct {
	next    int
	retryAt time.Time
}

// An announcement is one batch for one peer.
type announcement struct {
	logs   []string
	end    int // the number after its last erasure
	cursor *erasureCursor
}

func (e *erasures) add(log string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.recent) == maxErasures {
		e.dropOldest()
	}
	e.recent = append(e.recent, erasure{log, time.Now()})
}

func (e *erasures) dropOldest() {
	e.recent[0] = erasure{}
	e.recent = e.recent[1:]
	e.first++
}

// rewind has a peer told of all erasures again, because it may have crashed before it acted on them.
func (e *erasures) rewind(peer string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.peers, peer)
}

// due drops the erasures that are older than keep, and returns the next announcements, by peer.
func (e *erasures) due(peers []string, keep time.Duration) map[string]announcement {
	e.mu.Lock()
	defer e.mu.Unlock()
	for len(e.recent) > 0 && time.Since(e.recent[0].seen) > keep {
		e.dropOldest()
	}
	due, inView := map[string]announcement{}, map[string]*erasureCursor{}
	for _, peer := range peers {
		cursor := cmp.Or(e.peers[peer], new(erasureCursor))
		inView[peer] = cursor
		if time.Now().Before(cursor.retryAt) {
			continue
		}
		a := e.after(cursor)
		if len(a.logs) > 0 {
			due[peer] = a
		}
	}
	e.peers = inView
	return due
}

func (e *erasures) after(cursor *erasureCursor) announcement {
	a := announcement{end: max(cursor.next, e.first), cursor: cursor}
	for size := 0; size < announceBytes && a.end-e.first < len(e.recent); a.end++ {
		log := e.recent[a.end-e.first].log
		a.logs = append(a.logs, log)
		size += len(log)
	}
	return a
}

// announceErasures tells the relays in view of erasures until ctx ends.
func (n *Node) announceErasures(ctx context.Context) error {
	keep := max(cmp.Or(n.Forget, 24*time.Hour), time.Minute)
	for pause(ctx, announceInterval) {
		due := n.erasures.due(n.PeerNames(), keep)
		answers := erasedQuestion.AskEach(ctx, n, func(peer string) ([]string, bool) {
			a, isDue := due[peer]
			return a.logs, isDue
		})
		for peer, a := range due {
			hasHistory, answered := answers[peer]
			switch {
			case !answered:
				a.cursor.retryAt = time.Now().Add(announceRetry)
			case hasHistory:
				a.cursor.next = a.end
			default:
				a.cursor.next = math.MaxInt
			}
		}
	}
	return nil
}

func (n *Node) answerErased(_ context.Context, logs []string) (hasHistory bool, err error) {
	if n.History.Folder == "" {
		return false, nil
	}
	return true, n.historyWriter.remains.announce(logs)
}
