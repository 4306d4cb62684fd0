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

// Every scenario runs against the real servers; Bun's if it is on PATH. Their figures are not judged.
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
	if rows := strings.Count(string(table), "\n| "); rows != 111 || strings.Contains(string(table), "NaN") {
		t.Errorf("want 111 rows of figures, got %d:\n%s", rows, table)
	}
}

func TestStreamCheck(t *testing.T) {
	event := func(n int) string { return "id: 1\ndata: " + eventData(n, time.Now()) + "\n\n" }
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
	for rate, want := range map[float64]string{84: "| 0.84 | 0.85: missed |", 90: "| 0.90 | 0.85: met |"} {
		r := newReport(options{contenders: []contender{{name: "freshet"}, {name: releaseName}}})
		m := metric{label: "rate", peer: releaseName, minRatio: 0.85}
		r.add("freshet", []sample{{m, rate}})
		r.add(releaseName, []sample{{m, 100}})
		if !strings.Contains(r.markdown(), want) {
			t.Errorf("no %q in\n%s", want, r.markdown())
		}
	}
}

func TestReport(t *testing.T) {
	r := newReport(options{contenders: []contender{{name: "a<b"}, {name: nchanName}, {name: bunName}}})
	won, lost := metric{label: "won", unit: "us", peer: nchanName, maxRatio: 0.6}, metric{label: "lost", unit: "us", peer: nchanName, maxRatio: 1}
	for _, v := range []float64{9, 1, 2} {
		r.add("a<b", []sample{{won, v}, {lost, 1000 * v}, {metric{label: "alone", peer: bunName}, 1}})
		r.add(nchanName, []sample{{won, 2 * v}, {lost, 500}})
	}
	for _, want := range []string{
		"| won | 2 us (1 to 9) | 4 us (2 to 18) |  | 0.50 | 0.6: met |",
		"| lost | 2,000 us (1,000 to 9,000) | 500 us (500 to 500) |  | 4.00 | 1: missed |",
		"| alone | 1 (1 to 1) |  | failed |  |  |",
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
