package kbpublisher

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestRepeatedMessageIsRecognizedByItsSignedID(t *testing.T) {
	calls := 0
	handler := Handler(func(context.Context, Message) error {
		calls++
		return nil
	}, VerifySignature(newSecret), Deduplicate(10))
	for _, test := range []struct {
		name, webhookID, messageID, payload string
		isHandled                           bool
	}{
		{"a unique id", "orders_0_1_a-1", "a", "x", true},
		{"its replay with another message id", "orders_0_1_a-1", "forged", "x", false},
		{"the same position in a new topic", "orders_0_1_b-1", "a", "x", true},
		{"the first delivery of an older node", "orders_0_1", "a", "x", true},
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

func TestEqualMessageOfAnOlderNodeInANewTopicIsHandled(t *testing.T) {
	calls := 0
	handler := Handler(func(context.Context, Message) error {
		calls++
		return nil
	}, Deduplicate(10))
	for _, at := range []string{"2026-01-02T03:04:05.678Z", "2026-01-02T03:04:05.678Z", "2026-01-02T03:04:05.679Z"} {
		deliver(handler, "x", webhookID, "orders_0_0", "X-KB-MessageID", "orders/0/0", "X-KB-PublishTime", at)
	}
	if calls != 2 {
		t.Errorf("%d messages were handled", calls)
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
