//go:build linux

package main

import "fmt"

// historyScenarios compare a single relay that has history.dir with the last release. The directory
// is under $TMPDIR.
var historyScenarios = []scenario{
	{name: "history-post", run: historyPost, peers: onlyRelease, setup: setup{history: true}},
	{name: "history-keyed", run: historyKeyed, peers: onlyRelease, setup: setup{history: true, settings: keyedRetention}},
	{name: "history-topics", run: historyTopics, peers: onlyRelease, setup: setup{history: true}},
}

func historyPost(t *trial) {
	n := t.scaled(2000)
	cpu, _ := t.deliveryCost(n, 1, n, n)
	label := fmt.Sprintf("With history: CPU per POST and delivery: %s topics, %[1]s events/s", commas(n))
	t.record(metric{label: label, unit: "us", maxRatio: 1.2}, cpu)
}

func historyKeyed(t *trial) { historyRate(t, 1, tickerKeys, "one keyed topic") }

func historyTopics(t *trial) {
	n := t.scaled(2000)
	historyRate(t, n, 0, commas(n)+" topics")
}

func historyRate(t *trial, topics, keys int, label string) {
	_, rate := highestRate(t, topics, keys)
	t.record(metric{label: "With history: sustained rate: " + label, unit: "events/s", minRatio: 0.85}, rate)
}
