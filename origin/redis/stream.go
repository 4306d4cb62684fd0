package redis

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"freshet/origin"
	"freshet/origin/sse"
)

// How much one request asks for, judging by the entries before.
const (
	firstBatch   = 32
	batchEntries = 256
	batchBytes   = 4 << 20
)

// checkpointEvery bounds the entries that are read again if a batch is committed only in part.
const checkpointEvery = 16

// An audit reads the stream's counters. They come only with its first and last entry in full, so
// audits have a budget: twice the bytes of the new entries, and these.
const (
	auditBytes          = 2 << 10
	auditBytesPerSecond = 50 << 10
	maxAuditInterval    = 10 * time.Second
)

// A streamReader reads a stream from a place on. Every read checks that the entry at the place is
// unchanged, which rules out trimming and another history. An audit shows all other losses: up to the
// newest id, as many entries must be read as were added.
type streamReader struct {
	// Static after construction.
	server   *server
	cancel   context.CancelFunc
	key      string
	maxBytes int

	at      place
	foreign bool        // the place to resume from was not one of a stream
	behind  bool        // there may be more to read without waiting
	batch   int64       // entries to ask for
	lagging time.Time   // since when a replica lacks the place; zero = it does not
	events  []sse.Event // for Next to return

	audit struct {
		streamInfo
		time time.Time
		read int // bytes since then
	}
}

func openStream(ctx context.Context, cancel context.CancelFunc, server *server, key string, r origin.Request) (origin.Reader, error) {
	s := &streamReader{server: server, cancel: cancel, key: key, maxBytes: r.MaxMessage, behind: true, batch: firstBatch}
	info, err := parseInfo(server.Do(ctx, "XINFO", "STREAM", key))
	if err != nil {
		return nil, err
	}
	var ok bool
	if s.at, ok = parsePlace(r.After); !ok {
		s.at, s.foreign = info.end(), r.After != ""
	}
	return s, nil
}

func (s *streamReader) Place() string { return s.at.String() }

// Behind reports whether the stream had more entries than Next has returned.
func (s *streamReader) Behind() bool { return s.behind }

// MayReadAhead is an optional method of origin.Reader.
func (*streamReader) MayReadAhead() bool { return true }

func (s *streamReader) Close() { s.cancel() }

func (s *streamReader) Next(ctx context.Context) ([]sse.Event, error) {
	for s.events = nil; len(s.events) == 0; {
		if err := s.server.checkLink(ctx, s.server.checkInterval()); err != nil {
			return nil, err
		}
		if !s.behind {
			woken, err := s.wait(ctx)
			if err != nil {
				return nil, err
			}
			if !woken && !s.auditDue() {
				continue
			}
		}
		// In a backlog, first read up to the id for which the count is known.
		if err := s.read(ctx, s.auditDue() && !s.audit.newest.after(s.at.id)); err != nil {
			return nil, err
		}
	}
	return s.events, nil
}

// wait reports whether an entry has come before the stream is due for a check.
func (s *streamReader) wait(ctx context.Context) (woken bool, err error) {
	after := s.at.id
	if s.at.count == vanished {
		after = entryID{}
	}
	block := s.server.idleCheck
	if !s.lagging.IsZero() { // see awaitsReplication
		block = defaultIdleCheck
	}
	s.server.reads.quiet.Store(int64(block - defaultIdleCheck))
	defer s.server.reads.quiet.Store(0)
	args := &redis.XReadArgs{Streams: []string{s.key, after.String()}, Count: 1, Block: block}
	streams, err := s.server.XRead(ctx, args).Result()
	if errors.Is(err, redis.Nil) {
		return false, nil
	}
	if len(streams) > 0 && len(streams[0].Messages) > 0 {
		s.audit.read += newEntry(streams[0].Messages[0]).bytes
	}
	return true, err
}

func (s *streamReader) auditDue() bool {
	elapsed := time.Since(s.audit.time)
	budget := auditBytes + 2*s.audit.read + int(elapsed.Seconds()*auditBytesPerSecond)
	return elapsed > maxAuditInterval || s.audit.first.bytes+s.audit.last.bytes <= budget
}

