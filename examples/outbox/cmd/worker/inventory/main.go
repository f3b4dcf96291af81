// The inventory worker. It reserves the products of each order that the order service reports.
package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"flotilla.example/clients/go/kbpublisher"

	"outbox/inventory"
	"outbox/kafka"
	"outbox/order"
	"outbox/service"
)

func main() { service.Main(run) }

func run(ctx context.Context) error {
	url := service.Setting("INVENTORY_DATABASE_URL", "postgres://postgres:postgres@127.0.0.1:5432/inventory")
	database, err := service.OpenDatabase(ctx, url)
	if err != nil {
		return err
	}
	defer database.Close()

	worker := worker{inventory.Store{Database: database}}
	listener := kafka.NewDebeziumListener()
	kafka.On(listener, order.PlacedEvent, worker.onOrderPlaced)
	routes := http.NewServeMux()
	if brokers := service.Setting("KAFKA_BROKERS", ""); brokers != "" {
		consuming, stop := context.WithCancel(ctx)
		var consumer sync.WaitGroup
		consumer.Go(func() { listener.Consume(consuming, strings.Split(brokers, ","), "inventory-worker", "order") })
		defer consumer.Wait()
		defer stop()
	} else {
		routes.Handle("POST /events", listener)
	}
	return service.Serve(ctx, service.Setting("WORKER_ADDRESS", "127.0.0.1:8001"), database, routes)
}

type worker struct{ inventory inventory.Store }

func (w worker) onOrderPlaced(ctx context.Context, event kafka.Event[order.Order]) error {
	placed := event.Payload
	isNew, err := w.inventory.Reserve(ctx, event.ID, inventory.Reservation{
		OrderID: placed.ID, ProductID: placed.ProductID, Quantity: placed.Quantity,
	})
	switch {
	case errors.Is(err, inventory.ErrNotFound), service.IsRefused(err):
		return kafka.DeadLetter(err)
	case err != nil:
		// With status 503, the events wait until the database is back. They do not use up their attempts.
		return kbpublisher.RetryAfter(time.Second, err)
	case !isNew:
		slog.Info("ignored a repeated event", "event", event.ID, "order", placed.ID)
	default:
		slog.Info("reserved", "order", placed.ID, "product", placed.ProductID, "quantity", placed.Quantity)
	}
	return nil
}
