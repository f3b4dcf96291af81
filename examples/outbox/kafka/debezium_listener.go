// Package kafka receives the events of outbox tables, as a Kafka consumer or from a push subscription.
package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"flotilla.example/clients/go/debezium"
	"flotilla.example/clients/go/kbpublisher"
)

// Event is an event with a payload of type T.
type Event[T any] struct {
	// ID stays the same when the event is delivered again.
	ID          string
	AggregateID string
	Payload     T
}

// DeadLetter marks an error at which another attempt would not help.
func DeadLetter(err error) error { return permanent{kbpublisher.DeadLetter(err)} }

type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

// DebeziumListener passes events to a function for their type. It gets them with Consume, or as the http.Handler of a push
// subscription.
type DebeziumListener struct {
	http.Handler
	handlers map[string]func(context.Context, debezium.Event[json.RawMessage]) error
}

// NewDebeziumListener returns a listener without functions. Events of types that have no function are acknowledged.
func NewDebeziumListener(options ...kbpublisher.HandlerOption) *DebeziumListener {
	listener := &DebeziumListener{handlers: map[string]func(context.Context, debezium.Event[json.RawMessage]) error{}}
	listener.Handler = debezium.EventHandler(listener.handle, options...)
	return listener
}

// On sets the function for a type of events. An event is acknowledged when the function returns nil. Call On before the
// listener receives events.
func On[T any](listener *DebeziumListener, eventType string, handle func(context.Context, Event[T]) error) {
	listener.handlers[eventType] = func(ctx context.Context, event debezium.Event[json.RawMessage]) error {
		typed := Event[T]{ID: event.ID, AggregateID: event.AggregateID}
		if event.Payload == nil {
			return DeadLetter(fmt.Errorf("%s %s has no payload", eventType, event.ID))
		}
		if err := json.Unmarshal(*event.Payload, &typed.Payload); err != nil {
			return DeadLetter(fmt.Errorf("payload of %s %s: %w", eventType, event.ID, err))
		}
		return handle(ctx, typed)
	}
}

func (l *DebeziumListener) handle(ctx context.Context, event debezium.Event[json.RawMessage]) error {
	if event.Type == "" {
		const setting = "transforms.outbox.table.fields.additional.placement=type:header:eventType"
		return DeadLetter(fmt.Errorf("event %s has no header eventType: the connector needs %s", event.ID, setting))
	}
	if handle, isKnown := l.handlers[event.Type]; isKnown {
		return handle(ctx, event)
	}
	return nil
}
