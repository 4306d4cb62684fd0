//go:build linux

package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"freshet/cmd/freshet/internal/measure"
)

// releaseName is the contender that is freshet's last release.
const releaseName = "release"

func lastRelease(binary string) contender {
	c := freshet(binary)
	c.name = releaseName
	return c
}

const (
	snapshotKeys    = 2000
	snapshotChanges = 500 // per second
)

var snapshotSetup = setup{settings: []string{"topics.keys=4096", "topics.bytes=4MiB"}}

// snapshot measures viewers who connect, read the state of a changing topic with gzip, and leave.
func snapshot(t *trial) {
	random := rand.New(rand.NewPCG(1, 1))
	var all strings.Builder
	for symbol := range snapshotKeys {
		fmt.Fprintf(&all, `{"topic":"quotes","key":"S%04d","data":%s}`+"\n", symbol, quote(random, symbol))
	}
	requests := make(chan string, 1)
	requests <- postRequest(t.server.plain, "/events", "application/x-ndjson", all.String())
	close(requests)
	t.check(postAll(t.ctx, t.server.plain, requests))
	var text bytes.Buffer
	_, err := t.join("identity", &text)
	t.check(err)

	changing, stop := context.WithCancel(t.ctx)
	var publishing sync.WaitGroup
	publishing.Go(func() { t.changeQuotes(changing, random) })
	joiners := t.scaled(5000)
	var received atomic.Int64
	cpu := t.measure(func() {
		t.check(measure.Parallel(joiners, 32, func(int) error {
			n, err := t.join("gzip", io.Discard)
			received.Add(int64(n))
			return err
		}))
	})
	stop()
	publishing.Wait()

	size := float64(received.Load()) / float64(joiners)
	label := fmt.Sprintf("CPU per joiner: %s join %s keys that change %d times a second", commas(joiners), commas(snapshotKeys), snapshotChanges)
	t.record(metric{label: label, unit: "us", maxRatio: 1}, cpu/float64(joiners))
	t.record(metric{label: "Bytes of their snapshot relative to gzip -6", unit: "x", maxValue: 1.3, detail: true}, size/float64(gzipSize(text.Bytes())))
}

// quote returns about 150 bytes of JSON, which compress as a provider's quotes do.
func quote(random *rand.Rand, symbol int) string { return quoteAt(random, symbol, time.Now()) }

func quoteAt(random *rand.Rand, symbol int, at time.Time) string {
	price := 10 + 490*random.Float64()
	return fmt.Sprintf(`{"symbol":"S%04d","exchange":"XNAS","currency":"USD","bid":%.2f,"ask":%.2f,"last":%.2f,"volume":%d,"status":"open","time":%d}`,
		symbol, price-0.01, price+0.01, price, random.IntN(1e6), at.UnixMilli())
}

// changeQuotes publishes quotes of random symbols until ctx ends.
func (t *trial) changeQuotes(ctx context.Context, random *rand.Rand) {
	requests := make(chan string, 4096)
	var posting sync.WaitGroup
	posting.Go(func() { t.check(postAll(t.ctx, t.server.plain, requests)) })
	_ = measure.AtRate(ctx, snapshotChanges, math.MaxInt, func(time.Time) error { // only a context's error
		symbol := random.IntN(snapshotKeys)
		select {
		case requests <- postRequest(t.server.plain, fmt.Sprintf("/events/quotes?key=S%04d", symbol), "application/json", quote(random, symbol)):
		case <-ctx.Done():
		}
		return nil
	})
	close(requests)
	posting.Wait()
}

// join reads the quotes on a new connection until it has a value of every key and the state is
// complete. It copies the text, and returns how many bytes of the body that took.
func (t *trial) join(encoding string, text io.Writer) (size int, err error) {
	ctx, cancel := context.WithTimeout(t.ctx, stallLimit)
	defer cancel()
	transport := &http.Transport{TLSClientConfig: clientTLS.Clone(), ForceAttemptHTTP2: true}
	conn, err := transport.NewClientConn(ctx, "https", t.server.public)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+t.server.public+t.server.dialect.statePath("quotes"), nil)
	if err != nil {
		return 0, err
	}
	request.Header.Set("Accept-Encoding", encoding)
	response, err := conn.RoundTrip(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	counted := &countingReader{Reader: response.Body}
	buffered := bufio.NewReader(counted)
	var body io.Reader = buffered
	if response.Header.Get("Content-Encoding") == "gzip" {
		if body, err = gzip.NewReader(buffered); err != nil {
			return 0, err
		}
	}
	err = readState(io.TeeReader(body, text))
	return counted.bytes - buffered.Buffered(), err
}

// readState reads a stream until it has had all keys, and an id that owes no state.
func readState(stream io.Reader) error {
	keys := make(map[string]bool, snapshotKeys)
	lines := bufio.NewScanner(stream)
	for lines.Scan() {
		line := lines.Bytes()
		if bytes.HasPrefix(line, []byte("key: ")) {
			keys[string(line)] = true
		}
		isFinalID := bytes.HasPrefix(line, []byte("id: ")) && !bytes.Contains(line, []byte("~state"))
		if isFinalID && len(keys) == snapshotKeys {
			return nil
		}
	}
	return fmt.Errorf("a joiner's stream ended after %d of %d keys: %v", len(keys), snapshotKeys, lines.Err())
}

type countingReader struct {
	io.Reader
	bytes int
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.bytes += n
	return n, err
}

// gzipSize returns the size of the text after gzip at level 6.
func gzipSize(text []byte) int {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, 6) // the level is valid, and a Buffer does not fail
	_, _ = w.Write(text)
	_ = w.Close()
	return out.Len()
}
