package kbpublisher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

const stored = `{"id":"order-17","topic":"orders","partition":3,"offset":41,"duplicate":false}`

// received is a request as the server saw it.
type received struct {
	path   string
	header http.Header
	body   string
}

// serve starts a server that keeps each request and answers it with the next of the handlers, and for ever with the
// last.
func serve(t *testing.T, answers ...http.HandlerFunc) (*httptest.Server, chan received) {
	t.Helper()
	requests := make(chan received, 100)
	var count atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- received{r.Method + " " + r.URL.EscapedPath(), r.Header.Clone(), string(body)}
		answers[min(int(count.Add(1)), len(answers))-1](w, r)
	}))
	t.Cleanup(server.Close)
	return server, requests
}

func reply(status int, body string, header ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for index := 0; index < len(header); index += 2 {
			w.Header().Set(header[index], header[index+1])
		}
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

// hangUp closes the connection after the request was read.
func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// newTestPublisher returns a publisher that does not wait between attempts, and the pauses that it would have made.
func newTestPublisher(t *testing.T, options ...PublisherOption) (*Publisher, *[]time.Duration) {
	t.Helper()
	publisher, err := NewPublisher(options...)
	if err != nil {
		t.Fatal(err)
	}
	pauses := &[]time.Duration{}
	publisher.sleep = func(ctx context.Context, pause time.Duration) error {
		*pauses = append(*pauses, pause)
		return ctx.Err()
	}
	return publisher, pauses
}

func TestPublishSendsEventAndReturnsItsPlace(t *testing.T) {
	server, requests := serve(t, reply(200, stored))
	publisher, _ := newTestPublisher(t, URL(server.URL+"/"))
	ctx := CtxWithAuthToken(context.Background(), "secret\n")
	result, err := publisher.Publish(ctx, "orders", Event{
		ID:      "order-17",
		Payload: map[string]int{"total": 5},
		Key:     "customer-4",
		Headers: map[string]string{"traceparent": "00-1-2-01", "tenant": "blue"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if expected := (Result{MessageID: "order-17", Partition: 3, Offset: 41}); result != expected {
		t.Errorf("result is %+v, expected %+v", result, expected)
	}
	request := <-requests
	if request.path != "POST /publish/orders" || request.body != `{"total":5}` {
		t.Errorf("sent %s with %s", request.path, request.body)
	}
	for name, expected := range map[string]string{
		"X-KB-MessageID":         "order-17",
		"Authorization":          "Bearer secret",
		"Content-Type":           "application/json",
		"Flotilla-Key":           "customer-4",
		"Traceparent":            "00-1-2-01",
		"Flotilla-Header-Tenant": "blue",
		"X-KB-ScheduledMinutes":  "",
	} {
		if value := request.header.Get(name); value != expected {
			t.Errorf("%s is %q, expected %q", name, value, expected)
		}
	}
}

func TestPayloadIsSentAsItIsOrAsJSON(t *testing.T) {
	server, requests := serve(t, reply(200, stored))
	publisher, _ := newTestPublisher(t, URL(server.URL))
	for _, test := range []struct {
		payload         any
		body, mediaType string
	}{
		{[]byte(`{"a": 1}`), `{"a": 1}`, "application/json"},
		{[]byte{0xff, 0x00}, "\xff\x00", "application/octet-stream"},
		{json.RawMessage(`{ "a":1}`), `{ "a":1}`, "application/json"},
		{"hello", "hello", "text/plain; charset=utf-8"},
		{`{"a":1}`, `{"a":1}`, "application/json"},
		{struct{ A []string }{[]string{"x"}}, `{"A":["x"]}`, "application/json"},
		{17, "17", "application/json"},
		{nil, "null", "application/json"},
	} {
		if _, err := publisher.Publish(context.Background(), "orders", Event{Payload: test.payload}); err != nil {
			t.Errorf("%v: %v", test.payload, err)
			continue
		}
		request := <-requests
		if request.body != test.body || request.header.Get("Content-Type") != test.mediaType {
			t.Errorf("%v is sent as %q, %s", test.payload, request.body, request.header.Get("Content-Type"))
		}
	}
}

func TestRepeatedAttemptsHaveOneRandomMessageID(t *testing.T) {
	server, requests := serve(t, reply(503, ""), hangUp, reply(200, stored))
	publisher, _ := newTestPublisher(t, URL(server.URL))
	if _, err := publisher.Publish(context.Background(), "orders", Event{Payload: "x"}); err != nil {
		t.Fatal(err)
	}
	first := (<-requests).header.Get("X-KB-MessageID")
	if !regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`).MatchString(first) {
		t.Errorf("%q is not a random UUID", first)
	}
	for range 2 {
		if other := (<-requests).header.Get("X-KB-MessageID"); other != first {
			t.Errorf("the message id changed from %s to %s", first, other)
		}
	}
}

func TestScheduledEventHasItsDelay(t *testing.T) {
	for _, answer := range []http.HandlerFunc{
		reply(202, `{"id":"order-17"}`),
		reply(200, `{"id":"order-17","topic":"orders","deliver_at":"2026-01-01T00:10:00Z"}`),
	} {
		server, requests := serve(t, reply(429, "", "Retry-After", "1"), answer)
		publisher, _ := newTestPublisher(t, URL(server.URL))
		result, err := publisher.PublishScheduled(context.Background(), "orders", Event{ID: "order-17", Payload: "x"}, 10)
		if err != nil || result != (Result{MessageID: "order-17"}) {
			t.Errorf("returned %+v, %v", result, err)
		}
		var callIDs [2]string
		for attempt := range callIDs {
			request := <-requests
			if request.path != "POST /scheduled/orders" || request.header.Get("X-KB-ScheduledMinutes") != "10" {
				t.Errorf("sent %s with %v", request.path, request.header)
			}
			callIDs[attempt] = request.header.Get("Flotilla-Call-ID")
		}
		if callIDs[0] == "" || callIDs[0] != callIDs[1] {
			t.Errorf("the attempts had the call ids %q", callIDs)
		}
	}
	tooSoon := `{"type":"about:blank","title":"invalid argument","status":400,"code":"INVALID_ARGUMENT",
		"detail":"the shortest delay is 5 minutes","definite":true,"retryable":false}`
	server, _ := serve(t, reply(400, tooSoon, "Content-Type", "application/problem+json"))
	publisher, _ := newTestPublisher(t, URL(server.URL))
	_, err := publisher.PublishScheduled(context.Background(), "orders", Event{Payload: "x"}, 1)
	expected := "kbpublisher: publish to orders failed with 400 INVALID_ARGUMENT: the shortest delay is 5 minutes"
	if err == nil || err.Error() != expected {
		t.Errorf("returned %v", err)
	}
}

func TestRefusalSaysWhatHappened(t *testing.T) {
	for name, test := range map[string]struct {
		answer   http.HandlerFunc
		expected Error
	}{
		"a problem": {
			reply(404, `{"code":"UNKNOWN_TOPIC","detail":"there is no topic orders","definite":true,"retryable":false}`),
			Error{Status: 404, Code: "UNKNOWN_TOPIC", Detail: "there is no topic orders", Definite: true},
		},
		"a problem that will not pass": {
			reply(503, `{"code":"ANY","title":"it is over","definite":true,"retryable":false}`),
			Error{Status: 503, Code: "ANY", Detail: "it is over", Definite: true},
		},
		"the text of a proxy": {
			reply(403, "no\r\nentry", "Content-Type", "text/plain"),
			Error{Status: 403, Detail: "no entry", Definite: true},
		},
		"a page of a proxy": {
			reply(500, "<html>", "Content-Type", "text/html"),
			Error{Status: 500},
		},
		"a redirect": {
			reply(308, "", "Location", "https://127.0.0.1/publish/orders"),
			Error{Status: 308, Definite: true, Detail: "redirected to https://127.0.0.1/publish/orders: redirects are " +
				"not followed, so set the node's address to the new one"},
		},
	} {
		server, _ := serve(t, test.answer)
		publisher, pauses := newTestPublisher(t, URL(server.URL))
		_, err := publisher.Publish(context.Background(), "orders", Event{ID: "a", Payload: "x"})
		var failure *Error
		if !errors.As(err, &failure) {
			t.Errorf("%s: returned %v", name, err)
			continue
		}
		test.expected.Topic, test.expected.MessageID, test.expected.Attempts = "orders", "a", 1
		if *failure != test.expected || len(*pauses) > 0 {
			t.Errorf("%s: returned %+v after %v", name, *failure, *pauses)
		}
	}
}

func TestPassingFailureIsRetried(t *testing.T) {
	overloaded := `{"code":"OVERLOADED","detail":"later","definite":true,"retryable":true}`
	for name, test := range map[string]struct {
		answer   http.HandlerFunc
		pauseMin time.Duration
	}{
		"429":                             {reply(429, "", "Retry-After", "7"), 7 * time.Second},
		"502":                             {reply(502, "<html>"), 0},
		"503":                             {reply(503, overloaded, "Retry-After", "2"), 2 * time.Second},
		"503 with a Retry-After in words": {reply(503, overloaded, "Retry-After", "soon"), 0},
		"504":                             {reply(504, ""), 0},
		"a problem that may pass":         {reply(408, `{"code":"BODY_TIMEOUT","retryable":true}`), 0},
		"a closed connection":             {hangUp, 0},
		"an answer that ends early":       {reply(200, "{", "Content-Length", "100"), 0},
	} {
		server, _ := serve(t, test.answer, test.answer, reply(200, stored))
		publisher, pauses := newTestPublisher(t, URL(server.URL))
		if _, err := publisher.Publish(context.Background(), "orders", Event{Payload: "x"}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if len(*pauses) != 2 {
			t.Errorf("%s: paused %v", name, *pauses)
		}
		for _, pause := range *pauses {
			if pause <= test.pauseMin || pause > test.pauseMin+backoffMax {
				t.Errorf("%s: paused %v", name, pause)
			}
		}
	}
}

func TestUnreachableNodeIsRetriedUntilTheDeadline(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := "http://" + listener.Addr().String()
	listener.Close()
	publisher, err := NewPublisher(URL(address))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer cancel()
	_, err = publisher.Publish(ctx, "orders", Event{ID: "a", Payload: "x"})
	var failure *Error
	if !errors.As(err, &failure) || !errors.Is(err, syscall.ECONNREFUSED) || !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("returned %v", err)
	}
	if failure.Attempts < 2 || !failure.Retryable || !failure.Definite || failure.Status != 0 {
		t.Errorf("returned %+v", failure)
	}
}

func TestNoPauseGoesBeyondTheDeadline(t *testing.T) {
	server, _ := serve(t, reply(503, "", "Retry-After", "3600"))
	publisher, pauses := newTestPublisher(t, URL(server.URL))
	_, err := publisher.Publish(context.Background(), "orders", Event{Payload: "x"})
	if !errors.Is(err, context.DeadlineExceeded) || len(*pauses) != 0 {
		t.Errorf("returned %v after %v", err, *pauses)
	}
}

func TestCancelledContextEndsThePublish(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	server, requests := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	})
	publisher, _ := newTestPublisher(t, URL(server.URL))
	_, err := publisher.Publish(ctx, "orders", Event{Payload: "x"})
	var failure *Error
	if !errors.Is(err, context.Canceled) || !errors.As(err, &failure) || failure.Definite || len(requests) != 1 {
		t.Errorf("returned %v after %d requests", err, len(requests))
	}
}

func TestLaterRefusalDoesNotMakeAnEarlierAttemptDefinite(t *testing.T) {
	server, _ := serve(t, hangUp, reply(404, `{"code":"UNKNOWN_TOPIC","definite":true,"retryable":false}`))
	publisher, _ := newTestPublisher(t, URL(server.URL))
	_, err := publisher.Publish(context.Background(), "orders", Event{Payload: "x"})
	var failure *Error
	if !errors.As(err, &failure) || failure.Status != 404 || failure.Definite || failure.Attempts != 2 {
		t.Errorf("returned %+v", failure)
	}
}

func TestSuccessWithoutMessageIDIsAnError(t *testing.T) {
	for _, body := range []string{"", "<html>", "{}", `{"id":7}`, strings.Repeat(" ", 1<<20) + stored} {
		server, _ := serve(t, reply(200, body))
		publisher, _ := newTestPublisher(t, URL(server.URL))
		_, err := publisher.Publish(context.Background(), "orders", Event{Payload: "x"})
		var failure *Error
		if !errors.As(err, &failure) || failure.Retryable || failure.Definite {
			t.Errorf("%.20q: returned %v", body, err)
		}
	}
}

func TestConnectionIsReused(t *testing.T) {
	var connections atomic.Int32
	answers := []http.HandlerFunc{reply(503, "{}"), reply(200, stored), reply(404, strings.Repeat("x", 5000)), reply(200, stored)}
	var count atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answers[int(count.Add(1))%len(answers)](w, r)
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	server.Start()
	defer server.Close()
	publisher, _ := newTestPublisher(t, URL(server.URL))
	for range 20 {
		publisher.Publish(context.Background(), "orders", Event{Payload: "x"})
	}
	if connections.Load() != 1 {
		t.Errorf("%d requests took %d connections", count.Load(), connections.Load())
	}
}

func TestPublisherIsSharedByGoroutines(t *testing.T) {
	var connections atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"id":%q}`, r.Header.Get("X-KB-MessageID"))
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	server.Start()
	defer server.Close()
	publisher, _ := newTestPublisher(t, URL(server.URL))
	const goroutines, events = 16, 50
	var publishing sync.WaitGroup
	for number := range goroutines {
		publishing.Add(1)
		go func() {
			defer publishing.Done()
			for event := range events {
				id := fmt.Sprintf("%d-%d", number, event)
				if result, err := publisher.Publish(context.Background(), "orders", Event{ID: id}); err != nil || result.MessageID != id {
					t.Errorf("%s: returned %+v, %v", id, result, err)
				}
			}
		}()
	}
	publishing.Wait()
	// A goroutine may open a connection that it does not need, because another one becomes free meanwhile.
	if connections.Load() > 2*goroutines {
		t.Errorf("%d goroutines took %d connections", goroutines, connections.Load())
	}
}

func TestEventThatCannotBeSentIsRefusedAtOnce(t *testing.T) {
	server, requests := serve(t, reply(200, stored))
	publisher, _ := newTestPublisher(t, URL(server.URL))
	background := context.Background()
	for name, test := range map[string]struct {
		ctx   context.Context
		topic string
		event Event
	}{
		"no topic":                  {background, "", Event{}},
		"a topic that is a path":    {background, "..", Event{}},
		"a payload without JSON":    {background, "orders", Event{Payload: make(chan int)}},
		"a line break in the id":    {background, "orders", Event{ID: "a\nb"}},
		"a space after the id":      {background, "orders", Event{ID: "a "}},
		"a line break in a header":  {background, "orders", Event{Headers: map[string]string{"a": "b\r\nc: d"}}},
		"a space in a header name":  {background, "orders", Event{Headers: map[string]string{"a b": "c"}}},
		"the word Bearer":           {CtxWithAuthToken(background, "Bearer abc"), "orders", Event{}},
		"a line break in the token": {CtxWithAuthToken(background, "a\nb"), "orders", Event{}},
	} {
		_, err := publisher.Publish(test.ctx, test.topic, test.event)
		var failure *Error
		if err == nil || errors.As(err, &failure) || !strings.HasPrefix(err.Error(), "kbpublisher: ") {
			t.Errorf("%s: returned %v", name, err)
		}
	}
	if len(requests) > 0 {
		t.Errorf("%d requests were sent", len(requests))
	}
}

func TestLargePayloadIsRefusedBeforeItIsSent(t *testing.T) {
	var bytesRead atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/publish/large" {
			count, _ := io.Copy(io.Discard, r.Body)
			bytesRead.Add(count)
			reply(200, stored)(w, r)
			return
		}
		reply(413, `{"code":"BODY_TOO_LARGE","definite":true,"retryable":false}`, "Connection", "close")(w, r)
	}))
	defer server.Close()
	publisher, pauses := newTestPublisher(t, URL(server.URL))
	large := Event{Payload: make([]byte, 4<<20)}
	for range 20 {
		_, err := publisher.Publish(context.Background(), "small", large)
		var failure *Error
		if !errors.As(err, &failure) || failure.Status != 413 || !failure.Definite || len(*pauses) > 0 {
			t.Fatalf("returned %v after %v", err, *pauses)
		}
	}
	if _, err := publisher.Publish(context.Background(), "large", large); err != nil || bytesRead.Load() != 4<<20 {
		t.Errorf("%d bytes were read: %v", bytesRead.Load(), err)
	}
}

