package kbpublisher

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

var (
	oldSecret = "whsec_" + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("o"), 24))
	newSecret = "whsec_" + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("n"), 64))
)

func accept(context.Context, Message) error { return nil }

// quiet keeps expected failures out of the output of the tests.
func quiet() HandlerOption { return Logger(slog.New(slog.NewTextHandler(io.Discard, nil))) }

// deliver posts a message as the broker does, and returns the answer.
func deliver(handler http.Handler, payload string, header ...string) *httptest.ResponseRecorder {
	request := httptest.NewRequest(http.MethodPost, "/events", strings.NewReader(payload))
	for index := 0; index < len(header); index += 2 {
		request.Header.Set(header[index], header[index+1])
	}
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, request)
	return recorder
}

func sign(secret, id, timestamp, payload string) string {
	key, err := parseSecret(secret)
	if err != nil {
		panic(err)
	}
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, payload)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

func TestHandlerReceivesMessage(t *testing.T) {
	var message Message
	handler := Handler(func(_ context.Context, delivered Message) error {
		message = delivered
		return nil
	})
	answer := deliver(handler, `{"orderId":"123"}`,
		"X-KB-MessageID", "order-17", "X-KB-PublishTime", "2026-01-02T03:04:05.678Z", "X-KB-Topic", "orders",
		"X-KB-Partition", "3", "X-KB-Offset", "9007199254740993", "X-KB-Key", "customer-4", "X-KB-Attempt", "2",
		"Content-Type", "application/json", "Tenant", "blue", "Authorization", "Bearer secret", "User-Agent", "flotilla",
		"Webhook-Id", "msg_1", "X-Forwarded-For", "127.0.0.1")
	if answer.Code != 200 || answer.Body.Len() > 0 {
		t.Errorf("answered %d %s", answer.Code, answer.Body)
	}
	expected := Message{
		ID: "order-17", PublishTime: time.Date(2026, 1, 2, 3, 4, 5, 678_000_000, time.UTC), Topic: "orders", Partition: 3,
		Offset: 9007199254740993, Key: "customer-4", Attempt: 2, Payload: []byte(`{"orderId":"123"}`), WebhookID: "msg_1",
		Header: http.Header{"Content-Type": {"application/json"}, "Tenant": {"blue"}},
	}
	if fmt.Sprintf("%+v", message) != fmt.Sprintf("%+v", expected) {
		t.Errorf("received %+v\nexpected %+v", message, expected)
	}
	if deliver(handler, `{"test":true}`, "X-KB-Test", "true"); !message.IsTest {
		t.Errorf("received %+v instead of a test message", message)
	}
}

func TestPayloadIsDecoded(t *testing.T) {
	message := Message{Payload: []byte(`{"orderId":"123"}`)}
	var order struct{ OrderID string }
	if err := message.Decode(&order); err != nil || order.OrderID != "123" {
		t.Errorf("decoded %+v, %v", order, err)
	}
}

func TestHeadersThatMakeNoSenseAreRefused(t *testing.T) {
	handler := Handler(func(context.Context, Message) error {
		t.Error("the function was called")
		return nil
	}, quiet())
	for name, value := range map[string]string{
		"X-KB-Partition": "-1", "X-KB-Offset": "9223372036854775808", "X-KB-Attempt": "one", "X-KB-PublishTime": "yesterday",
	} {
		if answer := deliver(handler, "", name, value); answer.Code != 400 || !strings.Contains(answer.Body.String(), name) {
			t.Errorf("%s: answered %d %s", name, answer.Code, answer.Body)
		}
	}
}

func TestErrorOfFunctionDecidesWhatHappensToTheMessage(t *testing.T) {
	cause := errors.New("the order is unknown")
	for name, test := range map[string]struct {
		err                     error
		status                  int
		disposition, retryAfter string
	}{
		"success":             {nil, 200, "", ""},
		"an error":            {cause, 500, "", ""},
		"drop":                {Drop(cause), 422, "drop", ""},
		"dead letter":         {DeadLetter(cause), 422, "dead-letter", ""},
		"dead letter, inside": {fmt.Errorf("order 17: %w", DeadLetter(cause)), 422, "dead-letter", ""},
		"retry after":         {RetryAfter(1500*time.Millisecond, cause), 503, "", "2"},
		"retry at once":       {RetryAfter(-time.Second, cause), 503, "", "0"},
		"no error to drop":    {Drop(nil), 200, "", ""},
		"no dead letter":      {DeadLetter(nil), 200, "", ""},
		"nothing to retry":    {RetryAfter(time.Second, nil), 200, "", ""},
	} {
		answer := deliver(Handler(func(context.Context, Message) error { return test.err }, quiet()), "x")
		header := answer.Header()
		if answer.Code != test.status || header.Get("X-KB-Disposition") != test.disposition || header.Get("Retry-After") != test.retryAfter {
			t.Errorf("%s: answered %d with %v", name, answer.Code, header)
		}
		if test.err != nil && (!strings.Contains(answer.Body.String(), cause.Error()) || !errors.Is(test.err, cause)) {
			t.Errorf("%s: the reason is lost: %s", name, answer.Body)
		}
	}
}

