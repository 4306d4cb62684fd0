package monitoring

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"freshet/deploy/internal/stage"
)

func statPanel(t *testing.T, title string) panel {
	t.Helper()
	for _, p := range readPanels(t) {
		if p.Type == "stat" && p.Title == title {
			return p
		}
	}
	t.Fatalf("no stat panel has the title %q", title)
	return panel{}
}

// One ready relay may be all of them, or the last of three.
func TestRelaysReadyIsNeverGreen(t *testing.T) {
	if config := statPanel(t, "Relays ready").FieldConfig; bytes.Contains(config, []byte("green")) {
		t.Errorf("the panel cannot know how many relays are enough: %s", config)
	}
}

// Each job is a situation, with a scrape a minute.
const situations = `
tests:
- interval: 1m
  input_series:
  - {series: 'freshet_relay_ready{job="stopped", instance="a"}', values: 1x4}
  - {series: 'freshet_relay_events_total{job="stopped", instance="a"}', values: 0+60x3 180}
  - {series: 'freshet_relay_deliveries_total{job="stopped", instance="a"}', values: 0+60x3 180}

  - {series: 'freshet_relay_ready{job="one dead", instance="a"}', values: 1x4}
  - {series: 'freshet_relay_events_total{job="one dead", instance="a"}', values: 0+60x4}
  - {series: 'freshet_relay_deliveries_total{job="one dead", instance="a"}', values: 0+60x4}
  - {series: 'freshet_relay_ready{job="one dead", instance="b"}', values: 1x3 stale}
  - {series: 'freshet_relay_events_total{job="one dead", instance="b"}', values: 0+600x3 stale}
  - {series: 'freshet_relay_deliveries_total{job="one dead", instance="b"}', values: 0+600x3 stale}
  - {series: 'freshet_relay_subscribes_total{job="one dead", instance="b", answer="overload"}', values: 0+60x3 stale}

  - {series: 'freshet_relay_ready{job="restarted", instance="a"}', values: 1 0 1 1 1}
  - {series: 'freshet_relay_subscribes_total{job="restarted", instance="a", answer="overload"}', values: 0 60x3}
  - {series: 'freshet_relay_subscribes_total{job="restarted", instance="a", answer="live"}', values: 0+60x4}

  - {series: 'freshet_relay_ready{job="full", instance="a"}', values: 1x4}
  - {series: 'freshet_relay_subscribes_total{job="full", instance="a", answer="live"}', values: 0+60x4}
  - {series: 'freshet_relay_subscribes_total{job="full", instance="a", answer="overload"}', values: 0+60x4}
  - {series: 'freshet_relay_limit_hits_total{job="full", instance="a", limit="subscribers"}', values: 0+60x4}
  - {series: 'freshet_relay_limit_hits_total{job="full", instance="a", limit="connections"}', values: 0+60x4}
  - {series: 'freshet_relay_arrivals_abandoned_total{job="full", instance="a"}', values: 0+60x4}

  - {series: 'freshet_relay_ready{job="one hung up", instance="a"}', values: 1x4}
  - {series: 'freshet_relay_subscribes_total{job="one hung up", instance="a", answer="live"}', values: 0+5x4}
  - {series: 'freshet_relay_arrivals_abandoned_total{job="one hung up", instance="a"}', values: 0x3 1}
  promql_expr_test:
`

func TestStatPanelsShowThePresent(t *testing.T) {
	promtool := stage.Program(t, "promtool")
	text := []byte(situations)
	for _, c := range []struct {
		job, panel string
		want       float64
	}{
		{"stopped", "Events per second", 0},
		{"stopped", "Deliveries per second", 0},
		{"one dead", "Events per second", 1},
		{"one dead", "Deliveries per second", 1},
		{"one dead", "Rejected subscribes", 0},
		{"restarted", "Rejected subscribes", 0},
		{"full", "Rejected subscribes", 0.75},
		{"one hung up", "Rejected subscribes", 0},
	} {
		expression := statPanel(t, c.panel).Targets[0].forJob(c.job)
		text = fmt.Appendf(text, "  - {expr: %q, eval_time: 4m, exp_samples: [{labels: '{}', value: %v}]}\n", expression, c.want)
	}
	file := filepath.Join(t.TempDir(), "dashboard.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// The first row has no past, and shows 0 between the bursts of a slow poll.
func TestThroughputHasGraphs(t *testing.T) {
	var graphed strings.Builder
	for _, p := range readPanels(t) {
		if p.Type == "timeseries" {
			graphed.WriteString(p.Targets[0].Expr)
		}
	}
	for _, metric := range []string{"freshet_relay_events_total", "freshet_relay_deliveries_total"} {
		if !strings.Contains(graphed.String(), "(rate("+metric) {
			t.Errorf("no graph has the average rate of %s", metric)
		}
	}
}
