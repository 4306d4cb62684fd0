// Publishes the items on standard input, for TestPublishersAgree. The arguments are an API and relays.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"

	"freshet/origin"
)

func main() {
	ctx := context.Background()
	publisher := &origin.Publisher{Relays: os.Args[2:], Token: os.Getenv("FRESHET_TOKEN")}
	batcher, stream := publisher.Batcher(), publisher.Stream(os.Getenv("TOPIC"))
	stream.Acknowledged = func(_ uint64, id string) { fmt.Println(id) }
	var failure error
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var item struct{ Topic, Data string }
		err := input.Decode(&item)
		if err != nil {
			log.Fatal(err)
		}
		e := origin.Event{Data: []byte(item.Data)}
		switch os.Args[1] {
		case "Publish":
			_, err = publisher.Publish(ctx, item.Topic, e)
		case "Stream":
			_, err = stream.Send(ctx, e)
		case "Batcher":
			err = batcher.Send(ctx, item.Topic, e)
		}
		if err != nil {
			log.Print(err)
			failure = err
		}
	}
	if err := errors.Join(failure, batcher.Close(ctx), stream.Close(ctx)); err != nil {
		log.Fatal(err)
	}
}
