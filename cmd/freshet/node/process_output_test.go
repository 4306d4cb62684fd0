package node

import (
	"io"
	"log/slog"
	"os/signal"
	"testing"
	"testing/synctest"
	"time"

	"freshet/cmd/freshet/config"
)

// A pausedLog takes so long for each write.
type pausedLog time.Duration

func (p pausedLog) Write(lines []byte) (int, error) {
	time.Sleep(time.Duration(p))
	return len(lines), nil
}

func TestExitWaitsForAStalledReaderOnlyWithUsageLines(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		for _, c := range []struct {
			message     string
			pause, want time.Duration
		}{
			{"request", 11 * time.Second, 11 * time.Second},
			{"request", time.Hour, 30 * time.Second},
			{"stopped", time.Hour, 2 * time.Second},
		} {
			out := Process{Stdout: io.Discard, Stderr: pausedLog(c.pause)}.openOutput(config.Log{Format: format}, slog.LevelInfo)
			signal.Stop(out.brokenPipes) // signals do not work in virtual time
			synctest.Test(t, func(t *testing.T) {
				out.log.Info("request", "bytes", 1) // it no longer counts once it is written
				time.Sleep(2 * c.pause)
				out.log.Info(c.message, "bytes", 2)
				began := time.Now()
				out.close()
				if waited := time.Since(began); waited != c.want {
					t.Errorf("%s line %q, pause of %v: waited %v, want %v", format, c.message, c.pause, waited, c.want)
				}
				time.Sleep(2 * c.pause)
			})
		}
	}
}
