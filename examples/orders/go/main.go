package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"time"

	"flotilla.example/clients/go/flotilla"
	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()

	url := cmp.Or(os.Getenv("FLOTILLA_URL"), "http://127.0.0.1:7402")
	client, err := flotilla.NewClient(flotilla.Config{URL: url})
	if err != nil {
		return err
	}
	billing := &Billing{FlotillaURL: url, Client: client, Charge: charge, ReminderDelay: 5 * time.Second}
	webhook, err := flotilla.Webhook(billing.Bill, os.Getenv("WEBHOOK_SECRET"))
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:"+cmp.Or(os.Getenv("WEBHOOK_PORT"), "9900"))
	if err != nil {
		return err
	}
	go http.Serve(listener, webhook)

	bootstrap := cmp.Or(os.Getenv("KAFKA_BOOTSTRAP"), "127.0.0.1:9092")
	if err := Place(ctx, bootstrap, Order{"101", 25}, Order{"102", 5000}); err != nil {
		return err
	}
	worker := make(chan error, 1)
	go func() {
		worker <- Ship(ctx, client, dispatch)
		stop()
	}()
	err = Follow(ctx, bootstrap, func(record *kgo.Record) {
		fmt.Println(record.Topic, string(record.Value))
	})
	stop()
	return errors.Join(err, <-worker)
}

// dispatch stands in for a parcel service.
func dispatch(orderID string) error {
	fmt.Println("shipping order", orderID)
	return nil
}

// charge stands in for a payment provider.
func charge(order Order) error {
	fmt.Println("charging order", order.ID)
	if order.Total > 1000 {
		return errors.New("the payment has failed")
	}
	return nil
}
