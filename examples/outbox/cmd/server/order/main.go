// The order service. It stores each order together with the event that reports it.
package main

import (
	"context"
	"errors"
	"net/http"

	"outbox/order"
	"outbox/service"
)

func main() { service.Main(run) }

func run(ctx context.Context) error {
	url := service.Setting("ORDER_DATABASE_URL", "postgres://postgres:postgres@127.0.0.1:5433/orders")
	database, err := service.OpenDatabase(ctx, url)
	if err != nil {
		return err
	}
	defer database.Close()

	orders := order.Store{Database: database}
	routes := http.NewServeMux()
	routes.HandleFunc("POST /orders", func(w http.ResponseWriter, request *http.Request) { place(w, request, orders) })
	routes.HandleFunc("GET /orders/{id}", func(w http.ResponseWriter, request *http.Request) { find(w, request, orders) })
	return service.Serve(ctx, service.Setting("ORDER_ADDRESS", "127.0.0.1:9000"), database, routes)
}

func place(w http.ResponseWriter, request *http.Request, orders order.Store) {
	var wanted struct {
		ID        string `json:"id"`
		ProductID string `json:"product_id"`
		Quantity  int    `json:"quantity"`
	}
	if err := service.ReadJSON(request, &wanted); err != nil {
		service.WriteError(w, http.StatusBadRequest, err)
		return
	}
	draft := order.Order{ID: wanted.ID, ProductID: wanted.ProductID, Quantity: wanted.Quantity}
	if err := draft.Validate(); err != nil {
		service.WriteError(w, http.StatusBadRequest, err)
		return
	}
	placed, isNew, err := orders.Place(request.Context(), draft)
	switch {
	case errors.Is(err, order.ErrIDTaken):
		service.WriteError(w, http.StatusConflict, err)
	case err != nil:
		service.WriteFailure(w, request, err)
	case isNew:
		service.WriteJSON(w, http.StatusCreated, placed)
	default:
		service.WriteJSON(w, http.StatusOK, placed)
	}
}

func find(w http.ResponseWriter, request *http.Request, orders order.Store) {
	found, err := orders.Find(request.Context(), request.PathValue("id"))
	switch {
	case errors.Is(err, order.ErrNotFound):
		service.WriteError(w, http.StatusNotFound, err)
	case err != nil:
		service.WriteFailure(w, request, err)
	default:
		service.WriteJSON(w, http.StatusOK, found)
	}
}
