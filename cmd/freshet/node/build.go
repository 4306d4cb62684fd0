package node

import (
	"runtime"

	"github.com/prometheus/client_golang/prometheus"
)

// release is the number of this source. deploy/dist/pack reads it for the packages and the chart.
var release = "0.13.0"

// Version returns the number of the release, such as "1.2.3".
func Version() string { return release }

// buildInfo is a metric that is always 1, and has the versions as labels.
func buildInfo() prometheus.Collector {
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "freshet_build_info", Help: "1, with the version that runs and the Go version that built it.",
		ConstLabels: prometheus.Labels{"version": Version(), "go": runtime.Version()},
	})
	info.Set(1)
	return info
}
