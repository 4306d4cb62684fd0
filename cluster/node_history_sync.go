package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"freshet/cluster/agree"
	"freshet/ringbuf"
)

// syncPath, followed by POSITION/LOG, asks a relay to write a log up to there to its history. The
// answer is a syncResult.
const syncPath = "/sync/"

type syncResult struct {
	Error string `json:"error,omitempty"`
}

// Sync returns when a committed entry is on disk. id is the position that Commit returned, and the
// log must be held. A relay without a history, such as an edge, asks the log's owner and standby
// instead. If they keep none either, or run a release that cannot be asked, Sync returns nil.
func (n *Node) Sync(ctx context.Context, log, id string) error {
	if err := n.syncHere(ctx, log, id); err != nil || n.Alone || n.History.Folder != "" {
		return err
	}
	status, _, err := n.TopicAnywhere(ctx, log)
	if err != nil {
		return err
	}
	holders := slices.DeleteFunc(n.others(), func(m Member) bool {
		return m.Name != status.Owner && m.Name != status.Standby || m.MaxProtocol < agree.Protocol2
	})
	results := askPeers[syncResult](ctx, n, holders, func(string) string { return syncPath + id + "/" + log })
	if len(results) < len(holders) {
		return errors.New("the owner or the standby did not confirm the write")
	}
	for _, name := range slices.Sorted(maps.Keys(results)) {
		if text := results[name].Error; text != "" {
			return fmt.Errorf("relay %s: %s", name, text)
		}
	}
	return nil
}

// syncHere waits until an entry is visible at this relay, and then writes the history, if any.
func (n *Node) syncHere(ctx context.Context, log, id string) error {
	at, err := ringbuf.ParsePosition(id)
	if err != nil || n.History.Folder == "" {
		return err
	}
	for {
		visible, err := ask(ctx, n, func() bool { return n.relay.Shows(log, at) })
		if err != nil {
			return err
		}
		if visible {
			return n.historyWriter.updateNow(ctx)
		}
		if !pause(ctx, 5*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

func (n *Node) answerSync(ctx context.Context, question string) (result syncResult) {
	id, log, _ := strings.Cut(question, "/")
	if err := n.syncHere(ctx, log, id); err != nil {
		result.Error = err.Error()
	}
	return result
}
