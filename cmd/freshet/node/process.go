package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"freshet/cmd/freshet/config"
	"freshet/cmd/freshet/internal/warnings"
)

// A Process is a relay that has its own process. It reads its configuration again at each SIGHUP.
type Process struct {
	Config         config.Layers
	Stdout, Stderr io.Writer // for the ready line, and for logs
}

// stopMargin is how long a relay takes to stop, in addition to drain_delay and drain. Answers that are under way get a
// second, and so do requests of the admin listener.
const stopMargin = 5 * time.Second

// Run runs the relay until ctx ends and it has stopped.
func (p Process) Run(ctx context.Context) error {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // first, since SIGHUP would end the process
	defer signal.Stop(hangups)
	conf, err := config.Load(p.Config)
	if err != nil {
		return err
	}
	tuneMemory(p.Config.Environ)
	var level slog.LevelVar
	level.Set(levelOf(conf.Log))
	out := p.openOutput(conf.Log, &level)
	defer out.close()
	log := out.log
	warnings.Log(log, p.Config, conf)
	old, err := findOld(conf)
	if err != nil {
		return err
	}
	defer old.Close()
	n, err := Open(conf, Options{Log: log, old: old})
	if err != nil {
		return err
	}
	logAccess(log, conf)
	logEmptyStart(log, conf)
	n.reloader = &reloader{node: n, hangups: hangups, layers: p.Config, level: &level, current: conf}
	n.metrics.MustRegister(n.reloader.metric(), out.metric())
	n.background = append(n.background, n.reloader.watch, new(collector).run, n.startSuccessors)
	socket, _ := config.Lookup(p.Config.Environ, "NOTIFY_SOCKET")
	above := supervisor{socket, log}
	n.WhenReady = func() {
		out.printReady(n)
		above.ready()
		log.Info("started", "version", Version())
	}
	n.replace = above.replaced
	tellStopping := sync.OnceFunc(func() { above.stopping(conf.DrainDelay + conf.Drain + stopMargin + exitFlush) })
	defer context.AfterFunc(ctx, tellStopping)()
	if err := n.Run(ctx); err != nil {
		return err
	}
	why := context.Cause(ctx)
	if why == nil {
		why = errors.New("a new process serves")
	} else {
		tellStopping() // an idle relay can stop before AfterFunc's goroutine has run
	}
	log.Info("stopped", "why", why)
	return nil
}

// NewLog returns the logger that c describes.
func NewLog(c config.Log, w io.Writer) *slog.Logger { return newLog(c, levelOf(c), w) }

func newLog(c config.Log, level slog.Leveler, w io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	if c.Format == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

func levelOf(c config.Log) (level slog.Level) {
	_ = level.UnmarshalText([]byte(c.Level)) // Load has checked it
	return level
}

// logEmptyStart tells the operator of a relay whose topics nothing restores after a restart.
func logEmptyStart(log *slog.Logger, c *config.Config) {
	isRestored := c.History.Dir != "" || c.Cluster.On() || c.Mirror.On()
	if !isRestored && !c.Dev {
		log.Info("all topics start empty, and pages get no mark for that: set history.dir to keep them across restarts")
	}
}
