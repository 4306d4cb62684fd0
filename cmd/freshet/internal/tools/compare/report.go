//go:build linux

package main

import (
	"cmp"
	"fmt"
	"html"
	"maps"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"freshet/cmd/freshet/internal/measure"
)

// A metric is what a row of the report measures. Lower is better, except for rates.
type metric struct {
	label, unit string
	maxRatio    float64 // target relative to the scenario's first peer; 0: none
	minRatio    float64 // the same for a rate
	maxValue    float64 // absolute target; 0: none
	detail      bool    // explains another row, and gets neither a ratio nor bars
}

type sample struct {
	metric
	value float64
}

// A series is one server's values of a metric, by round. It lacks the rounds whose trial failed.
type series map[int]float64

func (s series) quantile(q float64) float64 { return quantile(slices.Collect(maps.Values(s)), q) }

type row struct {
	metric
	scenario scenario
	values   map[string]series // by server
}

type report struct {
	caption  string
	rounds   int
	servers  []string // freshet's binaries, then the peers
	rows     []row
	failures []error
}

func newReport(o options) *report {
	var system unix.Utsname
	_ = unix.Uname(&system)
	kernel, _, _ := strings.Cut(unix.ByteSliceToString(system.Release[:]), "-")
	r := &report{rounds: o.rounds}
	r.caption = fmt.Sprintf("Median and range, n = %d; lower is better, except for rates. %d cores of %s, Linux %s.",
		o.rounds, runtime.GOMAXPROCS(0), cmp.Or(measure.ProcField("cpuinfo", "model name"), runtime.GOARCH), kernel)
	for _, c := range o.contenders {
		r.servers = append(r.servers, c.name)
	}
	return r
}

func (r *report) add(from scenario, server string, round int, samples []sample) {
	for _, s := range samples {
		i := slices.IndexFunc(r.rows, func(known row) bool { return known.metric == s.metric && known.scenario.name == from.name })
		if i < 0 {
			i = len(r.rows)
			r.rows = append(r.rows, row{metric: s.metric, scenario: from, values: map[string]series{}})
		}
		values := r.rows[i].values
		if values[server] == nil {
			values[server] = series{}
		}
		values[server][round] = s.value
	}
}

func (r *report) markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "| | %s | Target |\n|%s\n", strings.Join(r.servers, " | "), strings.Repeat("---|", len(r.servers)+2))
	for _, row := range r.rows {
		cells := []string{row.label}
		for _, server := range r.servers {
			cells = append(cells, r.cell(row, server))
		}
		fmt.Fprintf(&b, "| %s | %s |\n", strings.Join(cells, " | "), r.judge(row))
	}
	fmt.Fprintf(&b, "\n%s\n", r.caption)
	fmt.Fprintf(&b, "A ratio is a median divided by that of %s. Its range is that of the single rounds' ratios.\n", r.servers[0])
	for _, err := range r.failures {
		fmt.Fprintf(&b, "\nFailed and not counted: %v\n", err)
	}
	return b.String()
}

// cell returns a server's figure, and its ratio to the first server's.
func (r *report) cell(row row, server string) string {
	if !row.scenario.includes(server) {
		return ""
	}
	text := r.summary(row.values[server], row.unit)
	if row.detail || server == r.servers[0] {
		return text
	}
	// Only rounds that both servers completed are compared.
	ours, theirs, ratios := series{}, series{}, series{}
	for round, value := range row.values[server] {
		base := row.values[r.servers[0]][round]
		if base > 0 {
			ours[round], theirs[round] = base, value
			ratios[round] = value / base
		}
	}
	if len(ratios) == 0 {
		return text
	}
	text += fmt.Sprintf(", ratio %.2f", theirs.quantile(0.5)/ours.quantile(0.5))
	if len(ratios) > 1 {
		text += fmt.Sprintf(" (%.2f to %.2f)", ratios.quantile(0), ratios.quantile(1))
	}
	return text
}

