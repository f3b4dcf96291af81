package kbpublisher

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

func TestOnlyListedHeadersAreDecoded(t *testing.T) {
	var message Message
	handler := Handler(func(_ context.Context, delivered Message) error {
		message = delivered
		return nil
	}, quiet())
	response := deliver(handler, "x", "X-KB-Encoded", "note, x-kb-key,x-kb-messageid, note, absent, webhook-id",
		"X-KB-Key", "%00%00%03%E9+", "X-KB-MessageID", "50%25%20", "Note", "a%0D%0A%2541", "Plain", "50%25", webhookID, "%41")
	actual := fmt.Sprintf("%d %q", response.Code, []string{message.Key, message.ID, message.Header.Get("Note"), message.Header.Get("Plain"), message.WebhookID})
	if expected := `200 ["\x00\x00\x03\xe9+" "50% " "a\r\n%41" "50%25" "%41"]`; actual != expected {
		t.Errorf("got %s, expected %s", actual, expected)
	}
	response = deliver(handler, "x", "X-KB-Encoded", "x-kb-key", "X-KB-Key", "50%")
	if response.Code != 400 || !strings.Contains(response.Body.String(), "not percent-encoded") {
		t.Errorf("status %d: %s", response.Code, response.Body)
	}
}
