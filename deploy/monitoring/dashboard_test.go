package monitoring

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"freshet/deploy/internal/stage"
)

// dashboardHasData wants something to see in each panel, when all goes well. So each metric that is named exists.
func dashboardHasData(t *testing.T, p prometheus) {
	t.Helper()
	text, err := os.ReadFile("dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	queries := 0
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries++
			expression := strings.NewReplacer("$job", healthy, "$relay", ".*").Replace(target.Expr)
			stage.Eventually(t, func() bool { return p.query(t, expression) > 0 }, func() string { return panel.Title + " has no data: " + expression })
		}
	}
	if queries < 20 {
		t.Errorf("the dashboard has %d queries", queries)
	}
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
