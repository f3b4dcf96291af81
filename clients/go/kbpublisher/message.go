package kbpublisher

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Message is one delivery of an event. Fields that the sender says nothing about are zero.
type Message struct {
	// ID is the message id that the event was published with. It is the same in every attempt.
	ID string
	// PublishTime is when the event was stored.
	PublishTime time.Time
	// Topic, Partition and Offset are the place of the event.
	Topic     string
	Partition int32
	Offset    int64
	// Key is the key that the event was published with.
	Key string
	// Attempt counts the deliveries of this message, beginning with 1.
	Attempt int
	// IsTest says that this is the message of "flotilla subscription test", which nobody has published.
	IsTest bool
	// Header has the headers of the event, such as Content-Type and Traceparent.
	Header http.Header
	// Payload is the event, byte for byte. It can be empty, and need not be UTF-8.
	Payload []byte
	// WebhookID is the header webhook-id. It is the same in every attempt and, unlike ID, covered by the signature.
	WebhookID string
}

// Decode reads the payload as JSON.
func (m Message) Decode(event any) error {
	if err := json.Unmarshal(m.Payload, event); err != nil {
		switch {
		case len(m.Payload) == 0:
			return fmt.Errorf("the payload of message %s is empty: %w", m.ID, err)
		case !utf8.Valid(m.Payload):
			return fmt.Errorf("the payload of message %s is not UTF-8: %w", m.ID, err)
		}
		return fmt.Errorf("the payload of message %s: %w", m.ID, err)
	}
	return nil
}

// requestHeaders belong to the HTTP request and not to the event. The token of the caller is among them, so that it
// does not end in logs.
var requestHeaders = []string{
	"Accept", "Accept-Encoding", "Authorization", "Connection", "Content-Length", "Expect", "Forwarded", "Keep-Alive",
	"Proxy-Authorization", "Te", "Trailer", "Transfer-Encoding", "Upgrade", "User-Agent", "Via",
}

// readMessage makes a message of a delivery.
func readMessage(header http.Header, payload []byte) (Message, error) {
	header, err := decodeHeaders(header)
	if err != nil {
		return Message{}, err
	}
	message := Message{
		ID:        header.Get("X-KB-MessageID"),
		Topic:     header.Get("X-KB-Topic"),
		Key:       header.Get("X-KB-Key"),
		IsTest:    header.Get("X-KB-Test") == "true",
		Header:    eventHeaders(header),
		Payload:   payload,
		WebhookID: header.Get(webhookID),
	}
	partition, err := readNumber(header, "X-KB-Partition", 32)
	if err != nil {
		return message, err
	}
	if message.Offset, err = readNumber(header, "X-KB-Offset", 64); err != nil {
		return message, err
	}
	attempt, err := readNumber(header, "X-KB-Attempt", 32)
	if err != nil {
		return message, err
	}
	message.Partition, message.Attempt = int32(partition), int(attempt)
	if text := header.Get("X-KB-PublishTime"); text != "" {
		if message.PublishTime, err = time.Parse(time.RFC3339, text); err != nil {
			return message, fmt.Errorf("X-KB-PublishTime is not a time as in RFC 3339: %q", text)
		}
	}
	return message, nil
}

// decodeHeaders restores the values that HTTP cannot carry, such as a binary key. The node percent-encodes them, and lists
// their names in X-KB-Encoded.
func decodeHeaders(header http.Header) (http.Header, error) {
	names := strings.Join(header.Values("X-KB-Encoded"), ",")
	if names == "" {
		return header, nil
	}
	decoded := header.Clone()
	for _, name := range strings.Split(names, ",") {
		name = http.CanonicalHeaderKey(strings.TrimSpace(name))
		// The signature was checked on these as they are.
		if isSignatureHeader(strings.ToLower(name)) {
			continue
		}
		for index, value := range header[name] {
			var err error
			if decoded[name][index], err = url.PathUnescape(value); err != nil {
				return nil, fmt.Errorf("%s is listed in X-KB-Encoded, but is not percent-encoded: %w", name, err)
			}
		}
	}
	return decoded, nil
}

// readNumber reads a header that is a number of 0 or above, or 0 if it is not there.
func readNumber(header http.Header, name string, bits int) (int64, error) {
	text := header.Get(name)
	if text == "" {
		return 0, nil
	}
	number, err := strconv.ParseUint(text, 10, bits-1)
	if err != nil {
		return 0, fmt.Errorf("%s is not a number from 0 to %d: %q", name, uint64(1)<<(bits-1)-1, text)
	}
	return int64(number), nil
}

func eventHeaders(header http.Header) http.Header {
	headers := header.Clone()
	for name := range headers {
		lower := strings.ToLower(name)
		if strings.HasPrefix(lower, "x-kb-") || strings.HasPrefix(lower, "x-forwarded-") || isSignatureHeader(lower) {
			delete(headers, name)
		}
	}
	for _, name := range requestHeaders {
		delete(headers, name)
	}
	return headers
}