func TestPanicIsLoggedAndRetried(t *testing.T) {
	var log bytes.Buffer
	handler := Handler(func(context.Context, Message) error { panic("a secret of the program") },
		Logger(slog.New(slog.NewTextHandler(&log, nil))), Deduplicate(1))
	for range 2 {
		answer := deliver(handler, "x", "X-KB-MessageID", "order-17")
		if answer.Code != 500 || strings.Contains(answer.Body.String(), "secret") {
			t.Errorf("answered %d %s", answer.Code, answer.Body)
		}
	}
	text := log.String()
	for _, part := range []string{"level=ERROR", "a secret of the program", "message_id=order-17", "handler_test.go"} {
		if strings.Count(text, part) < 2 {
			t.Errorf("the log has no %q: %s", part, text)
		}
	}
}

func TestOnlyPostIsAccepted(t *testing.T) {
	recorder := httptest.NewRecorder()
	Handler(accept).ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, "/events", nil))
	if recorder.Code != 405 || recorder.Header().Get("Allow") != "POST" {
		t.Errorf("answered %d with %v", recorder.Code, recorder.Header())
	}
}

func TestPayloadHasALimit(t *testing.T) {
	handler := Handler(accept, MaxPayloadBytes(4), quiet())
	if answer := deliver(handler, "1234"); answer.Code != 200 {
		t.Errorf("answered %d", answer.Code)
	}
	if answer := deliver(handler, "12345"); answer.Code != 413 {
		t.Errorf("answered %d", answer.Code)
	}
}

func TestSignatureIsVerified(t *testing.T) {
	now := strconv.FormatInt(time.Now().Unix(), 10)
	ago := func(pause time.Duration) string { return strconv.FormatInt(time.Now().Add(-pause).Unix(), 10) }
	handler := Handler(accept, VerifySignature(oldSecret, newSecret), quiet())
	for name, test := range map[string]struct {
		id, timestamp, signature string
		status                   int
	}{
		"the old secret":        {"msg_1", now, sign(oldSecret, "msg_1", now, "x"), 200},
		"the new secret":        {"msg_1", now, sign(newSecret, "msg_1", now, "x"), 200},
		"several signatures":    {"msg_1", now, "v1a,AAAA v1,AAAA  " + sign(newSecret, "msg_1", now, "x"), 200},
		"no signature":          {"", "", "", 403},
		"no id":                 {"", now, sign(oldSecret, "", now, "x"), 403},
		"another id":            {"msg_2", now, sign(oldSecret, "msg_1", now, "x"), 403},
		"another payload":       {"msg_1", now, sign(oldSecret, "msg_1", now, "y"), 403},
		"another version":       {"msg_1", now, "v2" + sign(oldSecret, "msg_1", now, "x")[2:], 403},
		"a signature cut short": {"msg_1", now, sign(oldSecret, "msg_1", now, "x")[:20], 403},
		"a time in words":       {"msg_1", "now", sign(oldSecret, "msg_1", "now", "x"), 403},
		"4 minutes ago":         {"msg_1", ago(4 * time.Minute), sign(oldSecret, "msg_1", ago(4*time.Minute), "x"), 200},
		"6 minutes ago":         {"msg_1", ago(6 * time.Minute), sign(oldSecret, "msg_1", ago(6*time.Minute), "x"), 403},
		"in 6 minutes":          {"msg_1", ago(-6 * time.Minute), sign(oldSecret, "msg_1", ago(-6*time.Minute), "x"), 403},
	} {
		answer := deliver(handler, "x", "webhook-id", test.id, "webhook-timestamp", test.timestamp, "webhook-signature", test.signature)
		if answer.Code != test.status {
			t.Errorf("%s: answered %d %s", name, answer.Code, answer.Body)
		}
	}
}

