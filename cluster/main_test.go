package cluster

import (
	"flag"
	"runtime/debug"
	"testing"
)

// TestMain collects garbage less often, which saves the tests a quarter of their time. Benchmarks keep the default.
func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400)
	}
	m.Run()
}
