// Package outbox writes events to the outbox table of a database.
package outbox

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Event is published after its transaction is committed.
type Event struct {
	// AggregateType is the topic of the event.
	AggregateType string
	// AggregateID is the key of the event. Events with the same key stay in order.
	AggregateID string
	Type        string
	Payload     any
}

// Write stores an event. The transaction has to be that of the change that the event reports.
func Write(ctx context.Context, tx pgx.Tx, event Event) error {
	payload, err := json.Marshal(event.Payload)
	if err != nil {
		return fmt.Errorf("payload of %s: %w", event.Type, err)
	}
	const insert = `INSERT INTO outbox (id, aggregateid, aggregatetype, type, payload) VALUES (gen_random_uuid(), $1, $2, $3, $4)`
	if _, err := tx.Exec(ctx, insert, event.AggregateID, event.AggregateType, event.Type, payload); err != nil {
		return fmt.Errorf("write %s to the outbox: %w", event.Type, err)
	}
	return nil
}
