package story

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

// BenchmarkVersions compares a single relay's CPU time for keyed batches with and without a version rule.
// Batches have 250 events of about 200 bytes, for 1,000 keys. There is no viewer, whose cost would lower the
// ratio. The version is the first or the last of 12 fields. The target for with/without is 1.3.
func BenchmarkVersions(b *testing.B) {
	const batches, batchSize, keys, rounds = 400, 250, 1000, 5
	relay := startProgram(b, "-dev", "-plain", "127.0.0.1:0", "-admin", "127.0.0.1:0",
		"-set", `topics.rules=[{match: first, version: "{first}"}, {match: last, version: "{last}"}]`)
	var fields strings.Builder
	for i := range 10 {
		fmt.Fprintf(&fields, `"field%d":1234.25,`, i)
	}
	version := 0
	cost := func(topic string) float64 {
		before := relay.metric(b, "process_cpu_seconds_total")
		for range batches {
			var body bytes.Buffer
			for range batchSize {
				version++
				fmt.Fprintf(&body, `{"topic":%q,"key":"k%d","data":{"first":%d,%s"last":%[3]d}}`+"\n", topic, version%keys, version, &fields)
			}
			req, _ := http.NewRequest("POST", relay.URL("plain")+"/events", &body)
			req.Header = http.Header{"Idempotency-Key": {rand.Text()}, "Content-Type": {"application/x-ndjson"}}
			resp, err := http.DefaultClient.Do(req)
			if err != nil || resp.StatusCode != http.StatusCreated {
				b.Fatal(resp, err)
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
		}
		return relay.metric(b, "process_cpu_seconds_total") - before
	}
	var without, first, last float64
	for b.Loop() {
		for range rounds {
			without += cost("without")
			first += cost("first")
			last += cost("last")
		}
	}
	b.ReportMetric(without*1e6/float64(b.N*rounds*batches*batchSize), "cpu-us/without")
	b.ReportMetric(first/without, "first/without")
	b.ReportMetric(last/without, "last/without")
}
