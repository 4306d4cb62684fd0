package redis

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"freshet/origin"
	"freshet/origin/sse"
)

// An entryID orders the entries of a stream. The zero value is before all.
type entryID struct{ time, sequence uint64 }

func parseID(text string) (id entryID, ok bool) {
	_, err := fmt.Sscanf(text, "%d-%d", &id.time, &id.sequence)
	return id, err == nil && id.String() == text
}

func (id entryID) String() string { return fmt.Sprintf("%d-%d", id.time, id.sequence) }

func (id entryID) after(o entryID) bool {
	return cmp.Or(cmp.Compare(id.time, o.time), cmp.Compare(id.sequence, o.sequence)) > 0
}

// unknown stands for a count that the server does not report (before Redis 7) or that a gap has lost.
const unknown = -1

// A streamReader reads a stream from a place on. Ids are not consecutive, so they cannot show that
// entries were trimmed. A place therefore also counts the entries ever added up to its id.
type streamReader struct {
	// Static after construction.
	client   *redis.Client
	cancel   context.CancelFunc
	key      string
	maxBytes int

	last    entryID
	count   int64
	foreign bool // the place to resume from was not one of a stream
}

func openStream(ctx context.Context, cancel context.CancelFunc, client *redis.Client, key string, r origin.Request) (origin.Reader, error) {
	s := &streamReader{client: client, cancel: cancel, key: key, maxBytes: r.MaxMessage}
	info, err := parseInfo(client.Do(ctx, "XINFO", "STREAM", key))
	if err != nil {
		return nil, err
	}
	id, count, _ := strings.Cut(r.After, "#")
	if s.count, err = strconv.ParseInt(count, 10, 64); err != nil {
		s.count = unknown
	}
	var ok bool
	if s.last, ok = parseID(id); !ok {
		s.last, s.count, s.foreign = info.newest, info.added, r.After != ""
	}
	return s, nil
}

func (s *streamReader) Place() string { return fmt.Sprintf("%v#%d", s.last, s.count) }

func (s *streamReader) Close() { s.cancel() }

func (s *streamReader) Next(ctx context.Context) ([]sse.Event, error) {
	for {
		if events, err := s.read(ctx); err != nil || len(events) > 0 {
			return events, err
		}
		// This only waits. The entries are read together with the stream's counters.
		wait := &redis.XReadArgs{Streams: []string{s.key, s.last.String()}, Count: 1, Block: patience / 5}
		if err := s.client.XRead(ctx, wait).Err(); err != nil && !errors.Is(err, redis.Nil) {
			return nil, err
		}
	}
}

// read returns the next entries without waiting, after a gap if some are missing.
func (s *streamReader) read(ctx context.Context) (events []sse.Event, err error) {
	const batch = 256
	transaction := s.client.TxPipeline()
	infoReply := transaction.Do(ctx, "XINFO", "STREAM", s.key)
	rangeReply := transaction.XRangeN(ctx, s.key, entryID{s.last.time, s.last.sequence + 1}.String(), "+", batch)
	if _, err := transaction.Exec(ctx); err != nil && !isMissing(err) {
		return nil, err
	}
	info, err := parseInfo(infoReply)
	if err != nil {
		return nil, err
	}
	gap := []sse.Event{{Type: sse.TypeGap}}
	if s.last.after(info.newest) { // the stream was deleted, or the server has lost its newest entries
		s.last, s.count = info.newest, info.added
		return gap, nil
	}
	if s.foreign || s.hasLost(info) {
		events, s.count, s.foreign = gap, unknown, false
	}
	entries := rangeReply.Val()
	for _, entry := range entries {
		e := eventOf(entry)
		if len(e.Data) > s.maxBytes {
			e = origin.Oversize()
		}
		events = append(events, e)
	}
	if len(entries) < batch {
		s.last, s.count = info.newest, info.added
		return events, nil
	}
	s.last, _ = parseID(entries[batch-1].ID)
	if s.count != unknown {
		s.count += batch
	}
	return events, nil
}

// hasLost reports whether entries after the reader's place are gone.
func (s *streamReader) hasLost(info streamInfo) bool {
	switch {
	case info.newest == s.last:
		return false
	case info.deleted.after(s.last):
		return true
	case info.length > 0 && !info.oldest.after(s.last):
		return false // trimming has not come so far
	case info.added == unknown:
		return s.last != entryID{}
	}
	return info.added-info.length != s.count
}

// streamInfo is a reply to XINFO STREAM. It is zero if the stream does not exist.
type streamInfo struct {
	length, added           int64
	oldest, newest, deleted entryID // deleted is the highest id that XDEL has removed
}

func isMissing(err error) bool { return redis.HasErrorPrefix(err, "no such key") }

// parseInfo ignores fields that it does not know, which differ between servers.
func parseInfo(reply *redis.Cmd) (streamInfo, error) {
	fields, err := reply.Slice()
	if isMissing(err) {
		return streamInfo{}, nil
	}
	info := streamInfo{added: unknown}
	for i := 0; i+1 < len(fields); i += 2 {
		switch value := fields[i+1]; fields[i] {
		case "length":
			info.length, _ = value.(int64)
		case "entries-added":
			info.added, _ = value.(int64)
		case "last-generated-id":
			info.newest, _ = parseID(fmt.Sprint(value))
		case "max-deleted-entry-id":
			info.deleted, _ = parseID(fmt.Sprint(value))
		case "first-entry":
			if entry, _ := value.([]any); len(entry) > 0 {
				info.oldest, _ = parseID(fmt.Sprint(entry[0]))
			}
		}
	}
	return info, err
}

// eventOf returns the event of an entry. Without a field "data", all fields are the data, as a JSON
// object.
func eventOf(entry redis.XMessage) sse.Event {
	field := func(name string) string {
		value, _ := entry.Values[name].(string)
		return value
	}
	e := sse.Event{
		ID: entry.ID, Topic: field("topic"), Type: field("event"), Key: field("key"),
		Remove: field("remove") == "true", Data: []byte(field("data")),
	}
	if _, ok := entry.Values["data"]; !ok {
		e.Data, _ = json.Marshal(entry.Values) // strings always can be encoded
	}
	return e
}
