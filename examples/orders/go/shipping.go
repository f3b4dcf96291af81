package main

import (
	"context"
	"encoding/json"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Ship pulls shipments from a queue, and calls dispatch with the order id of each, until ctx ends.
func Ship(ctx context.Context, bootstrap string, dispatch func(string) error) error {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(bootstrap),
		kgo.ShareGroup("shipping"),
		kgo.ConsumeTopics("shipments"),
		kgo.ShareMaxRecords(10), // the leases of a fetch start at once
	)
	if err != nil {
		return err
	}
	defer client.Close()

	for {
		fetches := client.PollFetches(ctx)
		fetches.EachRecord(func(record *kgo.Record) {
			record.Ack(handleShipment(record.Value, dispatch))
		})
		if ctx.Err() != nil {
			return nil
		}
		if err := fetches.Err(); err != nil {
			log.Printf("cannot use the queue: %v", err) // an unsettled message comes again
		}
	}
}

func handleShipment(value []byte, dispatch func(string) error) kgo.AckStatus {
	var shipment struct{ ID string }
	if err := json.Unmarshal(value, &shipment); err != nil || shipment.ID == "" {
		return kgo.AckReject // a retry cannot help
	}
	if err := dispatch(shipment.ID); err != nil {
		log.Printf("cannot ship order %s: %v", shipment.ID, err)
		return kgo.AckRelease // Flotilla retries
	}
	return kgo.AckAccept
}
