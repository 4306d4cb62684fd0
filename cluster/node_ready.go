package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"freshet/cluster/agree"
)

// Joined is closed when this relay is ready: then another relay can be stopped without loss. It stays ready even if others die.
func (n *Node) Joined() <-chan struct{} { return n.joined }

// Ready returns nil if this relay is ready, or else what it waits for.
func (n *Node) Ready() error {
	select {
	case <-n.joined:
		return nil
	default:
	}
	if err := n.notReady.Load(); err != nil {
		return *err
	}
	return errNotLinked
}

var errNotLinked = errors.New("joining the cluster: no links to the other relays yet")

const (
	meetInterval  = 300 * time.Millisecond
	meetTimeout   = 3 * time.Second // then it goes on without relays that it cannot link to
	readyInterval = 100 * time.Millisecond
	readyLogAfter = 10 * time.Second // first log line about what it waits for; then one every logInterval
)

// becomeReady takes a relay that starts through its states. Starting: it finds enough others, and links to them. Joining: it may get
// topics. Ready: all topics of the cluster have an owner and a standby. It returns an error if another relay has the same name.
func (n *Node) becomeReady(ctx context.Context) error {
	logAt := time.Now().Add(readyLogAfter)
	report := func(reason error) {
		n.notReady.Store(&reason)
		if now := time.Now(); !now.Before(logAt) {
			logAt = now.Add(logInterval)
			n.Log.Warn("not ready yet", "reason", reason)
		}
	}
	if err := n.meetOthers(ctx, report); err != nil || ctx.Err() != nil {
		return err
	}
	n.announce(agree.Joining)
	for n.members.ownState() == agree.Joining { // otherwise it already leaves
		err := n.whyNotReady(ctx)
		if err == nil {
			n.announce(agree.Ready)
			close(n.joined)
			return nil
		}
		report(err)
		if !pause(ctx, readyInterval) {
			return nil
		}
	}
	return nil
}

// meetOthers returns when this relay may join, or leaves. Below Expect it must not join, since it would take over its stored
// topics under new epochs, and those logs would win however old they are. That does not apply beside a relay that has joined
// and may own topics, which has the current logs and may need a standby. If that one is not ready yet, it may have just met
// Expect, so this relay first links to all others, which may have newer logs.
func (n *Node) meetOthers(ctx context.Context, report func(reason error)) error {
	began, found := time.Now(), false
	for pause(ctx, meetInterval) && n.members.starting() {
		if address, taken := n.members.confirmNameConflict(); taken {
			return fmt.Errorf("cluster.name: a relay at %s is called %q, too: each needs a name of its own", address, n.Name)
		}
		others := len(n.members.Alive()) > 1
		if others && !found { // far from the others, finding them and linking to them each take seconds
			began, found = time.Now(), true
		}
		met := others || len(n.Join) == 0
		isLinked := met && n.links.allLinked()
		if !isLinked && time.Since(began) <= meetTimeout {
			continue
		}
		_, err := n.countReached(ctx)
		isBesideJoining := isLinked && n.isLinkedToOwner(agree.Joining)
		if err == nil || n.isLinkedToOwner(agree.Ready) || isBesideJoining {
			break
		}
		report(cmp.Or(n.links.checkCompatible(), err))
	}
	return nil
}

func (n *Node) isLinkedToOwner(state agree.State) bool {
	return slices.ContainsFunc(n.members.Alive(), func(m Member) bool {
		return m.State == state && canOwn(m.Member) && n.links.linked(m.Name)
	})
}

// countReached returns how many relays can be reached, in any state, and an error if that is below Expect.
func (n *Node) countReached(ctx context.Context) (int, error) {
	reached, err := ask(ctx, n, n.relay.Reached)
	if err == nil && reached < n.Expect {
		err = fmt.Errorf("joining the cluster: %d of %d relays can be reached (cluster.expect)", reached, n.Expect)
	}
	return reached, err
}

// whyNotReady returns what the cluster lacks before this relay is ready, or nil.
func (n *Node) whyNotReady(ctx context.Context) error {
	if err := n.links.checkCompatible(); err != nil {
		return err
	}
	reached, err := n.countReached(ctx)
	if err != nil {
		return err
	}
	n.expectMet.Store(true)
	if reached == 1 && len(n.members.Alive()) > 1 {
		return errNotLinked
	}
	unsafe, err := ask(ctx, n, func() map[string]int { return n.relay.Unsafe() })
	if err != nil || len(unsafe) == 0 {
		return err
	}
	return unsafeTopicsError(unsafe)
}

// unsafeTopicsError describes a result of agree.Relay.Unsafe that is not empty. Several relays may count
// the same topic, so only the largest count is certain.
func unsafeTopicsError(unsafe map[string]int) error {
	topics := slices.Max(slices.Collect(maps.Values(unsafe)))
	where := strings.Join(slices.Sorted(maps.Keys(unsafe)), ", ")
	if topics == 0 {
		return fmt.Errorf("joining the cluster: %s did not report its topics yet", where)
	}
	count := fmt.Sprint(topics)
	if len(unsafe) > 1 {
		count = "at least " + count
	}
	return fmt.Errorf("joining the cluster: %s topics have no owner or no standby yet, at %s", count, where)
}

// checkExpect refuses changes to a topic while a starting relay has not reached Expect relays. Its
// disk may be stale, and it would fork the log.
func (n *Node) checkExpect() error {
	if n.Expect <= 1 || n.Alone || n.expectMet.Load() {
		return nil
	}
	reason := fmt.Sprintf("this relay is starting, and has not reached %d relays yet (cluster.expect)", n.Expect)
	return &Refusal{Status: http.StatusServiceUnavailable, Reason: reason}
}

// checkPublish returns why a log cannot take events now. Revocations need only an owner.
func (n *Node) checkPublish(log string) error {
	if err := n.checkExpect(); err != nil && IsTopic(log) {
		return err
	}
	return n.CheckOwners()
}

// CheckPublishing returns why no topic can take events now, or nil.
func (n *Node) CheckPublishing() error { return cmp.Or(n.checkExpect(), n.CheckOwners()) }

// announce tells the others the state of this relay by gossip.
func (n *Node) announce(s agree.State) {
	if err := n.members.SetState(s); err != nil {
		n.Log.Info("the new state has reached no other relay yet", "state", s, "error", err) // gossip repeats it
	}
}

// pause waits. It returns false if ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
