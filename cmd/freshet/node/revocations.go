package node

import (
	"bytes"
	"context"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"freshet/cluster/agree"
	"freshet/cmd/freshet/config"
	"freshet/relay"
	"freshet/relay/access"
	"freshet/ringbuf"
)

const (
	// revocationLog is the log through which relays share revocations. It is the only one of its kind.
	accessLogs    = "access"
	revocationLog = accessLogs + ":revoked"
)

// keepRevocation is how long a revocation is remembered, unless the request says how long the tokens are valid.
const keepRevocation = 30 * 24 * time.Hour

// revocations shares the revoked tokens among the relays of a cluster.
//
//	freshet revoke ─▶ relay.Revoke ─▶ log ─▶ every relay: Learn ─▶ does the log lack one of this relay's? ─▶ log
//
// Each record has all revocations that its writer knows. So a relay that joins needs only the newest record. After a
// partition, all relays soon have the revocations of both sides.
type revocations struct {
	// Static after construction.
	relay   *relay.Relay
	member  *membership
	refresh time.Duration // how often a record is repeated, so that the log does not drop it for its age
	log     *slog.Logger
	news    chan struct{} // of capacity 1; says that there are unread records
	begun   chan struct{} // closed by begin

	begin func() // shares revocations from now on, because the relay takes tokens

	// Guarded by mu.
	mu     sync.Mutex
	unread [][]byte // records
	shown  uint64   // the sequence of the last record
}

func newRevocations(r *relay.Relay, m *membership, age time.Duration, log *slog.Logger) *revocations {
	v := &revocations{relay: r, member: m, refresh: max(age/3, time.Second), log: log, news: make(chan struct{}, 1), begun: make(chan struct{})}
	v.begin = sync.OnceFunc(func() {
		m.Hold(revocationLog) // for good, and before the history is read, which drops old logs that nobody needs
		close(v.begun)
	})
	m.LogHandlers[accessLogs] = func(_ string, entries []agree.Entry) { v.show(entries) }
	return v
}

// show reads new entries of the log.
func (v *revocations) show(entries []agree.Entry) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, e := range entries {
		v.unread = append(v.unread, bytes.Clone(e.Body)) // while the history is read, its memory is used again
		v.shown = e.Seq
	}
	if len(entries) == 0 { // after a partition, the other side's log has survived, and is empty
		v.unread = append(v.unread, nil)
	}
	select {
	case v.news <- struct{}{}:
	default:
	}
}

// run exchanges revocations with the other relays from begin until ctx ends.
func (v *revocations) run(ctx context.Context) {
	select {
	case <-v.begun:
		if v.catchUp(ctx) {
			v.show(nil) // so that the log gets what it lacks
		}
	default: // the relay starts without tokens
		close(v.member.hasRevocations)
	}
	select {
	case <-v.begun:
	case <-ctx.Done():
		return
	}
	again := time.NewTimer(v.refresh)
	defer again.Stop()
	for {
		select {
		case <-v.news:
			lacking := v.learn()
			again.Reset(v.refresh)
			if lacking {
				again.Reset(rand.N(time.Second)) // so that one relay writes, not all
			}
		case <-again.C:
			again.Reset(v.refresh)
			if len(v.relay.Revocations()) == 0 {
				break
			}
			if _, err := v.record(ctx); err != nil && ctx.Err() == nil {
				v.log.Warn("other relays do not know the revoked tokens yet", "error", err)
				again.Reset(time.Second)
			}
		case <-ctx.Done():
			return
		}
	}
}

// learn reads the unread records. It returns true if the newest lacks a revocation that this relay has.
func (v *revocations) learn() (lacking bool) {
	v.mu.Lock()
	unread := v.unread
	v.unread = nil
	v.mu.Unlock()
	for _, record := range unread {
		lacking = v.relay.Learn(record)
	}
	return lacking
}

// record writes all revocations that this relay knows to the log, and returns their position.
func (v *revocations) record(ctx context.Context) (id string, err error) {
	id, _, _, err = v.member.Commit(ctx, revocationLog, "", 0, []ringbuf.Entry{{Body: v.relay.Revocations()}})
	return id, err
}

// ServeHTTP answers POST /revoke?subject=USER or ?token=ID. Both can occur several times. for= says how long the tokens
// are valid.
func (v *revocations) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case <-v.begun:
	default:
		writeProblem(w, http.StatusNotFound, "this relay accepts no tokens: none of publish.tokens, access.secret and access.keys is set")
		return
	}
	query := r.URL.Query()
	var all []access.Revocation
	for _, subject := range query["subject"] {
		all = append(all, access.Revocation{Subject: subject})
	}
	for _, token := range query["token"] {
		all = append(all, access.Revocation{Token: token})
	}
	valid := keepRevocation
	var err error
	if text := query.Get("for"); text != "" {
		valid, err = config.ParseDuration(text)
	}
	switch {
	case len(all) == 0 || slices.Contains(all, access.Revocation{}):
		writeProblem(w, http.StatusBadRequest, "needs subject=USER, or token=ID")
		return
	case err != nil:
		writeProblem(w, http.StatusBadRequest, "for: "+err.Error())
		return
	}
	for _, revoked := range all {
		revoked.Until = time.Now().Add(valid)
		if err := v.relay.Revoke(revoked); err != nil {
			writeProblem(w, http.StatusServiceUnavailable, err.Error())
			return
		}
	}
	nextSecond := time.Now().Truncate(time.Second).Add(time.Second)
	v.log.Info("tokens revoked", "subjects", query["subject"], "tokens", len(query["token"]), "for", valid)
	ctx, cancel := context.WithTimeout(r.Context(), adminTimeout)
	defer cancel()
	id, err := v.record(ctx)
	if err != nil {
		v.show(nil) // run tries again
		writeProblem(w, http.StatusServiceUnavailable, "the tokens are revoked at this relay; the others could not be told yet, and will be once they can be reached, "+
			"unless this relay restarts first: repeat this when a relay is ready")
		return
	}
	if err := v.member.Sync(ctx, revocationLog, id); err != nil {
		writeProblem(w, http.StatusServiceUnavailable, "the tokens are revoked, but that is not on disk yet and a restart may undo it; try again: "+err.Error())
		return
	}
	if query.Has("subject") {
		// The claim iat has whole seconds, so a token that is signed in this one counts as revoked.
		time.Sleep(min(time.Until(nextSecond), time.Second))
	}
	w.WriteHeader(http.StatusNoContent)
}
