package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/tidwall/gjson"
)

// receiptHead is how many bytes of a receipt suffice to recognize it.
const receiptHead = 4 << 10

// A receiptCheck fails each attempt that gets a 2xx without a relay's receipt. The SDK only warns of some
// of those, but the command's exit status must say whether the events were published.
type receiptCheck struct{ next http.RoundTripper }

func (c receiptCheck) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := c.next.RoundTrip(req)
	media := req.Header.Get("Content-Type")
	expectsReceipt := req.Method == http.MethodPost && media != "text/event-stream"
	if err != nil || !expectsReceipt || resp.StatusCode/100 != 2 {
		return resp, err
	}
	body := bufio.NewReaderSize(resp.Body, receiptHead)
	head, err := body.Peek(receiptHead)
	if err == nil || err == io.EOF {
		err = checkReceipt(resp.StatusCode, head, media == "application/x-ndjson")
	}
	if err != nil {
		resp.Body.Close()
		return nil, fmt.Errorf("%s: %w", req.URL.Host, err)
	}
	resp.Body = struct {
		io.Reader
		io.Closer
	}{body, resp.Body}
	return resp, nil
}

func (c receiptCheck) CloseIdleConnections() {
	(&http.Client{Transport: c.next}).CloseIdleConnections()
}

func checkReceipt(status int, head []byte, isBatch bool) error {
	field := func(path string) string { return gjson.GetBytes(head, path).Str }
	switch {
	case isBatch && field("results.0.topic") != "":
		return nil
	case isBatch && field("topic") == "events":
		return errors.New("the URL ends in /events, which the publisher adds itself")
	case !isBatch && field("topic") != "" && field("id") != "":
		return nil
	}
	return fmt.Errorf("the response with status %d is not a freshet relay's; check the URL", status)
}
