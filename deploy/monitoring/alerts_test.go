package monitoring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"freshet/cmd/freshet/child"
	"freshet/deploy/internal/stage"
)

// Each alert fires when its fault is there, and none fires for healthy relays. The rules are those of alerts.yaml, with
// seconds for minutes.
func TestAlertsFire(t *testing.T) {
	prometheus := startPrometheus(t, faults(t))
	wanted := map[string]bool{}
	for _, fault := range allFaults {
		for _, alert := range fault.alerts {
			wanted[alert] = true
			stage.Eventually(t, func() bool { return slices.Contains(prometheus.firing(t), firing{alert, fault.job}) },
				func() string {
					return fmt.Sprintf("%s does not fire for %s; there are %v", alert, fault.job, prometheus.firing(t))
				})
		}
	}
	for _, alert := range alertNames(t) {
		if !wanted[alert] {
			t.Errorf("no fault is there for %s", alert)
		}
	}
	for _, f := range prometheus.firing(t) {
		if f.job == healthy {
			t.Errorf("%s fires for relays that are healthy", f.alert)
		}
	}
	t.Run("dashboard", func(t *testing.T) { dashboardHasData(t, prometheus) })
}

// prometheus is one that runs.
type prometheus struct{ url string }

// startPrometheus has it scrape the admin listeners of each job.
func startPrometheus(t *testing.T, jobs map[string][]string) prometheus {
	t.Helper()
	rules, err := os.ReadFile("alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	quick := regexp.MustCompile(`for: \w+`).ReplaceAllString(regexp.MustCompile(`\[\d+m\]`).ReplaceAllString(string(rules), "[10s]"), "for: 1s")
	quick = strings.Replace(quick, "event_age_seconds > 1800", "event_age_seconds > 5", 1)
	quick = strings.Replace(quick, "time() - 20 * 60", "time() - 10", 1)
	quick = strings.Replace(quick, `"freshet.*"}[10s]) > 3`, `"freshet.*"}[1m]) > 3`, 1) // room for four restarts
	type config = map[string]any
	var scrapes []config
	for job, admins := range jobs {
		var targets []string
		for _, admin := range admins {
			targets = append(targets, strings.TrimPrefix(admin, "http://"))
		}
		scrapes = append(scrapes, config{"job_name": job, "static_configs": []config{{"targets": targets}}})
	}
	dir := t.TempDir()
	text, err := yaml.Marshal(config{
		"global":         config{"scrape_interval": "2s", "scrape_timeout": "2s", "evaluation_interval": "1s"},
		"rule_files":     []string{"alerts.yaml"},
		"scrape_configs": scrapes,
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{"alerts.yaml": quick, "prometheus.yaml": string(text)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	free, err := child.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	stage.Serve(t, free[0], "prometheus", "--config.file", filepath.Join(dir, "prometheus.yaml"), "--storage.tsdb.path", filepath.Join(dir, "data"),
		"--web.listen-address", free[0])
	stage.Eventually(t, func() bool {
		response, err := http.Get("http://" + free[0] + "/-/ready")
		if err == nil {
			response.Body.Close()
		}
		return err == nil && response.StatusCode == http.StatusOK
	}, func() string { return "Prometheus is not ready" })
	return prometheus{"http://" + free[0]}
}

type firing struct{ alert, job string }

// firing returns the alerts that fire now.
func (p prometheus) firing(t *testing.T) (list []firing) {
	t.Helper()
	var answer struct {
		Alerts []struct {
			State  string
			Labels map[string]string
		}
	}
	p.ask(t, "/api/v1/alerts", &answer)
	for _, a := range answer.Alerts {
		if a.State == "firing" {
			list = append(list, firing{a.Labels["alertname"], a.Labels["job"]})
		}
	}
	return list
}

// query returns how many series an expression has.
func (p prometheus) query(t *testing.T, expression string) int {
	t.Helper()
	var answer struct{ Result []any }
	p.ask(t, "/api/v1/query?query="+url.QueryEscape(expression), &answer)
	return len(answer.Result)
}

func (p prometheus) ask(t *testing.T, path string, data any) {
	t.Helper()
	response, err := http.Get(p.url + path)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	answer := struct {
		Data  any
		Error string
	}{Data: data}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || answer.Error != "" {
		t.Fatalf("Prometheus answers %s with %v %s", path, err, answer.Error)
	}
}

func alertNames(t *testing.T) (names []string) {
	t.Helper()
	text, err := os.ReadFile("alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(string(text), -1) {
		names = append(names, m[1])
	}
	return names
}
