package cluster

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// gossipLog passes memberlist's log lines on to slog, one level lower: memberlist warns whenever it suspects a relay, but Node logs which
// relays are lost and back.
//
// Lines about relays with another key or label become one warning a minute for each host. Of all others, one line of each kind a minute
// keeps its level, since a stranger can record packets and send them again and again.
type gossipLog struct {
	log     *slog.Logger
	distant func(name string) bool // see Members.isDistant; nil: no relay is
	closing atomic.Bool            // this relay leaves: memberlist now logs errors of its own closed sockets

	mu     sync.Mutex // guards logged
	logged logLimit
}

// routineMessages begin the lines that memberlist logs whenever a relay dies or comes back at another address. Node logs those events
// itself.
var routineMessages = [...]string{
	"Push/Pull with", "Failed fallback TCP ping", "Refuting a dead message", "Refuting an alive message", "Conflicting address",
}

// foreignErrors are parts of memberlist's lines about relays whose packets it cannot read, each with message to log instead.
var foreignErrors = [...]struct{ part, message string }{
	{"no installed keys could decrypt", "a relay has another cluster.key"},
	{"encryption is configured but remote state is not encrypted", "a relay has another cluster.key"},
	{"remote state is encrypted and encryption is not configured", "a relay has another cluster.key"},
	{"Decrypt packet failed", "a relay has another cluster.key"},
	{"unacceptable label", "a relay has another cluster.label"},
}

func (g *gossipLog) Write(line []byte) (int, error) {
	text := string(bytes.TrimSpace(line))
	level := slog.LevelDebug
	for _, l := range [...]struct {
		tag string
		at  slog.Level
	}{{"[ERR] ", slog.LevelWarn}, {"[WARN] ", slog.LevelInfo}, {"[INFO] ", slog.LevelDebug}, {"[DEBUG] ", slog.LevelDebug}} {
		if rest, found := strings.CutPrefix(text, l.tag); found {
			text, level = rest, l.at
			break
		}
	}
	text = strings.TrimPrefix(text, "memberlist: ")
	for _, begin := range routineMessages {
		if strings.HasPrefix(text, begin) {
			level = slog.LevelDebug
		}
	}
	if g.closing.Load() || g.isDistantProbe(text) {
		level = slog.LevelDebug
	}
	if level > slog.LevelDebug {
		for _, f := range foreignErrors {
			if strings.Contains(text, f.part) {
				level = slog.LevelDebug
				g.warnForeign(f.message, messageHost(text))
				break
			}
		}
	}
	if level > slog.LevelDebug && !g.allow(messageKind(text)) {
		level = slog.LevelDebug
	}
	g.log.Log(context.Background(), level, "gossip", "message", text)
	return len(line), nil
}

// warnForeign warns that a relay at host has another key or label.
func (g *gossipLog) warnForeign(message, host string) {
	if g.allow(message + " " + host) {
		g.log.Warn(message, "host", host)
	}
}

func (g *gossipLog) allow(message string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.logged.allow(time.Now(), message)
}

// messageKind returns message memberlist's lines of one kind have in common: their first three words.
func messageKind(line string) string {
	words := strings.Fields(line)
	return strings.Join(words[:min(len(words), 3)], " ")
}

// messageHost returns the host that a line of memberlist is about. Its address is at the end of the line.
func messageHost(line string) string {
	_, from, _ := strings.Cut(line, "from=")
	if host, _, err := net.SplitHostPort(from); err == nil {
		return host
	}
	return from
}

// logLimit allows each message once in logInterval.
type logLimit map[string]time.Time

const (
	logInterval = time.Minute
	maxLogKeys  = 256 // messages that are remembered; then others are not logged
)

func (s *logLimit) allow(now time.Time, message string) bool {
	if last, logged := (*s)[message]; logged && now.Sub(last) < logInterval {
		return false
	}
	if *s == nil {
		*s = logLimit{}
	}
	if len(*s) >= maxLogKeys {
		for k, last := range *s {
			if now.Sub(last) >= logInterval {
				delete(*s, k)
			}
		}
		if len(*s) >= maxLogKeys {
			return false
		}
	}
	(*s)[message] = now
	return true
}