func TestTopicIsEscaped(t *testing.T) {
	server, requests := serve(t, reply(200, stored))
	publisher, _ := newTestPublisher(t, URL(server.URL+"/broker"))
	publisher.Publish(context.Background(), "a/b?c", Event{Payload: "x"})
	if request := <-requests; request.path != "POST /broker/publish/a%2Fb%3Fc" {
		t.Errorf("sent %s", request.path)
	}
}

func TestAddressComesFromOptionOrEnvironment(t *testing.T) {
	for _, test := range []struct{ option, flotilla, kbroker, expected string }{
		{"", "", "", "http://127.0.0.1:7402"},
		{"", "", "https://inbox.example/", "https://inbox.example"},
		{"", "http://node.example:7402", "https://inbox.example", "http://node.example:7402"},
		{"http://[::1]:7402", "http://node.example", "", "http://[::1]:7402"},
	} {
		t.Setenv("FLOTILLA_HTTP_URL", test.flotilla)
		t.Setenv("KBROKER_URL", test.kbroker)
		if publisher, err := NewPublisher(URL(test.option)); err != nil || publisher.nodes.urls[0] != test.expected {
			t.Errorf("%+v: %+v, %v", test, publisher, err)
		}
	}
	for _, address := range []string{
		"127.0.0.1:7402", "localhost:7402", "inbox.example", "ftp://inbox.example", "http://", "http://:7402",
		"http://me:hidden@inbox.example", "http://inbox.example?a=hidden", "http://me:hidden@inbox.example:x",
	} {
		t.Setenv("FLOTILLA_HTTP_URL", address)
		_, err := NewPublisher()
		if err == nil || !strings.Contains(err.Error(), "FLOTILLA_HTTP_URL") || strings.Contains(err.Error(), ":hidden") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestBackoffGrowsToItsMaximum(t *testing.T) {
	for attempt, expected := range []time.Duration{100, 200, 400, 800, 1600, 3200, 5000, 5000} {
		expected *= time.Millisecond
		for range 100 {
			if pause := backoff(attempt + 1); pause < expected/2 || pause > expected {
				t.Fatalf("after attempt %d: %v, expected up to %v", attempt+1, pause, expected)
			}
		}
	}
	if pause := backoff(1 << 40); pause < backoffMax/2 || pause > backoffMax {
		t.Errorf("after very many attempts: %v", pause)
	}
}

func TestRetryAfterIsSecondsOrDate(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for text, expected := range map[string]time.Duration{
		"":                              0,
		"0":                             0,
		"120":                           2 * time.Minute,
		"-1":                            0,
		"1.5":                           0,
		"99999999999999999999":          0,
		"Fri, 02 Jan 2026 03:04:35 GMT": 30 * time.Second,
		"Fri, 02 Jan 2026 03:00:00 GMT": 0,
	} {
		if pause := readRetryAfter(http.Header{"Retry-After": {text}}, now); pause != expected {
			t.Errorf("%q: %v, expected %v", text, pause, expected)
		}
	}
}
