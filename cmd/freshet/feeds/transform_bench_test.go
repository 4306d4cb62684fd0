package feeds

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"runtime"
	"syscall"
	"testing"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/origin"
	"freshet/origin/sse"
)

// BenchmarkTransform compares CPU times from the transport's bytes to the commit, which it leaves out:
// of a transformed and merged event with a mapped one, and of ten times the items in a message.
func BenchmarkTransform(b *testing.B) {
	const (
		mapping = `each: data, event_key: "{sym}"`
		merging = `transform: ".data[] | {key: .sym, data: ., merge: true}"`
	)
	var mapped, merged, few, many time.Duration
	for b.Loop() {
		mapped += pipelineCost(b, mapping, 1)
		merged += pipelineCost(b, merging, 1)
		few += pipelineCost(b, merging, 1000)
		many += pipelineCost(b, merging, 10_000)
	}
	b.ReportMetric(float64(mapped)/float64(b.N*benchItems), "mapped-ns/event")
	b.ReportMetric(float64(merged)/float64(mapped), "x-mapped")
	b.ReportMetric(10*float64(many)/float64(few), "x-tenth-of-items")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkRecording compares the same CPU time with and without the recorder of traces.
func BenchmarkRecording(b *testing.B) {
	for name, settings := range map[string]string{
		"mapping":   `each: data, event_key: "{sym}"`,
		"transform": `transform: ".data[] | {key: .sym, data: .}"`,
	} {
		b.Run(name, func(b *testing.B) {
			var with, without time.Duration
			for b.Loop() {
				without += pipelineCost(b, settings, 1)
				with += pipelineCost(b, settings, 1, recordMessages)
			}
			b.ReportMetric(float64(with)/float64(without), "x-unrecorded")
			b.ReportMetric(float64(with-without)/float64(b.N*benchItems), "added-ns/message")
			b.ReportMetric(0, "ns/op")
		})
	}
}

const benchItems = 50_000

func pipelineCost(b *testing.B, settings string, perMessage int, prepare ...func(*origin.Source)) time.Duration {
	var stream []byte
	for i := range benchItems {
		if i%perMessage == 0 {
			stream = append(stream, `data: {"type":"delta","data":[`...)
		}
		stream = fmt.Appendf(stream, `{"sym":"S%d","bid":12.50,"ask":12.75,"size":%d,"time":"2026-01-02T03:04:05Z"},`, i%500, i)
		if (i+1)%perMessage == 0 {
			stream = append(stream[:len(stream)-1], "]}\n\n"...)
		}
	}
	feeds, err := config.LoadFeeds(writeConfig(b, `{url: "http://o/", topic: t, `+settings+"}"), nil)
	if err != nil {
		b.Fatal(err)
	}
	source, _, err := newSource(feeds[0], nil)
	if err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(b.Context())
	end := &benchEnds{stream: stream, stop: stop}
	source.Transport, source.Sink, source.Store = end, end, end
	source.Health = func(string, error) {}
	for _, do := range prepare {
		do(source)
	}
	cpu := func() time.Duration {
		var u syscall.Rusage
		syscall.Getrusage(syscall.RUSAGE_SELF, &u)
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	runtime.GC()
	before := cpu()
	if err := source.Run(ctx, origin.Place{}); err != nil {
		b.Fatal(err)
	}
	return cpu() - before
}

// benchEnds is a Source's origin, and a Sink that keeps nothing.
type benchEnds struct {
	printer
	stream []byte
	events int
	stop   func()
}

func (*benchEnds) Capabilities() origin.Capabilities { return origin.Capabilities{} }

func (*benchEnds) ExpectRepeats(string) {}

func (e *benchEnds) Dial(_ context.Context, r origin.Request) (origin.Reader, error) {
	return origin.NewStreamReader(io.NopCloser(bytes.NewReader(e.stream)), origin.FormatSSE, r), nil
}

func (e *benchEnds) Append(_ context.Context, _ string, events []sse.Event) (int, string, error) {
	if e.events += len(events); e.events >= benchItems {
		e.stop()
	}
	return len(events), "", nil
}
