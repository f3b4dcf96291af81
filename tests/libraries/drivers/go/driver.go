// The driver of the Go library. See ../../README.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"flotilla.example/clients/go/flotilla"
)

type object = map[string]any

var deferrals sync.Map

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := flotilla.NewClient(flotilla.Config{})
	check(err)
	switch words := os.Args[2:]; os.Args[1] {
	case "work":
		var concurrency int
		var timeoutMs, graceMs time.Duration
		_, err := fmt.Sscan(strings.Join(words[1:], " "), &concurrency, &timeoutMs, &graceMs)
		check(err)
		emit(object{"event": "ready"})
		check(client.Work(ctx, words[0], handle, flotilla.Concurrency(concurrency),
			flotilla.Timeout(timeoutMs*time.Millisecond), flotilla.Grace(graceMs*time.Millisecond)))
	case "relay":
		check(client.Work(ctx, words[0], relayTo(client, words[1])))
	case "publish":
		result, err := publish(ctx, client, words[0], words[1], flotilla.Event{ID: strings.Join(words[2:], ""), Payload: "hello"})
		check(err)
		emit(object{"id": result.MessageID, "duplicate": result.Duplicate})
	case "verify":
		emit(verify(words))
	default:
		log.Fatal("unknown command: see tests/libraries/README.md")
	}
}

func handle(ctx context.Context, job flotilla.Job) error {
	var task struct {
		ID, Do string
		Ms     time.Duration
	}
	if err := job.Decode(&task); err != nil {
		return err
	}
	report := func(event string) {
		emit(object{"event": event, "id": task.ID, "attempt": job.Attempt, "at_ms": time.Now().UnixMilli()})
	}
	report("start")
	select {
	case <-time.After(task.Ms * time.Millisecond):
	case <-ctx.Done():
		report("cancelled")
		return context.Cause(ctx)
	}
	switch task.Do {
	case "fail":
		if job.Attempt == 1 {
			panic("boom")
		}
		return errors.New("boom")
	case "reject":
		return flotilla.Reject(errors.New("bad job"))
	case "retry":
		if job.Attempt == 1 {
			return flotilla.RetryAfter(time.Second, errors.New("later"))
		}
	case "defer":
		if count, _ := deferrals.LoadOrStore(task.ID, new(atomic.Int32)); count.(*atomic.Int32).Add(1) <= 3 {
			return flotilla.Defer(100 * time.Millisecond)
		}
	case "hang":
		select {}
	case "crash":
		os.Exit(70)
	}
	report("done")
	return nil
}

func relayTo(client *flotilla.Client, topic string) flotilla.Handler {
	return func(ctx context.Context, job flotilla.Job) error {
		event := flotilla.Event{Payload: job.Value, Key: string(job.Key), Headers: map[string]string{"note": job.Header.Get("note")}}
		if event.Key == "json" {
			var fields map[string]json.RawMessage
			check(job.Decode(&fields))
			event.Payload = fields
		}
		_, err := client.Publish(ctx, topic, event)
		return err
	}
}

func publish(ctx context.Context, client *flotilla.Client, topic, when string, event flotilla.Event) (flotilla.Result, error) {
	switch when {
	case "after":
		return client.PublishAfter(ctx, topic, event, 5*time.Minute)
	case "at":
		return client.PublishAt(ctx, topic, event, time.Now().Add(10*time.Minute))
	default:
		return client.Publish(ctx, topic, event)
	}
}

func verify(secrets []string) (results []bool) {
	webhook, err := flotilla.Webhook(func(context.Context, flotilla.Delivery) error { return nil }, secrets...)
	check(err)
	var deliveries []struct {
		Body    string
		Headers map[string]string
	}
	check(json.NewDecoder(os.Stdin).Decode(&deliveries))
	for _, delivery := range deliveries {
		request := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(delivery.Body))
		for name, value := range delivery.Headers {
			request.Header.Set(name, value)
		}
		response := httptest.NewRecorder()
		webhook.ServeHTTP(response, request)
		results = append(results, response.Code == http.StatusOK)
	}
	return results
}

func emit(value any) {
	check(json.NewEncoder(os.Stdout).Encode(value))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
