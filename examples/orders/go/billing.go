package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"flotilla.example/clients/go/flotilla"
)

// Billing is the webhook to which Flotilla posts each order.
type Billing struct {
	FlotillaURL   string
	Client        *flotilla.Client
	Charge        func(Order) error
	ReminderDelay time.Duration
}

type object = map[string]any

// Bill handles a delivery. All attempts have the same webhook id, so Flotilla stores each write once.
func (b *Billing) Bill(ctx context.Context, delivery flotilla.Delivery) error {
	var order Order
	if delivery.Decode(&order) != nil || order.ID == "" || order.Total <= 0 {
		return flotilla.Reject(errors.New("the order is invalid")) // a retry cannot help
	}
	if err := b.Charge(order); err != nil {
		return err // Flotilla retries
	}
	records := []object{
		{"topic": "invoices", "key": order.ID, "value": order},
		{"topic": "shipments", "key": order.ID, "value": object{"id": order.ID}},
	}
	if err := b.commit(ctx, delivery.WebhookID, records); err != nil {
		return err
	}
	reminder := flotilla.Event{ID: delivery.WebhookID, Payload: object{"id": order.ID}}
	_, err := b.Client.PublishAfter(ctx, "reminders", reminder, b.ReminderDelay)
	return err
}

func (b *Billing) commit(ctx context.Context, transactionID string, records []object) error {
	body, err := json.Marshal(object{"records": records})
	if err != nil {
		return err
	}
	url := b.FlotillaURL + "/v1/transactions/" + transactionID + "/commit"
	request, err := http.NewRequestWithContext(ctx, "POST", url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		return fmt.Errorf("POST %s: %s", url, text)
	}
	return err
}
