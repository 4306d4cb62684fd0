package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"freshet/cmd/freshet/cli"
	"freshet/origin"
	"freshet/origin/batch"
	"freshet/origin/sse"
)

// runBatch publishes items that name their own topics, from a file or standard input.
func (p *publication) runBatch(ctx context.Context, t *cli.Terminal, args []string) error {
	if len(args) > 1 || p.event.ID != "" || p.event.Type != "" || p.event.Key != "" {
		return cli.Misuse("-batch takes one FILE, whose items have their own topic, id, event and key")
	}
	in := publishInput{"standard input", t.Stdin, jsonItems}
	if p.sse {
		in.items = func(from io.Reader) iter.Seq2[origin.Item, error] { return asItems(sseEvents(from)) }
	}
	if len(args) == 1 && args[0] != "-" {
		file, err := os.Open(args[0])
		if err != nil {
			return err
		}
		defer file.Close()
		in.name, in.text = args[0], file
	} else if t.Keyboard {
		t.Say(`type items such as {"topic":"news","data":"hello"}, one a line; Ctrl-D ends`)
	}
	publisher, err := p.publisher(t)
	if err != nil {
		return err
	}
	defer publisher.Client.CloseIdleConnections()

	if p.snapshot {
		listed, err := p.publishSnapshot(ctx, in, publisher.Batcher())
		if err == nil {
			fmt.Fprintln(t.Stdout, "snapshot committed:", listed, "listed")
		}
		return err
	}
	listing := rate.Sometimes{First: 10, Interval: time.Second}
	refused := 0
	batcher := publisher.Batcher()
	batcher.Refused = func(e *origin.PublishError) {
		refused++
		listing.Do(func() { sayAboveProgress(t, e.Error()) })
	}
	switch err := p.pump(ctx, t, in, batcher); {
	case err != nil:
		return err
	case refused > 0:
		return fmt.Errorf("%d refused, %d committed", refused, batcher.Acked())
	}
	fmt.Fprintln(t.Stdout, batcher.Acked(), "committed")
	return nil
}

// jsonItems yields the items of JSON lines or a JSON array, and at last an error if there is one.
func jsonItems(from io.Reader) iter.Seq2[origin.Item, error] {
	return func(yield func(origin.Item, error) bool) {
		items := batch.NewReader(from)
		for {
			var it origin.Item
			err := items.Read(&it)
			it.Event.Data = slices.Clone(it.Event.Data)
			if err == io.EOF || !yield(it, err) || err != nil {
				return
			}
		}
	}
}

// checkItem names an item that is invalid, or that could not be read because of err.
func checkItem(number int, it origin.Item, err error) error {
	for i := 0; err == nil && i < len(it.Topics); i++ {
		_, err = sse.ParsePublishedTopic(it.Topics[i])
	}
	if err == nil {
		err = it.Event.Validate()
	}
	if field, ok := errors.AsType[*sse.FieldError](err); ok {
		return fmt.Errorf("item %d: %s %s", number, field.Field, field.Reason)
	} else if err != nil {
		return fmt.Errorf("item %d: %w", number, err)
	}
	return nil
}
