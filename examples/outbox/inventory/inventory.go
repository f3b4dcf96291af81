// Package inventory keeps the products and their stock.
package inventory

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"outbox/outbox"
)

// ErrNotFound means that no product has the id.
var ErrNotFound = errors.New("there is no such product")

const foreignKeyViolation = "23503"

// Product is a product and how many of it are available.
type Product struct {
	ID    string `json:"id"`
	Name  string `json:"name"`
	Stock int    `json:"stock"`
}

// Reservation takes products out of the stock for an order.
type Reservation struct {
	OrderID   string `json:"order_id"`
	ProductID string `json:"product_id"`
	Quantity  int    `json:"quantity"`
}

// Store keeps the products in a database.
type Store struct{ Database *pgxpool.Pool }

// Products returns all products.
func (s Store) Products(ctx context.Context) ([]Product, error) {
	rows, err := s.Database.Query(ctx, `SELECT id, name, stock FROM products ORDER BY id`)
	if err != nil {
		return nil, fmt.Errorf("products: %w", err)
	}
	products, err := pgx.CollectRows(rows, pgx.RowToStructByPos[Product])
	if err != nil {
		return nil, fmt.Errorf("products: %w", err)
	}
	return products, nil
}

// Product returns the product with an id.
func (s Store) Product(ctx context.Context, id string) (Product, error) {
	var product Product
	row := s.Database.QueryRow(ctx, `SELECT id, name, stock FROM products WHERE id = $1`, id)
	err := row.Scan(&product.ID, &product.Name, &product.Stock)
	if errors.Is(err, pgx.ErrNoRows) {
		return product, ErrNotFound
	}
	if err != nil {
		return product, fmt.Errorf("product %s: %w", id, err)
	}
	return product, nil
}

// Reserve changes the stock because of an event. If the event did so before, Reserve changes nothing and returns false.
func (s Store) Reserve(ctx context.Context, eventID string, reservation Reservation) (isNew bool, err error) {
	err = pgx.BeginFunc(ctx, s.Database, func(tx pgx.Tx) error {
		// The event is stored in the transaction of the change. So the change happens once, however often the event comes.
		const insert = `INSERT INTO reservations (event_id, order_id, product_id, quantity)
			VALUES ($1, $2, $3, $4) ON CONFLICT (event_id) DO NOTHING`
		inserted, err := tx.Exec(ctx, insert, eventID, reservation.OrderID, reservation.ProductID, reservation.Quantity)
		var refusal *pgconn.PgError
		if errors.As(err, &refusal) && refusal.Code == foreignKeyViolation {
			return fmt.Errorf("%w: %s", ErrNotFound, reservation.ProductID)
		}
		if err != nil {
			return fmt.Errorf("reserve for event %s: %w", eventID, err)
		}
		if isNew = inserted.RowsAffected() == 1; !isNew {
			return nil
		}
		const update = `UPDATE products SET stock = stock - $1 WHERE id = $2`
		if _, err := tx.Exec(ctx, update, reservation.Quantity, reservation.ProductID); err != nil {
			return fmt.Errorf("stock of %s: %w", reservation.ProductID, err)
		}
		return outbox.Write(ctx, tx, outbox.Event{
			AggregateType: "inventory", AggregateID: reservation.ProductID, Type: "StockReserved", Payload: reservation,
		})
	})
	return isNew && err == nil, err
}
