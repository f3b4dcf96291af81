// Receives the events of a subscription whose endpoint is http://HOST:8080/events.
//
//	WEBHOOK_SECRET=whsec_... go run ./receive
package main

import (
	"context"
	"log"
	"net/http"
	"os"

	"gitlab.com/kavak-it/kbroker-go-sdk/v2/kbpublisher"
)

type order struct {
	ID string `json:"orderId"`
}

func main() {
	http.Handle("/events", kbpublisher.Handler(handle,
		kbpublisher.VerifySignature(os.Getenv("WEBHOOK_SECRET")),
		kbpublisher.Deduplicate(10_000),
	))
	log.Fatal(http.ListenAndServe(":8080", nil))
}

func handle(_ context.Context, message kbpublisher.Message) error {
	if message.IsTest {
		return nil
	}
	if len(message.Payload) == 0 {
		log.Printf("message %s is empty", message.ID) // For example a tombstone, which deletes its key.
		return nil
	}
	var event order
	if err := message.Decode(&event); err != nil {
		return kbpublisher.DeadLetter(err) // Another attempt would not make it valid.
	}
	log.Printf("order %s, published at %s", event.ID, message.PublishTime)
	return nil
}