// read takes the next entries without waiting. Its commands need no transaction: in this order, a
// removal between two of them shows in the count.
func (s *streamReader) read(ctx context.Context, audit bool) (err error) {
	pipeline := s.server.Pipeline()
	anchorReply := pipeline.XRangeN(ctx, s.key, s.at.id.String(), s.at.id.String(), 1)
	var infoReply *redis.Cmd
	if audit {
		infoReply = pipeline.Do(ctx, "XINFO", "STREAM", s.key)
	}
	rangeReply := pipeline.XRangeN(ctx, s.key, s.at.id.next().String(), "+", s.batch)
	if _, err := pipeline.Exec(ctx); err != nil && !redis.HasErrorPrefix(err, "no such key") {
		return err
	}
	if err := rangeReply.Err(); err != nil {
		return err
	}
	var anchor uint32
	for _, m := range anchorReply.Val() {
		anchor = checksum(m)
	}
	if !audit {
		if anchor == 0 || anchor != s.at.sum || s.at.count == vanished {
			return s.read(ctx, true)
		}
		s.take(rangeReply.Val(), false)
		return nil
	}

	if s.audit.streamInfo, err = parseInfo(infoReply); err != nil {
		return err
	}
	s.audit.time, s.audit.read, s.behind = time.Now(), 0, false
	if wait, err := s.awaitsReplication(ctx); wait || err != nil {
		return err
	}
	from := s.at.id
	var lost bool
	if s.at, lost = s.at.locate(s.audit.streamInfo, anchor); lost || s.foreign {
		s.gap()
	}
	if s.at.id == from && s.audit.exists {
		s.take(rangeReply.Val(), true)
	}
	return nil
}

// awaitsReplication gives a replica time to get the entries that another server has delivered.
func (s *streamReader) awaitsReplication(ctx context.Context) (bool, error) {
	if !s.at.id.after(s.audit.newest) || s.at.count == vanished {
		s.lagging = time.Time{}
		return false, nil
	}
	if s.lagging.IsZero() {
		s.lagging = time.Now()
	}
	err := s.server.checkLink(ctx, 0)
	return s.server.replica && time.Since(s.lagging) < patience, err
}

// take turns a batch into events, with a gap wherever entries are missing. audited says that the
// audit was made together with the batch.
func (s *streamReader) take(batch []redis.XMessage, audited bool) {
	entries, bytes := make([]entry, len(batch)), 0
	for i := range batch {
		entries[i] = newEntry(batch[i])
		bytes += entries[i].bytes
	}
	if s.behind = len(batch) == int(s.batch); bytes > 0 {
		s.batch = int64(min(max(batchBytes*len(batch)/bytes, 1), batchEntries))
	}
	if len(batch) > 1 { // wait has counted a single one
		s.audit.read += bytes
	}

	// Stop at the audit's newest id, where the count can be compared.
	info := s.audit.streamInfo
	var complete, deleted, unplaced bool
	if audited || info.newest.after(s.at.id) {
		beyond := slices.IndexFunc(entries, func(e entry) bool { return e.id.after(info.newest) })
		if complete = !s.behind || beyond >= 0 || entries[len(entries)-1].id == info.newest; beyond >= 0 {
			entries, s.behind = entries[:beyond], true
		}
		deleted = info.deleted.after(s.at.id)
	}
	if complete && info.added != unknown {
		count := info.added - int64(len(entries))
		if deleted {
			count--
		}
		unplaced, s.at.count = s.at.count != unknown && s.at.count != count, count
	}

	// Redis tells only the place of the last XDEL. For other losses, one gap comes as early as they
	// may lie, and one as late.
	if unplaced && audited {
		s.gap()
	}
	unplaced = unplaced && !deleted
	s.events = slices.Grow(s.events, len(entries)+len(entries)/checkpointEvery+1)
	for i, e := range entries {
		if deleted && e.id.after(info.deleted) {
			s.at.advance(info.deleted)
			s.gap()
			deleted = false
		}
		if unplaced && e.id == info.newest {
			s.gap()
		}
		s.at.advance(e.id)
		s.events = append(s.events, e.event(s.maxBytes))
		if (i+1)%checkpointEvery == 0 || i == len(entries)-1 {
			s.at.sum = checksum(e.XMessage)
			s.events = append(s.events, origin.Checkpoint(s.Place()))
		}
	}
	if complete && (s.at.id != info.newest || unplaced && len(entries) == 0) {
		if s.at = info.end(); deleted || unplaced {
			s.gap()
		}
	}
}

// gap reports a loss before the place, unless the last event already does.
func (s *streamReader) gap() {
	if n := len(s.events); n < 2 || s.events[n-2].Type != sse.TypeGap {
		s.events = append(s.events, sse.Event{Type: sse.TypeGap}, sse.Event{})
	}
	s.events[len(s.events)-1], s.foreign = origin.Checkpoint(s.Place()), false
}
