//go:build linux

package main

import (
	"encoding/xml"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	if os.Getenv(roleVariable) != "" {
		main()
		return
	}
	m.Run()
}

// Every scenario runs against the real servers; Bun and Centrifugo if they are on PATH. Their figures are not judged.
func TestEveryScenario(t *testing.T) {
	if testing.Short() {
		t.Skip("runs another program")
	}
	if _, err := os.Stat(findNchan()); err != nil {
		t.Skip(`needs nchan, which "make tools" unpacks`)
	}
	dir := t.TempDir()
	binary := filepath.Join(dir, "freshet")
	if out, err := exec.Command("go", "build", "-o", binary, "freshet/cmd/freshet").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	err := run(t.Context(), []string{"-freshet", binary, "-out", dir, "-rounds", "1", "-scale", "0.002", "-duration", "1ms"})
	if err != nil {
		t.Fatal(err)
	}
	table, _ := os.ReadFile(filepath.Join(dir, "comparison.md"))
	if rows := strings.Count(string(table), "\n| "); rows != 118 || strings.Contains(string(table), "NaN") {
		t.Errorf("want 118 rows of figures, got %d:\n%s", rows, table)
	}
}

func TestStreamCheck(t *testing.T) {
	event := func(n int) string { return "id: 1\ndata: " + eventData(n, time.Now()) + "\n\n" }
	inJSON := func(numbers ...int) string {
		var events []string
		for _, n := range numbers {
			events = append(events, `{"data":"`+eventData(n, time.Now())+`"}`)
		}
		return `data: {"publications":[` + strings.Join(events, ",") + "]}\n\n"
	}
	for _, c := range []struct {
		name, text       string
		fromState, valid bool
		delivered        int64
	}{
		{"in order", ": hi\n\n" + event(1) + ":\n" + event(2), false, true, 2},
		{"lost", event(1) + event(3), false, false, 1},
		{"first lost", event(2), false, false, 0},
		{"repeated", event(1) + event(1), false, false, 1},
		{"truncated", event(1)[:100] + "\n\n", false, false, 0},
		{"two lanes", event(1) + "data: " + string(appendEvent(nil, 5, 1, time.Now())) + "\n\n" + event(2), false, true, 3},
		{"in a comment", ": " + eventData(1, time.Now()) + "\n\n", false, true, 0},
		{"JSON in order", "\r\n" + inJSON() + inJSON(1, 2) + inJSON(3), false, true, 3},
		{"lost within JSON", inJSON(1, 3), false, false, 1},
		{"repeated within JSON", inJSON(1, 1), false, false, 1},
		{"from state", event(7) + event(8), true, true, 2},
	} {
		a, s := &audience{fromState: c.fromState}, &stream{}
		var err error
		for i := 0; i < len(c.text) && err == nil; i++ {
			err = a.receive(s, []byte{c.text[i]})
		}
		if (err == nil) != c.valid || a.delivered.Load() != c.delivered {
			t.Errorf("%s: %d delivered, error %v", c.name, a.delivered.Load(), err)
		}
	}
}

func TestTargetOfRate(t *testing.T) {
	for rate, want := range map[float64]string{
		84: "ratio 1.19 | at least 0.85 x " + releaseName + ": missed |",
		90: "ratio 1.11 | at least 0.85 x " + releaseName + ": met |",
	} {
		r := newReport(options{contenders: []contender{{name: "freshet"}, {name: releaseName}}})
		s, m := scenario{peers: onlyRelease}, metric{label: "rate", minRatio: 0.85}
		r.add(s, "freshet", 1, []sample{{m, rate}})
		r.add(s, releaseName, 1, []sample{{m, 100}})
		if !strings.Contains(r.markdown(), want) {
			t.Errorf("no %q in\n%s", want, r.markdown())
		}
	}
}

func TestRatiosPairTheTrialsOfARound(t *testing.T) {
	r := newReport(options{rounds: 3, contenders: []contender{{name: "freshet"}, {name: centrifugoSSEName}}})
	for server, values := range map[string]series{"freshet": {1: 1, 2: 10, 3: 20}, centrifugoSSEName: {2: 20, 3: 60}} {
		for round, value := range values {
			r.add(scenario{peers: ssePeers}, server, round, []sample{{metric{label: "CPU"}, value}})
		}
	}
	const want = "| 40 (20 to 60) in 2 of 3 trials, ratio 2.67 (2.00 to 3.00) |"
	if !strings.Contains(r.markdown(), want) {
		t.Errorf("no %q in\n%s", want, r.markdown())
	}
}

func TestReport(t *testing.T) {
	r := newReport(options{contenders: []contender{{name: "a<b"}, {name: nchanName}, {name: bunName}}})
	won, lost := metric{label: "won", unit: "us", maxRatio: 0.6}, metric{label: "lost", unit: "us", maxRatio: 1}
	for round, v := range []float64{9, 1, 2} {
		r.add(scenario{peers: onlyNchan}, "a<b", round, []sample{{won, v}, {lost, 1000 * v}})
		r.add(scenario{peers: onlyBun}, "a<b", round, []sample{{metric{label: "alone"}, 1}})
		r.add(scenario{peers: onlyNchan}, nchanName, round, []sample{{won, 2 * v}, {lost, 500}})
	}
	for _, want := range []string{
		"| won | 2 us (1 to 9) | 4 us (2 to 18), ratio 2.00 (2.00 to 2.00) |  | at most 0.6 x nchan: met |",
		"| lost | 2,000 us (1,000 to 9,000) | 500 us (500 to 500), ratio 0.25 (0.06 to 0.50) |  | at most 1 x nchan: missed |",
		"| alone | 1 (1 to 1) |  | failed |  |",
	} {
		if !strings.Contains(r.markdown(), want) {
			t.Errorf("no row %q in\n%s", want, r.markdown())
		}
	}
	var chart struct {
		Rects []struct {
			Width string `xml:"width,attr"`
		} `xml:"rect"`
	}
	if err := xml.Unmarshal([]byte(r.chart()), &chart); err != nil {
		t.Fatal(err)
	}
	if got := chart.Rects; len(got) != 6 || got[1].Width != "53.3" || got[2].Width != "106.7" {
		t.Errorf("want a background and five bars, the first 2/18 and 4/18 of 480 wide; got %v", got)
	}
}
