// Receives the changes of the table measurements from a push subscription, and prints them.
//
//	go run .
package main

import (
	"context"
	"log"
	"net/http"

	"flotilla.example/clients/go/debezium"
)

type measurement struct {
	ID          int
	Integration string
	Value       float64
}

func main() {
	http.Handle("/measurements", debezium.Handler(handle))
	log.Fatal(http.ListenAndServe("127.0.0.1:9900", nil))
}

func handle(_ context.Context, change debezium.Change[measurement]) error {
	switch change.Op {
	case debezium.Delete:
		log.Printf("measurement %d was deleted", change.Before.ID)
	case debezium.Truncate:
		log.Print("all measurements were deleted")
	default:
		log.Printf("measurement %d of %s is %g", change.After.ID, change.After.Integration, change.After.Value)
	}
	return nil
}
