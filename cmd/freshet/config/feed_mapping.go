package config

import (
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"freshet/cmd/freshet/internal/words"
)

// A Step is one entry of a feed's send: Text, Text and Every, Wait, or Pause.
type Step struct {
	Text  string        `key:"text"`
	Every time.Duration `key:"every"`
	Wait  string        `key:"wait"`
	Pause time.Duration `key:"pause"`
}

// NoResume is the value of Feed.Resume for an origin that never replays.
const NoResume = "none"

const maxFeedTopics = 16

// AllTopics returns Topic and MoreTopics.
func (f *Feed) AllTopics() []string {
	if f.Topic == "" {
		return nil
	}
	return append([]string{f.Topic}, f.MoreTopics...)
}

// MapsTopics reports whether the mapping chooses the topics of the events.
func (f *Feed) MapsTopics() bool { return len(f.MoreTopics) > 0 || strings.ContainsAny(f.Topic, "{}") }

// HasMapping reports whether a mapping or a transform makes events of the feed's messages.
func (f *Feed) HasMapping() bool {
	return f.Each != "" || f.EventKey != "" || f.Event != "" || f.MapsTopics() || f.Transform != ""
}

// topicList reads a feed's topic if it is a list. It returns the feed's node with only the first one.
func (d *document) topicList(path string, node *yaml.Node, feed *Feed) *yaml.Node {
	for i := 1; i < len(node.Content) && node.Kind == yaml.MappingNode; i += 2 {
		value := node.Content[i]
		if node.Content[i-1].Value != "topic" || value.Kind != yaml.SequenceNode || len(value.Content) == 0 {
			continue
		}
		for _, item := range value.Content[1:] {
			feed.MoreTopics = append(feed.MoreTopics, d.text(path+".topic", item))
		}
		first := *node
		first.Content = slices.Clone(node.Content)
		first.Content[i] = value.Content[0]
		return &first
	}
	return node
}

// step reads an entry of send. Its errors quote nothing, since the text may have a secret.
func (d *document) step(path string, node *yaml.Node) (step Step) {
	if node.Kind != yaml.MappingNode {
		return Step{Text: d.text(path, node)}
	}
	for i := 0; i < len(node.Content); i += 2 {
		if !slices.Contains([]string{"text", "every", "wait", "pause"}, node.Content[i].Value) {
			return Step{} // checkSend complains
		}
	}
	d.section(path, node, reflect.ValueOf(&step).Elem())
	return step
}

func (l *loader) checkSend(path string, steps []Step) {
	for i, step := range steps {
		at := fmt.Sprintf("%s[%d]", path, i)
		switch {
		case step.Pause != 0 && step == Step{Pause: step.Pause}:
			within(l, at+".pause", step.Pause, time.Millisecond, time.Hour)
		case (step.Text == "") == (step.Wait == ""), step.Wait != "" && step.Every != 0, step.Pause != 0:
			l.complain(at, "must be a text, {wait: TEXT}, {pause: 250ms} or {every: 10s, text: TEXT}; put JSON in single quotes")
		case step.Every != 0:
			within(l, at+".every", step.Every, 10*time.Millisecond, 24*time.Hour)
		}
	}
}

// checkProvider checks the settings that adapt a feed to a provider. The syntax of paths is checked
// when the feed is opened.
func (l *loader) checkProvider(path string, f *Feed) {
	l.checkSend(path+".send", f.Send)
	l.checkTransform(path, f)
	l.checkLogin(path, f)
	l.checkSnapshotURL(path, f)
	within(l, path+".max_message", f.MaxMessage, 64, 64<<20)
	if n := len(f.AllTopics()); n > maxFeedTopics {
		l.complain(path+".topic", fmt.Sprintf("lists %d topics, the limit is %d", n, maxFeedTopics))
	}
	if f.Format != "" && !slices.Contains(words.Choices["feeds.format"], f.Format) {
		l.complain(path+".format", fmt.Sprintf("%q is neither sse nor json", f.Format))
	}
	if f.Poll != 0 {
		within(l, path+".poll", f.Poll, 10*time.Millisecond, 24*time.Hour)
		if f.Format == "sse" || f.Snapshot != "" && f.Updates == "" {
			l.complain(path+".poll", "cannot be combined with snapshot or format: sse: each response is one JSON value with the whole state, unless updates is set")
		}
	}
	if f.UnmappedTimeout != 0 {
		within(l, path+".unmapped_timeout", f.UnmappedTimeout, time.Second, 30*24*time.Hour)
		if f.Poll != 0 || !f.HasMapping() {
			l.complain(path+".unmapped_timeout", "is for streams with a mapping only; a poll that cannot be mapped fails at once")
		}
	}
	onlyData := f.Transform == "" && (f.Poll != 0 || f.Format == "json" || f.Kind() == WebSocket)
	switch {
	case f.Resume == "":
	case f.Kind() == NATS || f.Kind() == Redis:
		l.complain(path+".resume", "is for feeds over HTTP only")
	case onlyData && f.Resume != NoResume:
		l.complain(path+".resume", "is for SSE only: other messages have no id to resume from, unless a transform outputs {cursor: ...}")
	}
	if onlyData && f.Prefix != "" && f.Template == "" {
		l.complain(path+".prefix", fmt.Sprintf("these messages name no topic: write topic: %q", f.Prefix+"{FIELD}"))
	}
	if f.Snapshot != "" && slices.Contains(f.Skip, f.Snapshot) {
		l.complain(path+".snapshot", fmt.Sprintf("%q is in skip, too", f.Snapshot))
	}
	for i, host := range f.Redirects {
		name := strings.TrimPrefix(host, "*.")
		if u, err := url.Parse("//" + name); err != nil || u.Host != name || u.Hostname() == "" || strings.Contains(name, "*") {
			l.complain(fmt.Sprintf("%s.redirects[%d]", path, i), fmt.Sprintf("%q is not HOST, HOST:PORT or *.DOMAIN", withoutSecrets(host)))
		}
	}
}

// withoutSecrets returns a URL for an error, without its login and its query.
func withoutSecrets(address string) string {
	if base, query, ok := strings.Cut(address, "?"); ok {
		if strings.Contains(query, "@") { // the "?" may be part of a password
			return "..."
		}
		address = base + "?..."
	}
	return address[strings.LastIndexByte(address, '@')+1:]
}
