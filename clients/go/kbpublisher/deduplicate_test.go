package kbpublisher

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestRepeatedMessageIsRecognizedByItsIDsAndPayload(t *testing.T) {
	calls := 0
	handler := Handler(func(context.Context, Message) error {
		calls++
		return nil
	}, VerifySignature(newSecret), Deduplicate(10))
	for _, test := range []struct {
		name, webhookID, messageID, payload string
		isHandled                           bool
	}{
		{"the first delivery", "orders_0_1", "a", "x", true},
		{"a retry", "orders_0_1", "a", "x", false},
		{"another message with the same offset and payload in a new topic", "orders_0_1", "b", "x", true},
		{"another message with the same message id", "orders_0_2", "a", "x", true},
		{"the same offset of a new topic", "orders_0_1", "a", "y", true},
		{"an empty payload", "orders_0_3", "c", "", true},
		{"its retry", "orders_0_3", "c", "", false},
		{"a binary payload", "orders_0_4", "d", "\xff\x00", true},
		{"its retry", "orders_0_4", "d", "\xff\x00", false},
	} {
		before, now := calls, strconv.FormatInt(time.Now().Unix(), 10)
		response := deliver(handler, test.payload, "X-KB-Topic", "orders", "X-KB-MessageID", test.messageID, webhookID, test.webhookID,
			webhookTimestamp, now, webhookSignature, sign(newSecret, test.webhookID, now, test.payload))
		if response.Code != 200 || calls > before != test.isHandled {
			t.Errorf("%s: status %d, handled: %t", test.name, response.Code, calls > before)
		}
	}
}

func TestDecodeExplainsEmptyAndBinaryPayloads(t *testing.T) {
	for payload, expected := range map[string]string{"": "is empty", "\xff\x00": "is not UTF-8"} {
		var event any
		if err := (Message{ID: "a", Payload: []byte(payload)}).Decode(&event); err == nil || !strings.Contains(err.Error(), expected) {
			t.Errorf("%q: %v", payload, err)
		}
	}
}
