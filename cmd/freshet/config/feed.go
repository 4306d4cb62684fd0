package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"freshet/origin/sse"
)

// parseFeeds reads feeds from one line: URL=TOPIC each, separated by blanks. TOPIC
// may be a prefix that ends in a slash; then each event names its topic. A URL with
// {topic} is a template, for the topics below a prefix, or with "*" for all.
// A text that begins with "[" is a list in YAML, as for views.
func parseFeeds(text string) ([]Feed, error) {
	if strings.HasPrefix(text, "[") {
		return parseYAML(text, "feeds", `[{url: "https://origin.example/", topic: news}]`, func(d *document, path string, node *yaml.Node) (feeds []Feed) {
			list(d, path, node, &feeds, d.feed)
			return feeds
		})
	}
	var feeds []Feed
	for _, word := range strings.Fields(text) {
		feed := defaultFeed()
		cut := strings.LastIndexByte(word, '=') // a URL may hold more of them, a topic none
		if cut <= 0 || cut == len(word)-1 {
			return nil, fmt.Errorf("%q is not URL=TOPIC", withoutSecrets(word))
		}
		address, topic := word[:cut], word[cut+1:]
		isPrefix := strings.HasSuffix(topic, "/")
		switch isTemplate := namesTopic(address); {
		case isTemplate && topic == "*":
			feed.Template = address
		case isTemplate && isPrefix:
			feed.Template, feed.Prefix = address, topic
		case isTemplate:
			return nil, fmt.Errorf("%q: a URL with {topic} is for many topics: write URL=PREFIX/ or URL=*", withoutSecrets(word))
		case isPrefix:
			feed.URL, feed.Prefix = []string{address}, topic
		case strings.Contains(address, "?") && !strings.Contains(topic, "{") && !sse.ValidTopic(topic):
			// It may be the query's secret, which the error about a topic would quote.
			return nil, fmt.Errorf("%q is not URL=TOPIC: no valid topic follows its last \"=\"", withoutSecrets(word))
		default:
			feed.URL, feed.Topic = []string{address}, topic
		}
		feeds = append(feeds, feed)
	}
	return feeds, nil
}

// Kinds of origins.
const (
	HTTP      = "http" // Server-Sent Events, JSON values, or polling
	NATS      = "nats" // a stream of JetStream
	WebSocket = "websocket"
	Redis     = "redis" // a stream, or channels
)

// Kind says what the feed's origin is.
func (f *Feed) Kind() string {
	if len(f.URL) == 0 {
		return cmp.Or(kindOf(f.Template), HTTP)
	}
	return kindOf(f.URL[0])
}

// kindOf goes by the scheme of a URL; "" = there is no such kind.
func kindOf(address string) string {
	scheme, _, _ := strings.Cut(address, "://")
	switch scheme {
	case "http", "https":
		return HTTP
	case "nats", "tls":
		return NATS
	case "ws", "wss":
		return WebSocket
	case "redis", "rediss":
		return Redis
	}
	return ""
}

func (l *loader) checkFeed(path string, f *Feed) {
	switch {
	case f.Template != "" && f.Topic != "":
		l.complain(path+".template", "cannot be combined with topic: the URL names it")
	case f.Template != "" && len(f.URL) > 0:
		l.complain(path+".template", "cannot be combined with url: it is the URL")
	case f.Template != "":
		l.checkTemplate(path+".template", f)
	case len(f.URL) == 0:
		l.complain(path, "needs url, or template")
	case f.Topic != "" && f.Prefix != "" && f.Transform == "":
		l.complain(path+".prefix", "cannot be combined with topic: either all events go to one topic, or each names its own")
	case f.Topic == "" && f.Prefix == "":
		l.complain(path, "needs topic, or prefix: where do its events go?")
	}
	for i, address := range f.URL {
		if strings.Contains(address, "{topic}") {
			l.complain(fmt.Sprintf("%s.url[%d]", path, i), "holds {topic}: call it template")
			continue
		}
		l.checkOrigin(fmt.Sprintf("%s.url[%d]", path, i), address, f.Kind())
	}
	l.checkKind(path, f)
	l.checkProvider(path, f)
	l.checkDemand(path, f)
	if f.HTTP3 {
		for _, address := range append(slices.Clone(f.URL), f.Template) {
			if strings.HasPrefix(address, "http:") {
				l.complain(path+".http3", fmt.Sprintf("needs https, not %q", withoutSecrets(address)))
			}
		}
	}
	for _, topic := range f.AllTopics() {
		if !strings.ContainsAny(topic, "{}") { // else it is checked with the mapping
			l.checkTopic(path+".topic", topic)
		}
	}
	if f.Prefix != "" {
		switch name, ok := strings.CutSuffix(f.Prefix, "/"); {
		case !ok:
			l.complain(path+".prefix", fmt.Sprintf("%q must end in a slash, or it would also let in %q", f.Prefix, f.Prefix+"x/y"))
		case f.Prefix == sse.ReservedTopics:
			l.complain(path+".prefix", fmt.Sprintf("%q begins the names of the relay's own topics", f.Prefix))
		default:
			l.checkTopic(path+".prefix", name)
		}
	}
	for i, v := range l.config.Views {
		if slices.ContainsFunc(append(f.AllTopics(), f.Prefix), func(name string) bool { return name != "" && includes(v.Outputs(), name) }) {
			l.complain(path, fmt.Sprintf("writes into the output of views[%d] (%s): choose another topic or prefix", i, v.Outputs()))
		}
	}
	l.checkHeaders(path+".headers", f.Headers)
	within(l, path+".retry", f.Retry, 10*time.Millisecond, time.Hour)
	within(l, path+".idle_timeout", f.Idle, time.Second, 24*time.Hour)
	if f.EventTimeout != 0 {
		within(l, path+".event_timeout", f.EventTimeout, 100*time.Millisecond, 30*24*time.Hour)
		if f.EventTimeout <= f.Poll {
			l.complain(path+".event_timeout", fmt.Sprintf("must be longer than poll (%v), or the feed is down between two polls", f.Poll))
		}
	}
	within(l, path+".max_event", f.MaxEvent, 64, 64<<20)
	within(l, path+".max_pulls", f.MaxPulls, 1, 1_000_000)
	within(l, path+".miss_for", f.MissFor, time.Millisecond, time.Hour)
	within(l, path+".miss_rate", f.MissRate, 1, 1_000_000)
	if f.Key != "" && f.Cert == "" {
		l.complain(path+".key", "is the private key of a client certificate, and needs cert; for the key of events, write event_key")
	} else if f.Cert != "" && f.Key == "" {
		l.complain(path, "cert and key go together")
	}
}