// The values are those in the test suites of the published libraries.
func TestSignatureIsThatOfStandardWebhooks(t *testing.T) {
	header := http.Header{}
	header.Set("webhook-id", "msg_p5jXN8AQM9LWM0D4loKWxJek")
	header.Set("webhook-timestamp", "1614265330")
	header.Set("webhook-signature", "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=")
	secret, err := parseSecret("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
	if err != nil {
		t.Fatal(err)
	}
	payload := []byte(`{"test": 2432232314}`)
	if err := verifySignature([][]byte{secret}, header, payload, time.Unix(1614265330, 0)); err != nil {
		t.Error(err)
	}
}

func TestRepeatedMessageIsHandledOnce(t *testing.T) {
	var calls []string
	var failure error
	handler := Handler(func(_ context.Context, message Message) error {
		calls = append(calls, message.Topic+" "+message.ID)
		return failure
	}, Deduplicate(2), quiet())
	expect := func(topic, id string, status int, called bool) {
		t.Helper()
		before := len(calls)
		answer := deliver(handler, "x", "X-KB-Topic", topic, "X-KB-MessageID", id)
		if answer.Code != status || len(calls) > before != called {
			t.Errorf("%s of %s: answered %d, called %t", id, topic, answer.Code, len(calls) > before)
		}
	}
	failure = errors.New("not now")
	expect("orders", "a", 500, true)
	failure = nil
	expect("orders", "a", 200, true)
	expect("orders", "a", 200, false)
	expect("payments", "a", 200, true)
	expect("orders", "a", 200, false)
	expect("orders", "b", 200, true) // the oldest is forgotten
	expect("payments", "a", 200, false)
	expect("orders", "a", 200, true)
	expect("orders", "", 200, true)
	expect("orders", "", 200, true)
}

func TestMessageThatIsBeingHandledIsRefused(t *testing.T) {
	begun, finish := make(chan struct{}), make(chan struct{})
	handler := Handler(func(context.Context, Message) error {
		close(begun)
		<-finish
		return nil
	}, Deduplicate(10))
	var first *httptest.ResponseRecorder
	var waiting sync.WaitGroup
	waiting.Add(1)
	go func() {
		defer waiting.Done()
		first = deliver(handler, "x", "X-KB-MessageID", "a")
	}()
	<-begun
	if answer := deliver(handler, "x", "X-KB-MessageID", "a"); answer.Code != 409 || answer.Header().Get("Retry-After") != "5" {
		t.Errorf("answered %d with %v", answer.Code, answer.Header())
	}
	close(finish)
	waiting.Wait()
	if answer := deliver(handler, "x", "X-KB-MessageID", "a"); answer.Code != 200 || first.Code != 200 {
		t.Errorf("answered %d after %d", answer.Code, first.Code)
	}
}

func TestOnlyAllowedClientsDeliver(t *testing.T) {
	file := writeFile(t, filepath.Join(t.TempDir(), "auth.yaml"), "version: v1\navailable_scopes: \n  - event-receive\n  - other\n"+
		"allowed_clients:\n  kbroker-outbox:\n    - event-receive\n  reports:\n    - other\n")
	tokens := map[string]Claims{
		"full":      {"kbroker-outbox", []string{"openid", "orders-api.event-receive"}},
		"short":     {"kbroker-outbox", []string{"event-receive"}},
		"foreign":   {"kbroker-outbox", []string{"payments-api.event-receive"}},
		"unscoped":  {"kbroker-outbox", nil},
		"reports":   {"reports", []string{"event-receive"}},
		"stranger":  {"stranger", []string{"event-receive"}},
		"no client": {"", []string{"event-receive"}},
	}
	handler := Handler(accept, quiet(), AuthFile(file), VerifyCaller("orders-api", func(_ context.Context, token string) (Claims, error) {
		if token == "later" {
			return Claims{}, RetryAfter(time.Second, errors.New("the issuer does not answer"))
		}
		claims, isKnown := tokens[token]
		if !isKnown {
			return Claims{}, errors.New("expired")
		}
		return claims, nil
	}))
	for authorization, expected := range map[string]int{
		"Bearer full": 200, "bearer short": 200, "Bearer foreign": 403, "Bearer unscoped": 403, "Bearer reports": 403,
		"Bearer stranger": 403, "Bearer no client": 403, "Bearer old": 401, "Bearer": 401, "Basic full": 401, "": 401, "Bearer later": 503,
	} {
		answer := deliver(handler, "x", "Authorization", authorization)
		if answer.Code != expected || (expected != 200) != strings.HasPrefix(answer.Header().Get("WWW-Authenticate"), "Bearer") {
			t.Errorf("%q: answered %d %s with %v", authorization, answer.Code, answer.Body, answer.Header())
		}
	}
}

func TestOptionThatMakesNoSenseIsRefused(t *testing.T) {
	inDirectory(t)
	verify := func(context.Context, string) (Claims, error) { return Claims{}, nil }
	for name, options := range map[string][]HandlerOption{
		"no secret":                  {VerifySignature()},
		"an empty secret":            {VerifySignature(newSecret, "")},
		"a secret without prefix":    {VerifySignature("aGlkZGVuaGlkZGVuaGlkZGVuaGlkZGVu")},
		"a secret without base64":    {VerifySignature("whsec_hidden!")},
		"a short secret":             {VerifySignature("whsec_aGlkZGVu")},
		"nothing to remember":        {Deduplicate(0)},
		"no payload":                 {MaxPayloadBytes(0)},
		"no function":                {VerifyCaller("orders-api", nil)},
		"no auth file":               {VerifyCaller("orders-api", verify)},
		"an auth file without check": {AuthFile("auth.yaml")},
	} {
		if _, err := NewHandler(accept, options...); err == nil || strings.Contains(err.Error(), "hidden") || strings.Contains(err.Error(), "aGlk") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := NewHandler(nil); err == nil {
		t.Error("a handler without a function is made")
	}
	defer func() {
		if recover() == nil {
			t.Error("Handler does not panic")
		}
	}()
	Handler(accept, Deduplicate(0))
}
