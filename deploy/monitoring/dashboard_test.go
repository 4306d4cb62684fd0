package monitoring

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"freshet/deploy/internal/stage"
)

type panel struct {
	Type, Title string
	Targets     []target
	FieldConfig json.RawMessage
}

type target struct {
	Expr           string
	Instant, Range bool
}

// forJob returns the expression for all relays of a job.
func (t target) forJob(job string) string {
	return strings.NewReplacer("$job", job, "$relay", ".*").Replace(t.Expr)
}

func readPanels(t *testing.T) []panel {
	t.Helper()
	text, err := os.ReadFile("dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct{ Panels []panel }
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	return dashboard.Panels
}

var metricName = regexp.MustCompile(`(\w+)\{`)

// dashboardHasData wants something to see in each panel, when all goes well. An "or" could hide a wrong
// name, so each metric must also exist in some job.
func dashboardHasData(t *testing.T, p prometheus) {
	t.Helper()
	queries := 0
	for _, panel := range readPanels(t) {
		wantData := func(expression string) {
			stage.Eventually(t, func() bool { return p.query(t, expression) > 0 }, func() string { return panel.Title + " has no data: " + expression })
		}
		for _, target := range panel.Targets {
			queries++
			wantData(target.forJob(healthy))
			for _, match := range metricName.FindAllStringSubmatch(target.Expr, -1) {
				wantData(match[1])
			}
		}
	}
	if queries < 20 {
		t.Errorf("the dashboard has %d queries", queries)
	}
}

// Of a range query, a stat panel shows the last point, however old it is.
func TestStatPanelsAskForThePresent(t *testing.T) {
	for _, panel := range readPanels(t) {
		for _, target := range panel.Targets {
			if panel.Type == "stat" && (!target.Instant || target.Range) {
				t.Errorf("%s has a range query", panel.Title)
			}
		}
	}
}

// Neither a rate of the last minutes nor a default of 0 may outlive the relays.
func TestStatPanelsAreEmptyWithoutRelays(t *testing.T) {
	relay := newScene(t).relay()
	p := startPrometheus(t, map[string][]string{healthy: {relay.URL("admin")}})
	wantSeries := func(want int) {
		for _, panel := range readPanels(t) {
			if panel.Type != "stat" {
				continue
			}
			stage.Eventually(t, func() bool { return p.query(t, panel.Targets[0].forJob(healthy)) == want },
				func() string { return fmt.Sprintf("%s does not have %d series", panel.Title, want) })
		}
	}
	wantSeries(1)
	_ = relay.Kill()
	wantSeries(0)
}

// Prometheus scrapes once a minute by default, and a rate should span four scrapes. Grafana's
// $__rate_interval does not help: it assumes 15 s unless the data source says otherwise.
func TestRangesSpanDefaultScrapes(t *testing.T) {
	for _, file := range []string{"dashboard.json", "alerts.yaml"} {
		text, err := os.ReadFile(file)
		ranges := regexp.MustCompile(`\[(\d+[smh])\]`).FindAllSubmatch(text, -1)
		if len(ranges) == 0 {
			t.Fatalf("%s has no ranges: %v", file, err)
		}
		for _, match := range ranges {
			if span, _ := time.ParseDuration(string(match[1])); span < 4*time.Minute {
				t.Errorf("%s has the range %s", file, match[0])
			}
		}
	}
}

// Whoever is paged for a slow path needs to see its course.
func TestDashboardShowsWhoIsBehind(t *testing.T) {
	text, err := os.ReadFile("dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, prefix := range []string{"freshet_cluster_", "freshet_mirror_"} {
		for _, name := range []string{"behind_topics", "behind_seconds", "skips_total"} {
			if !strings.Contains(string(text), prefix+name+"{") {
				t.Errorf("no panel has %s%s", prefix, name)
			}
		}
	}
}
