// Package order places orders.
package order

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"

	"outbox/outbox"
)

// PlacedEvent is the type of the event that reports a new order. Its payload is the Order.
const PlacedEvent = "OrderPlaced"

var (
	// ErrNotFound means that no order has the id.
	ErrNotFound = errors.New("there is no such order")
	// ErrIDTaken means that another order has the id.
	ErrIDTaken = errors.New("another order has this id")
)

// Order is an order of one product.
type Order struct {
	// ID is a UUID. A client that chooses it can repeat a request safely.
	ID        string    `json:"id"`
	ProductID string    `json:"product_id"`
	Quantity  int       `json:"quantity"`
	PlacedAt  time.Time `json:"placed_at"`
}

// Validate returns what is wrong with an order that a client wants to place.
func (o Order) Validate() error {
	if o.ID != "" && !isUUID(o.ID) {
		return fmt.Errorf("id is not a UUID: %q", o.ID)
	}
	if o.ProductID == "" || len(o.ProductID) > 255 {
		return errors.New("product_id needs 1 to 255 bytes")
	}
	if o.Quantity < 1 || o.Quantity > 1000 {
		return fmt.Errorf("quantity is not a number from 1 to 1000: %d", o.Quantity)
	}
	return nil
}

// Store keeps the orders in a database.
type Store struct{ Database *pgxpool.Pool }

// Place stores an order and its event, or neither. If the order was placed before, Place returns it and false.
func (s Store) Place(ctx context.Context, order Order) (placed Order, isNew bool, err error) {
	err = pgx.BeginFunc(ctx, s.Database, func(tx pgx.Tx) error {
		const insert = `INSERT INTO orders (id, product_id, quantity) VALUES (coalesce(nullif($1, '')::uuid, gen_random_uuid()), $2, $3)
			ON CONFLICT (id) DO NOTHING RETURNING id, product_id, quantity, placed_at`
		var err error
		if placed, err = readOrder(tx.QueryRow(ctx, insert, order.ID, order.ProductID, order.Quantity)); err != nil {
			return err
		}
		isNew = true
		return outbox.Write(ctx, tx, outbox.Event{AggregateType: "order", AggregateID: placed.ID, Type: PlacedEvent, Payload: placed})
	})
	if errors.Is(err, ErrNotFound) {
		placed, err = s.Find(ctx, order.ID)
		if err == nil && (placed.ProductID != order.ProductID || placed.Quantity != order.Quantity) {
			err = ErrIDTaken
		}
	}
	return placed, isNew && err == nil, err
}

// Find returns the order with an id.
func (s Store) Find(ctx context.Context, id string) (Order, error) {
	if !isUUID(id) {
		return Order{}, ErrNotFound
	}
	const query = `SELECT id, product_id, quantity, placed_at FROM orders WHERE id = $1`
	return readOrder(s.Database.QueryRow(ctx, query, id))
}

func readOrder(row pgx.Row) (Order, error) {
	var order Order
	err := row.Scan(&order.ID, &order.ProductID, &order.Quantity, &order.PlacedAt)
	if errors.Is(err, pgx.ErrNoRows) {
		return order, ErrNotFound
	}
	if err != nil {
		return order, fmt.Errorf("orders: %w", err)
	}
	return order, nil
}

func isUUID(text string) bool { return new(pgtype.UUID).Scan(text) == nil }
