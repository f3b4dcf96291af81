package main

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

type Order struct {
	ID    string `json:"id"`
	Total int    `json:"total"`
}

// Place returns when all orders are stored. The producer is idempotent by default.
func Place(ctx context.Context, bootstrap string, orders ...Order) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap))
	if err != nil {
		return err
	}
	defer client.Close()

	var records []*kgo.Record
	for _, order := range orders {
		value, err := json.Marshal(order)
		if err != nil {
			return err
		}
		records = append(records, &kgo.Record{Topic: "orders", Key: []byte(order.ID), Value: value})
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// Follow calls handle for each result, as a member of a consumer group, until ctx ends.
func Follow(ctx context.Context, bootstrap string, handle func(*kgo.Record)) error {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(bootstrap),
		kgo.ConsumerGroup("dashboard"),
		kgo.ConsumeTopics("invoices", "shipments", "reminders", "billing_errors", "shipping_errors"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)
	if err != nil {
		return err
	}
	defer client.Close()

	for {
		fetches := client.PollFetches(ctx)
		fetches.EachRecord(handle)
		if ctx.Err() != nil {
			return nil
		}
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("fetch results: %w", err)
		}
	}
}
