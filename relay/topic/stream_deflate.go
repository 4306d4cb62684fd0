package topic

import (
	"freshet/relay/internal/replication"
	"freshet/relay/push"
)

// A deflatedReplica is the stream of a mirror that accepts compression.
type deflatedReplica struct {
	push.Wrapper
	topic    *topic
	reader   *reader // of the wrapped stream
	deflater replication.Deflater
	rest     []byte // of the last group
	hasEnded bool   // the stream ends after rest
}

func (d *deflatedReplica) Next(most int) (p []byte, end bool) {
	if len(d.rest) == 0 && !d.hasEnded {
		var text []byte
		text, d.hasEnded = d.Body.Next(min(max(1, most-replication.GroupOverhead), replication.MaxGroup))
		switch {
		case len(text) == 0:
		case d.topic.isUncompressed():
			d.rest = replication.AppendStored(nil, text)
		default:
			d.rest = d.deflater.Append(nil, text)
		}
	}
	n := min(most, len(d.rest))
	p, d.rest = d.rest[:n], d.rest[n:]
	if len(d.rest) == 0 {
		d.rest = nil
	}
	return p, d.hasEnded && d.rest == nil
}

func (d *deflatedReplica) Heartbeat(most int) []byte {
	if len(d.rest) > 0 || most <= replication.GroupOverhead {
		return nil
	}
	text := d.Body.Heartbeat(most - replication.GroupOverhead)
	if len(text) == 0 {
		return nil
	}
	return replication.AppendStored(nil, text)
}
