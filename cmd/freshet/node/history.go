package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"freshet/cluster"
	"freshet/cluster/history"
	"freshet/cmd/freshet/config"
)

// historyMetrics returns the metrics of a relay with history.dir.
func historyMetrics(n *cluster.Node) []prometheus.Collector {
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "freshet_history_" + name, Help: help}, value)
	}
	return []prometheus.Collector{
		gauge("bytes", "Size of the files in history.dir.", func() float64 {
			size, _ := n.HistoryStatus()
			return float64(size)
		}),
		gauge("failing_seconds", "For how long writing to history.dir has failed or hung; 0: it works.", func() float64 {
			_, failing := n.HistoryStatus()
			return failing.Seconds()
		}),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "freshet_history_late_commits_total",
			Help: "Commits without a second copy that were acknowledged before they were written, because the disk was slow or failed.",
		}, func() float64 { return float64(n.LateCommits()) }),
	}
}

// checkHistory returns an error if history.dir is not writable or has a newer format. It does not
// create the folder, since the relay may run as another user.
func checkHistory(c config.History) error {
	if c.Dir == "" {
		return nil
	}
	if err := history.CheckFormat(c.Dir); err != nil {
		return fmt.Errorf("history.dir %s: %w", c.Dir, err)
	}
	there, err := filepath.Abs(c.Dir)
	for err == nil {
		if _, err = os.Stat(there); !errors.Is(err, os.ErrNotExist) {
			break
		}
		there, err = filepath.Dir(there), nil
	}
	if err == nil {
		var f *os.File
		if f, err = os.CreateTemp(there, ".freshet-check-"); err == nil {
			f.Close()
			err = os.Remove(f.Name())
		}
	}
	if about, ok := errors.AsType[*fs.PathError](err); ok {
		err = about.Err
	}
	if err != nil {
		return fmt.Errorf("history.dir: nothing can be written to %s: %w", c.Dir, err)
	}
	return nil
}
