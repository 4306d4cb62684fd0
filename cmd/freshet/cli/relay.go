package cli

import (
	"cmp"
	"crypto/tls"
	"flag"
	"net/http"
	"strings"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/feeds"
	"freshet/origin/sse"
)

// DefaultURL is where a relay listens that was told nothing else.
const DefaultURL = "http://127.0.0.1:8080"

// Relay is the relay that a command talks to, or several that stand in for one another.
type Relay struct {
	urls     Repeated
	ca       string
	insecure bool
	http3    bool
	token    string
}

// DefineRelay declares -url and what goes with it.
func DefineRelay(flags *flag.FlagSet) *Relay {
	r := &Relay{}
	flags.Var(&r.urls, "url", "the relay's `URL` (or FRESHET_URL; default "+DefaultURL+")")
	flags.StringVar(&r.ca, "ca", "", "trust the CAs in this PEM `FILE` too")
	flags.BoolVar(&r.insecure, "insecure", false, "skip certificate verification")
	flags.BoolVar(&r.http3, "h3", false, "use HTTP/3; needs an https URL")
	flags.StringVar(&r.token, "token", "", "send this bearer `TOKEN` (or FRESHET_TOKEN)")
	return r
}

// URLs returns at least one URL, each without a path.
func (r *Relay) URLs(t *Terminal) ([]string, error) {
	urls := []string(r.urls)
	if len(urls) == 0 {
		urls = strings.Fields(cmp.Or(t.Variable("FRESHET_URL"), DefaultURL))
	}
	bases := make([]string, len(urls))
	for i, text := range urls {
		base, err := BaseURL(text)
		if err != nil {
			return nil, err
		}
		if r.http3 && !strings.HasPrefix(base, "https:") {
			return nil, Misuse("-h3 needs an https URL, not %q", text)
		}
		bases[i] = base
	}
	return bases, nil
}

// BaseURL checks the URL of a relay, and returns it without a slash at its end.
func BaseURL(text string) (string, error) {
	if !isURL(text) {
		return "", Misuse("-url %q is not a URL of the form http(s)://HOST:PORT", text)
	}
	return strings.TrimRight(text, "/"), nil
}

// Token returns the token to send; "" = none.
func (r *Relay) Token(t *Terminal) string {
	return strings.TrimSpace(cmp.Or(r.token, t.Variable("FRESHET_TOKEN")))
}

// Client returns an HTTP client that trusts what the flags say.
func (r *Relay) Client() (*http.Client, error) {
	secure := &tls.Config{InsecureSkipVerify: r.insecure}
	if r.ca != "" {
		var err error
		if secure.RootCAs, err = config.Authorities("-ca", r.ca); err != nil {
			return nil, err
		}
	}
	if r.http3 {
		return feeds.HTTP3Client(secure), nil
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = secure
	transport.ForceAttemptHTTP2 = true // a TLS configuration of our own would turn it off
	transport.ResponseHeaderTimeout = time.Minute
	// A timeout resets only an HTTP/2 stream. Pings end a dead connection, well within the default of -patience.
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 10 * time.Second}
	return &http.Client{Transport: transport}, nil
}

// Topic takes the topic from the front of a command's arguments.
func Topic(args []string) (topic string, rest []string, err error) {
	if len(args) == 0 {
		return "", nil, Misuse("needs a TOPIC")
	}
	if isURL(args[0]) {
		return "", nil, Misuse("a TOPIC is only the part of a URL after /events/; to read or publish it, name the relay with -url")
	}
	if strings.Contains(args[0], "*") {
		return "", nil, Misuse("%q: there are no wildcards, so name each topic", args[0])
	}
	topic, err = sse.ParseTopic(args[0])
	if err != nil {
		return "", nil, Misuse("%q: %v", args[0], err)
	}
	return topic, args[1:], nil
}

// OnlyTopic returns the topic, which is the only argument.
func OnlyTopic(args []string) (topic string, err error) {
	topic, rest, err := Topic(args)
	if err == nil && len(rest) > 0 {
		err = Misuse("takes one TOPIC, not %q too", rest[0])
	}
	return topic, err
}
