package kbpublisher

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// handled is what the function of a handler was called with.
type handled struct {
	id, payload string
	attempt     int
}

func TestReceiveFromRealNode(t *testing.T) {
	n := newNode(t)
	n.waitUntilReady(t)
	secret := "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	secrets := filepath.Join(n.dir, "data", "secrets")
	if err := os.MkdirAll(secrets, 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(secrets, "billing"), secret)
	calls := make(chan handled, 100)
	handler := Handler(func(_ context.Context, message Message) error {
		call := handled{message.ID, string(message.Payload), message.Attempt}
		calls <- call
		switch {
		case call.id == "flaky" && call.attempt == 1:
			return errors.New("not yet")
		case call.id == "invalid":
			return DeadLetter(errors.New("no such customer"))
		}
		return nil
	}, VerifySignature(secret), Deduplicate(100))
	server := httptest.NewServer(handler)
	defer server.Close()

	n.run(t, "topic", "create", "orders")
	n.run(t, "subscription", "create", "billing", "--topic", "orders", "--endpoint", server.URL+"/events",
		"--signing-secret", "file:billing", "--backoff-min", "10ms", "--backoff-max", "20ms")
	publisher, err := NewPublisher(URL(n.url()))
	if err != nil {
		t.Fatal(err)
	}
	ctx := CtxWithAuthToken(context.Background(), n.key)
	next := func(expected handled) {
		t.Helper()
		select {
		case call := <-calls:
			if call != expected {
				t.Errorf("received %+v instead of %+v", call, expected)
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("%+v did not arrive: %s", expected, n.run(t, "subscription", "describe", "billing"))
		}
	}
	for _, test := range []struct {
		id       string
		attempts int
	}{{"good", 1}, {"flaky", 2}, {"invalid", 1}} {
		if _, err := publisher.Publish(ctx, "orders", Event{ID: test.id, Payload: test.id}); err != nil {
			t.Fatal(err)
		}
		for attempt := 1; attempt <= test.attempts; attempt++ {
			next(handled{test.id, test.id, attempt})
		}
	}

	// A redrive waits until the dead letter was delivered again, and reports that it has failed once more.
	deadline := time.Now().Add(30 * time.Second)
	for !strings.Contains(n.run(t, "consume", "billing_errors", "--from", "start", "-o", "json"), "no such customer") {
		if time.Now().After(deadline) {
			t.Fatal("the invalid message is not in the dead-letter topic")
		}
	}
	n.runWithExit(t, 1, "subscription", "redrive", "billing", "--max-messages=10")
	next(handled{"invalid", "invalid", 1})

	// Messages that were handled are acknowledged without the function.
	n.run(t, "subscription", "rewind", "billing", "1")
	next(handled{"invalid", "invalid", 1})
	if _, err := publisher.Publish(ctx, "orders", Event{ID: "last", Payload: "last"}); err != nil {
		t.Fatal(err)
	}
	next(handled{"last", "last", 1})

	for id, payload := range map[string]string{"empty": "", "binary": "\xff\x00\xfe"} {
		if _, err := publisher.Publish(ctx, "orders", Event{ID: id, Payload: payload}); err != nil {
			t.Fatal(err)
		}
		next(handled{id, payload, 1})
	}
}
