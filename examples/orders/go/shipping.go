package main

import (
	"context"
	"errors"

	"flotilla.example/clients/go/flotilla"
)

// Ship pulls shipments from a queue, and calls dispatch with the order id of each, until ctx ends.
func Ship(ctx context.Context, client *flotilla.Client, dispatch func(string) error) error {
	return client.Work(ctx, "shipping", func(_ context.Context, job flotilla.Job) error {
		var shipment struct{ ID string }
		if job.Decode(&shipment) != nil || shipment.ID == "" {
			return flotilla.Reject(errors.New("the shipment has no id")) // a retry cannot help
		}
		return dispatch(shipment.ID) // after an error, Flotilla retries
	})
}
