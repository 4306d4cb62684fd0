package relay

import (
	"context"

	"freshet/relay/topic"
	"freshet/ringbuf"
)

// Logs makes the logs of topics, and reports committed events to the relay's Topics. In a cluster, all relays agree on
// the logs.
//
// Pass a *cluster.Node, with Alone set for a single relay. Set its Rings to [Relay.Topics], and run it beside the relay.
// Give it limits through Topics.Rules or Node.Limits: without them it keeps no state. The package's example does all that.
type Logs interface {
	topic.Logs
	// Commit commits events, in order and with no others between them. It returns when they are committed, or cannot
	// be. Their bytes are valid until then.
	//
	// Commit skips events that were committed before under the same topic and key, so that a publisher can repeat a
	// request. number is the number of the first event, counted from 1 under the key. Events up to the highest
	// committed number are skipped.
	//
	// Number 0 means that the publication has only this event. It is skipped if the same event was committed under the
	// key, or if the topic has the same event with the same id. It is refused with status 409 if another event was. An
	// empty key remembers nothing.
	//
	// Commit returns the id of the last event; the highest number that is now committed under the key (without a key:
	// number - 1 + len(events), and 1 for number 0); and how many events were new. If the error has a Status, that
	// decides the answer. A method Limit() string of the error names the exceeded setting, and Field() string the wrong
	// part of the event. Any other error is a 503, and the publisher can retry.
	Commit(ctx context.Context, topic, key string, number uint64, events []ringbuf.Entry) (id string, count uint64, fresh int, err error)
	// CommitsAlone reports whether Commit never waits for another relay.
	CommitsAlone() bool
	// End ends the topic on all relays.
	End(ctx context.Context, topic string) error
	// Erase ends the topic and deletes its events at once.
	Erase(ctx context.Context, topic string) error
	// KeysRemembered returns how many publish keys are remembered.
	KeysRemembered() int
}

// optionalLogs has what a Logs can do beyond that interface. A field is nil if it cannot.
type optionalLogs struct {
	batches   batchLogs
	snapshots snapshotLogs
	upgrades  upgradingLogs
	readOnly  readOnlyLogs
	watched   watchedLogs
	retainer  topic.Retainer
}

func optionalsOf(logs Logs) (o optionalLogs) {
	o.batches, _ = logs.(batchLogs)
	o.snapshots, _ = logs.(snapshotLogs)
	o.upgrades, _ = logs.(upgradingLogs)
	o.readOnly, _ = logs.(readOnlyLogs)
	o.watched, _ = logs.(watchedLogs)
	o.retainer, _ = logs.(topic.Retainer)
	return o
}

type batchLogs interface {
	// CommitBatch commits to many topics at once, and sets the outcome of each submission. Those of
	// one log are adjacent and in order. It may keep the bodies.
	CommitBatch(ctx context.Context, batch []ringbuf.Submission)
}

type snapshotLogs interface {
	// CommitSnapshot makes keyed events the topic's whole state. It returns how many events that took,
	// and the id of the last. Key and errors are those of Commit. It may keep the bodies.
	CommitSnapshot(ctx context.Context, topic, key string, events []ringbuf.Entry) (id string, count int, err error)
}

type upgradingLogs interface {
	// RequireUpgraded returns an error about the feature while a relay of release 0.1.0 is left.
	RequireUpgraded(feature string) error
}

type readOnlyLogs interface {
	// ReadOnly reports whether nobody may publish.
	ReadOnly() bool
}

type watchedLogs interface {
	// CheckAlive returns an error if the logs are stuck, so that the relay needs a restart. It must not block.
	CheckAlive() error
}

func (o *optionalLogs) checkAlive() error {
	if o.watched == nil {
		return nil
	}
	return o.watched.CheckAlive()
}
