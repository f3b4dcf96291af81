// The inventory service. It shows the products and their stock, which the inventory worker changes.
package main

import (
	"context"
	"errors"
	"net/http"

	"outbox/inventory"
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

	store := inventory.Store{Database: database}
	routes := http.NewServeMux()
	routes.HandleFunc("GET /products", func(w http.ResponseWriter, request *http.Request) {
		products, err := store.Products(request.Context())
		answer(w, request, products, err)
	})
	routes.HandleFunc("GET /products/{id}", func(w http.ResponseWriter, request *http.Request) {
		product, err := store.Product(request.Context(), request.PathValue("id"))
		answer(w, request, product, err)
	})
	return service.Serve(ctx, service.Setting("INVENTORY_ADDRESS", "127.0.0.1:8000"), database, routes)
}

func answer(w http.ResponseWriter, request *http.Request, value any, err error) {
	switch {
	case errors.Is(err, inventory.ErrNotFound):
		service.WriteError(w, http.StatusNotFound, err)
	case err != nil:
		service.WriteFailure(w, request, err)
	default:
		service.WriteJSON(w, http.StatusOK, value)
	}
}
