package node

import (
	"bytes"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/logqueue"
	"freshet/cmd/freshet/internal/memlimit"
)

const (
	// logShare is the part of the process's memory that log lines may take while they wait. An audience
	// that fills the memory at 13 KiB a connection can leave at once with 800 bytes of it each.
	logShare = 16
	// maxLogQueue also applies where the memory is unknown.
	maxLogQueue = 1 << 30

	readyFlush = time.Second
	exitFlush  = 30 * time.Second
)

// An output is the standard output and error of a Process. No write waits for their readers.
type output struct {
	log            *slog.Logger
	stdout, stderr logqueue.Queue
	brokenPipes    chan os.Signal // never read: without a subscriber, SIGPIPE ends the process
}

func (p Process) openOutput(c config.Log, level slog.Leveler) *output {
	limit := int(min(memlimit.OfProcess(p.Config.Environ)/logShare, maxLogQueue))
	o := &output{
		stdout:      logqueue.Queue{Out: p.Stdout, Limit: limit},
		stderr:      logqueue.Queue{Out: p.Stderr, Limit: limit, IsEssential: isRequestLine},
		brokenPipes: make(chan os.Signal, 1),
	}
	o.log = newLog(c, level, &o.stderr)
	o.stderr.Report = func(dropped uint64) {
		o.log.Error("log lines were dropped: standard error did not take them", "count", dropped)
	}
	signal.Notify(o.brokenPipes, syscall.SIGPIPE)
	return o
}

// isRequestLine recognizes the lines that report usage, in either format. Operators bill from them,
// and at the exit nothing could report their loss.
func isRequestLine(line []byte) bool {
	return bytes.Contains(line, []byte(" msg=request ")) || bytes.Contains(line, []byte(`"msg":"request"`))
}

// printReady prints the ready line, after the warnings of the start.
func (o *output) printReady(n *Node) {
	o.stderr.Flush(readyFlush)
	n.PrintReady(&o.stdout)
	o.stdout.Flush(readyFlush)
}

func (o *output) metric() prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "freshet_log_dropped_lines_total",
		Help: "Log lines that were dropped, because the reader of standard error had stalled or gone.",
	}, func() float64 { return float64(o.stderr.Dropped()) })
}

func (o *output) close() {
	o.stderr.Flush(exitFlush)
	signal.Stop(o.brokenPipes)
}
