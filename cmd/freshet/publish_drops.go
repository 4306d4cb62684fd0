package main

import (
	"bytes"
	"sync/atomic"

	"github.com/tidwall/gjson"

	"freshet/cmd/freshet/cli"
)

// A dropReport tells of the events that were dropped for their version: of the first at once, since the
// input may never end, and of their number at the end.
type dropReport struct {
	terminal *cli.Terminal
	count    atomic.Uint64
}

// add counts the drops in the receipt of an event or a batch.
func (d *dropReport) add(receipt []byte) {
	if !bytes.Contains(receipt, []byte(`"outdated"`)) { // much cheaper than parsing each result
		return
	}
	whole := gjson.ParseBytes(receipt)
	dropped := whole.Get("results.#(outdated==true)#").Array()
	if whole.Get("outdated").Bool() {
		dropped = append(dropped, whole)
	}
	for _, result := range dropped {
		if d.count.Add(1) == 1 {
			sayAboveProgress(d.terminal, "an event for "+result.Get("topic").Str+" was dropped as outdated: it needs a higher version")
		}
	}
}

func (d *dropReport) finish() {
	if n := d.count.Load(); n > 1 {
		d.terminal.Say("%s events in all were dropped as outdated", thousands(n))
	}
}