func (l *loader) checkHeaders(path string, headers map[string]string) {
	for name, value := range headers {
		if textproto.TrimString(name) == "" || strings.ContainsAny(name, " \t\r\n:") || strings.ContainsAny(value, "\r\n\x00") {
			l.complain(path+"."+name, "is not a header that can be sent")
		}
	}
}

// checkOrigin checks one URL of a feed. What only one kind of origin knows is checked when the feed is opened.
func (l *loader) checkOrigin(path, address, kind string) {
	switch got := kindOf(address); {
	case got == "" || (got == HTTP || got == WebSocket) && !isWebURL(address):
		l.complain(path, fmt.Sprintf("%q is not a URL with a host and one of the schemes http(s), ws(s), redis(s), nats, tls", withoutSecrets(address)))
	case got != kind && kind != "":
		l.complain(path, "is another kind of origin than url[0]")
	}
}

// checkKind complains about settings that have no effect with the feed's kind of origin.
func (l *loader) checkKind(path string, f *Feed) {
	usual := defaultFeed()
	settings := []struct {
		kinds, key string
		set        bool
	}{
		{"HTTP", "http3", f.HTTP3},
		{"HTTP", "format", f.Format != ""},
		{"HTTP", "poll", f.Poll != 0},
		{"HTTP or WebSocket", "headers", len(f.Headers) > 0},
		{"HTTP or WebSocket", "redirects", len(f.Redirects) > 0},
		{"HTTP or WebSocket", "idle_timeout", f.Idle != usual.Idle},
		{"HTTP, WebSocket or Redis", "max_event", f.MaxEvent != usual.MaxEvent && !f.HasMapping()},
		{"WebSocket", "send", len(f.Send) > 0},
		{"NATS or Redis", "user", f.User != ""},
		{"NATS or Redis", "password", f.Password != ""},
		{"NATS", "token", f.Token != ""},
		{"NATS", "creds", f.Creds != ""},
	}
	for _, s := range settings {
		if s.set && !strings.Contains(strings.ToLower(s.kinds), f.Kind()) {
			l.complain(path+"."+s.key, fmt.Sprintf("is for feeds over %s only", s.kinds))
		}
	}
}

// checkTemplate makes sure that all requests, and the credentials in them, go to one server, since subscribers choose what {topic}
// stands for.
func (l *loader) checkTemplate(path string, f *Feed) {
	u, err := url.Parse(f.Template)
	example := strings.NewReplacer("{topic}", "1", "{name}", "1").Replace(f.Template)
	shown := withoutSecrets(f.Template)
	switch {
	case !namesTopic(f.Template) && !slices.ContainsFunc(f.Send, func(s Step) bool { return sendsTopic(s.Text) }):
		l.complain(path, fmt.Sprintf("%q has no {topic} in it", shown))
	case err != nil && isWebURL(example), err == nil && namesTopic(u.Fragment):
		l.complain(path, fmt.Sprintf("%q: {topic} may appear only in the path or the query, or subscribers would choose where the feed's credentials go", shown))
		return
	}
	if !isWebURL(f.Template) {
		l.complain(path, fmt.Sprintf("%q is not a URL of the form http(s)://HOST/PATH or ws(s)://HOST/PATH", shown))
	}
}

func namesTopic(text string) bool {
	return strings.Contains(text, "{topic}") || strings.Contains(text, "{name}")
}

// sendsTopic is namesTopic for a text of send, in which a backslash escapes a placeholder.
func sendsTopic(text string) bool { return namesTopic(strings.ReplaceAll(text, `\{`, "")) }

func isWebURL(text string) bool {
	if rest, ok := strings.CutPrefix(text, "ws"); ok {
		text = "http" + rest
	}
	return isURL(text)
}

func isURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
}

// checkTopic checks a topic by the same rule as the relay, so that its events are not refused later.
func (l *loader) checkTopic(path, topic string) {
	if _, err := sse.ParsePublishedTopic(topic); err != nil {
		text := err.Error()
		if fault, ok := errors.AsType[*sse.FieldError](err); ok {
			text = fault.Reason
		}
		l.complain(path, fmt.Sprintf("%q %s", topic, text))
	}
}
