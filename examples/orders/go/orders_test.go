package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"flotilla.example/clients/go/flotilla"
	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/twmb/franz-go/pkg/kgo"
)

const secret = "whsec_b25seSBmb3IgdGhlIHRlc3RzIG9mIG9yZGVycyEh"

var (
	binary  = cmp.Or(os.Getenv("FLOTILLA_BIN"), "flotilla")
	port, _ = strconv.Atoi(cmp.Or(os.Getenv("FLOTILLA_PORT"), "20000"))
	kafka   = address(4)
	url     = "http://" + address(2)
)

func TestOrdersAreBilledOrDeadLettered(t *testing.T) {
	var mutex sync.Mutex
	charges := map[string]int{}
	start(t, func(order Order) error {
		mutex.Lock()
		defer mutex.Unlock()
		charges[order.ID]++
		if order.ID == "failing" || charges[order.ID] == 1 {
			return errors.New("the payment has failed")
		}
		return nil
	})
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()

	check(t, Place(ctx, kafka, Order{"flaky", 25}, Order{"failing", 25}, Order{"invalid", 0}))
	want := []string{"billing_errors failing", "billing_errors invalid", "invoices flaky", "reminders flaky", "shipments flaky"}
	var results []string
	check(t, Follow(ctx, kafka, func(record *kgo.Record) {
		var order Order
		check(t, json.Unmarshal(record.Value, &order))
		if results = append(results, record.Topic+" "+order.ID); len(results) == len(want) {
			stop()
		}
	}))

	mutex.Lock()
	defer mutex.Unlock()
	slices.Sort(results)
	if !slices.Equal(results, want) || !maps.Equal(charges, map[string]int{"flaky": 2, "failing": 3}) {
		t.Errorf("results %q, charges %v", results, charges)
	}
}

func TestShipmentsAreRetriedOrDeadLettered(t *testing.T) {
	client := startNode(t)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	attempts := map[string]int{}
	worker := make(chan error, 1)
	go func() {
		worker <- Ship(ctx, client, func(id string) error {
			if attempts[id]++; id == "failing" || attempts[id] == 1 {
				return errors.New("the parcel service is busy")
			}
			return nil
		})
	}()

	for _, shipment := range []string{`{"id":"flaky"}`, `{"id":"failing"}`, `{}`} {
		_, err := client.Publish(ctx, "shipments", flotilla.Event{Payload: shipment})
		check(t, err)
	}
	want := []string{`{"id":"failing"}`, `{}`}
	var deadLetters []string
	check(t, Follow(ctx, kafka, func(record *kgo.Record) {
		if record.Topic == "shipping_errors" {
			deadLetters = append(deadLetters, string(record.Value))
		}
		if len(deadLetters) == len(want) {
			stop()
		}
	}))

	check(t, <-worker)
	slices.Sort(deadLetters)
	if !slices.Equal(deadLetters, want) || !maps.Equal(attempts, map[string]int{"flaky": 2, "failing": 3}) {
		t.Errorf("dead letters %q, attempts %v", deadLetters, attempts)
	}
}

func TestRepeatedDeliveryWritesOneInvoice(t *testing.T) {
	billing := start(t, charge)
	for range 2 {
		if response := deliver(t, billing, `{"id":"101","total":25}`, secret); response.Code != 200 {
			t.Fatalf("status %d", response.Code)
		}
	}
	response, err := http.Get(url + "/v1/topics/invoices/records")
	check(t, err)
	defer response.Body.Close()
	var invoices struct{ Records []any }
	check(t, json.NewDecoder(response.Body).Decode(&invoices))
	if len(invoices.Records) != 1 {
		t.Errorf("invoices %v", invoices.Records)
	}
}

func TestInvalidOrderIsNotRetried(t *testing.T) {
	response := deliver(t, start(t, charge), "not JSON", secret)
	if response.Header().Get("X-KB-Disposition") != "dead-letter" {
		t.Errorf("headers %v", response.Header())
	}
}

func TestWrongSignatureIsRefused(t *testing.T) {
	response := deliver(t, start(t, charge), `{"id":"101","total":25}`, "whsec_b3RoZXIh")
	if response.Code != 403 {
		t.Errorf("status %d", response.Code)
	}
}

// start runs a node and the webhook until the test ends.
func start(t *testing.T, charge func(Order) error) http.Handler {
	billing := &Billing{url, startNode(t), charge, 2 * time.Second}
	webhook, err := flotilla.Webhook(billing.Bill, secret)
	check(t, err)
	listener, err := net.Listen("tcp", address(5))
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	go http.Serve(listener, webhook)
	return webhook
}

func startNode(t *testing.T) *flotilla.Client {
	directory := t.TempDir()
	check(t, os.Mkdir(directory+"/secrets", 0o700))
	check(t, os.WriteFile(directory+"/secrets/webhook", []byte(secret), 0o600))
	node := exec.Command(binary, "dev", "--nodes=1", fmt.Sprint("--base-port=", port),
		"--data-dir="+directory, "--set=listen.kafka="+kafka, "--set=listen.connect=off")
	node.Stderr = t.Output()
	stdout, err := node.StdoutPipe()
	check(t, err)
	check(t, node.Start())
	t.Cleanup(func() {
		node.Process.Signal(os.Interrupt)
		node.Wait()
	})
	if line, _ := bufio.NewReader(stdout).ReadString('\n'); !strings.HasPrefix(line, "ready:") {
		t.Fatal("the node has not started")
	}
	t.Setenv("WEBHOOK_PORT", strconv.Itoa(port+5))
	apply := exec.Command(binary, "apply", "--file=../topics.yaml", "--bootstrap="+address(0))
	apply.Stderr = t.Output()
	check(t, apply.Run())
	client, err := flotilla.NewClient(flotilla.Config{URL: url})
	check(t, err)
	return client
}

// deliver calls the webhook as Flotilla does.
func deliver(t *testing.T, billing http.Handler, body, secret string) *httptest.ResponseRecorder {
	webhook, err := webhooks.NewWebhook(secret)
	check(t, err)
	now := time.Now()
	signature, err := webhook.Sign("delivery-1", now, []byte(body))
	check(t, err)
	request := httptest.NewRequest("POST", "/", strings.NewReader(body))
	request.Header.Set("webhook-id", "delivery-1")
	request.Header.Set("webhook-timestamp", fmt.Sprint(now.Unix()))
	request.Header.Set("webhook-signature", signature)
	response := httptest.NewRecorder()
	billing.ServeHTTP(response, request)
	return response
}

func address(portOffset int) string {
	return fmt.Sprint("127.0.0.1:", port+portOffset)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
