package kbpublisher

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestListOfAddressesIsSplitAtCommas(t *testing.T) {
	for list, expected := range map[string][]string{
		"http://a.example:1,https://b.example/":      {"http://a.example:1", "https://b.example"},
		"http://a.example , HTTP://[::1]:7402":       {"http://a.example", "http://[::1]:7402"},
		"http://a.example/one,two,http://b.example/": {"http://a.example/one,two", "http://b.example"},
	} {
		t.Setenv("FLOTILLA_HTTP_URL", list)
		if urls, err := nodeURLs(""); err != nil || !slices.Equal(urls, expected) {
			t.Errorf("%s: %q, %v", list, urls, err)
		}
	}
	for list, expected := range map[string]string{
		"http://a.example,b.example":                  "begin each address with http://",
		"http://a.example:1,b.example:2":              "the option URL",
		"http://a.example,":                           "a comma in its host",
		"http://a.example,http://me:hidden@b.example": "address 2 of the option URL",
	} {
		_, err := NewPublisher(URL(list))
		if err == nil || !strings.Contains(err.Error(), expected) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v", list, err)
		}
	}
}

func TestPublishMovesToTheNextNodeAndStaysThere(t *testing.T) {
	untrusted := httptest.NewUnstartedServer(reply(200, stored))
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	broken, _ := serve(t, hangUp)
	leaderless, refused := serve(t, reply(503, "", "Retry-After", "60"))
	working, accepted := serve(t, reply(200, stored))
	publisher, pauses := newTestPublisher(t, URL(strings.Join([]string{untrusted.URL, broken.URL, leaderless.URL, working.URL}, ",")))
	for range 3 {
		if _, err := publisher.Publish(context.Background(), "orders", Event{Payload: "x"}); err != nil {
			t.Fatal(err)
		}
	}
	if len(refused) != 1 || len(accepted) != 3 || len(*pauses) != 0 {
		t.Fatalf("%d refused, %d accepted, paused %v", len(refused), len(accepted), *pauses)
	}
	if first, second := (<-refused).header.Get("X-KB-MessageID"), (<-accepted).header.Get("X-KB-MessageID"); first != second {
		t.Errorf("the message id has changed from %s to %s", first, second)
	}
}

func TestNodeThatHangsLeavesTimeForTheNext(t *testing.T) {
	hanging, _ := serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	working, _ := serve(t, reply(200, stored))
	publisher, _ := newTestPublisher(t, URL(hanging.URL+","+working.URL))
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if _, err := publisher.Publish(ctx, "orders", Event{Payload: "x"}); err != nil {
		t.Error(err)
	}
}

func TestPublishPausesAfterEachRoundAndEndsAtARefusal(t *testing.T) {
	first, _ := serve(t, hangUp, reply(429, "", "Retry-After", "7"))
	second, _ := serve(t, reply(503, ""), reply(404, `{"code":"UNKNOWN_TOPIC"}`))
	publisher, pauses := newTestPublisher(t, URL(first.URL+","+second.URL))
	_, err := publisher.Publish(context.Background(), "orders", Event{Payload: "x"})
	var failure *Error
	if !errors.As(err, &failure) || failure.Code != "UNKNOWN_TOPIC" || failure.Attempts != 4 || failure.Definite {
		t.Errorf("returned %+v", failure)
	}
	if len(*pauses) != 2 || (*pauses)[0] > backoffMin || (*pauses)[1] < 7*time.Second {
		t.Errorf("paused %v", *pauses)
	}
}
