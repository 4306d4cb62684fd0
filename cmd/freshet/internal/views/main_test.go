package views

import (
	"runtime/debug"
	"testing"
)

// TestMain collects garbage less often, which saves the models a quarter of their time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}