// judge says whether the first server met a row's target. It returns "" if there is none, or no figure to judge.
func (r *report) judge(row row) string {
	verdict := func(met bool) string {
		if met {
			return "met"
		}
		return "missed"
	}
	ours := row.values[r.servers[0]].quantile(0.5)
	if row.maxValue > 0 {
		return fmt.Sprintf("at most %g: %s", row.maxValue, verdict(ours <= row.maxValue))
	}
	if len(row.scenario.peers) == 0 {
		return ""
	}
	peer := row.scenario.peers[0]
	ratio := ours / row.values[peer].quantile(0.5)
	switch {
	case math.IsNaN(ratio):
		return ""
	case row.maxRatio > 0:
		return fmt.Sprintf("at most %g x %s: %s", row.maxRatio, peer, verdict(ratio <= row.maxRatio))
	case row.minRatio > 0:
		return fmt.Sprintf("at least %g x %s: %s", row.minRatio, peer, verdict(ratio >= row.minRatio))
	}
	return ""
}

// chart draws an SVG with a bar for each median and a line for its range. Each metric has its own
// scale, starting at zero. The manual shows this chart, so the last release is only in the table.
func (r *report) chart() string {
	const width, margin, barLeft, barWidth, line = 890, 16, 160, 480, 18
	var b strings.Builder
	drawn := slices.DeleteFunc(slices.Clone(r.servers), func(server string) bool { return server == releaseName })
	y := margin
	text := func(x float64, weight, s string) {
		fmt.Fprintf(&b, `<text x="%.0f" y="%d" font-weight="%s">%s</text>`+"\n", x, y+11, weight, html.EscapeString(s))
	}
	for _, row := range r.rows {
		if row.detail {
			continue
		}
		text(margin, "bold", row.label)
		y += line
		servers := slices.DeleteFunc(slices.Clone(drawn), func(server string) bool { return !row.scenario.includes(server) })
		highest := math.SmallestNonzeroFloat64
		for _, server := range servers {
			for _, value := range row.values[server] {
				highest = max(highest, value)
			}
		}
		for _, server := range servers {
			values, color := row.values[server], "#2f81d6"
			if isOtherProduct(server) {
				color = "#b4bcc6"
			}
			text(margin, "normal", server)
			end := float64(barLeft)
			if len(values) > 0 {
				length := func(q float64) float64 { return values.quantile(q) / highest * barWidth }
				end += length(1)
				fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%.1f" height="14" fill="%s"/>`+"\n", barLeft, y, length(0.5), color)
				fmt.Fprintf(&b, `<path d="M%.1f %dH%.1f" stroke="#1f2328"/>`+"\n", barLeft+length(0), y+7, end)
			}
			text(end+8, "normal", r.summary(values, row.unit))
			y += line
		}
		y += line / 2
	}
	text(margin, "normal", r.caption)
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img"
 font-family="sans-serif" font-size="12" fill="#1f2328">
<title>Benchmark of %s</title>
<rect width="100%%" height="100%%" fill="#fff"/>
%s</svg>
`, width, y+line+margin, html.EscapeString(strings.Join(drawn, ", ")), b.String())
}

// summary formats the median and the range, and says if trials are missing from them.
func (r *report) summary(values series, unit string) string {
	if len(values) == 0 {
		return "failed"
	}
	text := strings.TrimSpace(figure(values.quantile(0.5)) + " " + unit)
	if len(values) > 1 {
		text += fmt.Sprintf(" (%s to %s)", figure(values.quantile(0)), figure(values.quantile(1)))
	}
	if len(values) < r.rounds {
		text += fmt.Sprintf(" in %d of %d trials", len(values), r.rounds)
	}
	return text
}

// quantile interpolates between the nearest ranks. It returns NaN for no values.
func quantile(values []float64, q float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	rank, fraction := math.Modf(q * float64(len(sorted)-1))
	low, high := sorted[int(rank)], sorted[min(int(rank)+1, len(sorted)-1)]
	return low + fraction*(high-low)
}

func figure(v float64) string {
	if v >= 100 {
		return commas(int(math.Round(v)))
	}
	return fmt.Sprintf("%.3g", v)
}

func commas(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", commas(n/1000), n%1000)
}
