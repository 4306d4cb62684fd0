package main

import (
	"fmt"
	"net/http"
	"sync/atomic"

	"freshet/cmd/freshet/cli"
)

// A firstContact warns at once if the first attempt at each relay fails, since a URL is then probably
// wrong. The SDK reports an outage only after 12 s.
type firstContact struct {
	next     http.RoundTripper
	terminal *cli.Terminal
	relays   int64 // how many URLs the attempts rotate through

	failures    atomic.Int64
	hasResponse atomic.Bool
}

func (c *firstContact) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := c.next.RoundTrip(req)
	if err == nil {
		c.hasResponse.Store(true)
		return resp, nil
	}
	allHaveFailed := c.failures.Add(1) == c.relays && !c.hasResponse.Load()
	if allHaveFailed && req.Context().Err() == nil {
		sayAboveProgress(c.terminal, fmt.Sprintf("no relay reached yet, retrying: %v", err))
	}
	return nil, err
}

func (c *firstContact) CloseIdleConnections() {
	(&http.Client{Transport: c.next}).CloseIdleConnections()
}
