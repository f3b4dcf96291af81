package kafka

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"flotilla.example/clients/go/kbpublisher"
)

type order struct{ Quantity int }

func TestListenerPassesEventsByType(t *testing.T) {
	var received []Event[order]
	listener := NewDebeziumListener(kbpublisher.Logger(slog.New(slog.NewTextHandler(io.Discard, nil))))
	On(listener, "OrderPlaced", func(_ context.Context, event Event[order]) error {
		received = append(received, event)
		if event.Payload.Quantity == 0 {
			return errors.New("nothing was ordered")
		}
		return nil
	})
	for _, test := range []struct {
		eventType, payload string
		status             int
		disposition        string
	}{
		{"OrderPlaced", `{"quantity":2}`, 200, ""},
		{"OrderPlaced", `{"schema":{"type":"string"},"payload":"{\"quantity\":3}"}`, 200, ""},
		{"OrderPlaced", `{"quantity":0}`, 500, ""},
		{"OrderPlaced", `{"quantity":"many"}`, 422, "dead-letter"},
		{"OrderPlaced", ``, 422, "dead-letter"},
		{"OrderCancelled", `{"reason":"too late"}`, 200, ""},
		{"", `{"quantity":2}`, 422, "dead-letter"},
	} {
		request := httptest.NewRequest(http.MethodPost, "/events", strings.NewReader(test.payload))
		request.Header.Set("id", "event-1")
		request.Header.Set("eventType", test.eventType)
		request.Header.Set("X-KB-Key", "order-1")
		answer := httptest.NewRecorder()
		listener.ServeHTTP(answer, request)
		if answer.Code != test.status || answer.Header().Get("X-KB-Disposition") != test.disposition {
			t.Errorf("%s %s: answered %d: %s", test.eventType, test.payload, answer.Code, answer.Body)
		}
	}
	expected := []Event[order]{{"event-1", "order-1", order{2}}, {"event-1", "order-1", order{3}}, {"event-1", "order-1", order{0}}}
	if !reflect.DeepEqual(received, expected) {
		t.Errorf("received %+v", received)
	}
}
