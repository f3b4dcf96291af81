package kbpublisher

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"
)

const (
	jsonMediaType = "application/json"
	// Larger payloads wait until the node has accepted their headers. A node that refuses a payload closes the
	// connection, and its answer can be lost while the payload is still being sent.
	directBytesMax = 64 << 10
)

// request is a publish that can be sent any number of times.
type request struct {
	path      string
	topic     string
	messageID string
	header    http.Header
	body      []byte
}

// newRequest makes the request for an event, or says what is wrong with it before anything is sent.
func (p *Publisher) newRequest(ctx context.Context, route, topic string, event Event) (*request, error) {
	token, err := authToken(ctx)
	if err != nil {
		return nil, err
	}
	if token == "" && p.needsToken {
		return nil, ErrNoAuthToken
	}
	if err := checkTopic(topic); err != nil {
		return nil, err
	}
	body, mediaType, err := encode(event.Payload)
	if err != nil {
		return nil, fmt.Errorf("kbpublisher: the payload for topic %s cannot be written as JSON: %w", topic, err)
	}
	messageID := event.ID
	if messageID == "" {
		messageID = newUUID()
	}
	header := http.Header{}
	header.Set("Content-Type", mediaType)
	header.Set("X-KB-MessageID", messageID)
	if event.Key != "" {
		header.Set("Flotilla-Key", event.Key)
	}
	for name, value := range event.Headers {
		header.Set(requestHeaderName(name), value)
	}
	if len(body) > directBytesMax {
		header.Set("Expect", "100-continue")
	}
	if token != "" {
		header.Set("Authorization", "Bearer "+token)
	}
	if err := checkHeader(header); err != nil {
		return nil, err
	}
	return &request{
		path:      "/" + route + "/" + url.PathEscape(topic),
		topic:     topic,
		messageID: messageID,
		header:    header,
		body:      body,
	}, nil
}

// encode returns the bytes of a payload and their media type.
func encode(payload any) ([]byte, string, error) {
	switch payload := payload.(type) {
	case json.RawMessage:
		return payload, jsonMediaType, nil
	case []byte:
		return payload, mediaTypeOf(payload), nil
	case string:
		return []byte(payload), mediaTypeOf([]byte(payload)), nil
	default:
		body, err := json.Marshal(payload)
		return body, jsonMediaType, err
	}
}

func mediaTypeOf(payload []byte) string {
	switch {
	case json.Valid(payload):
		return jsonMediaType
	case utf8.Valid(payload):
		return "text/plain; charset=utf-8"
	default:
		return "application/octet-stream"
	}
}

// requestHeaderName returns the header of the request that becomes the given header of the record.
func requestHeaderName(name string) string {
	switch strings.ToLower(name) {
	case "content-type", "traceparent", "tracestate":
		return name
	default:
		return "Flotilla-Header-" + name
	}
}

// checkHeader refuses names and values that HTTP cannot carry. The client of net/http refuses them too, but its error
// looks like a failed connection.
func checkHeader(header http.Header) error {
	for name, values := range header {
		if !isToken(name) {
			return fmt.Errorf("kbpublisher: %q cannot be the name of a header", name)
		}
		if value := values[0]; value != strings.TrimSpace(value) || strings.ContainsFunc(value, isControl) {
			return fmt.Errorf("kbpublisher: %s has a control character, or a space at one end: %q", name, value)
		}
	}
	return nil
}

func isControl(char rune) bool {
	return char < ' ' && char != '\t' || char == 0x7f
}

// isToken says whether a text is a token of RFC 9110, section 5.6.2.
func isToken(text string) bool {
	for _, char := range []byte(text) {
		isLetterOrDigit := '0' <= char && char <= '9' || 'A' <= char && char <= 'Z' || 'a' <= char && char <= 'z'
		if !isLetterOrDigit && !strings.ContainsRune("!#$%&'*+-.^_`|~", rune(char)) {
			return false
		}
	}
	return text != ""
}

// newUUID returns a random UUID (version 4 of RFC 9562).
func newUUID() string {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		panic("kbpublisher: the system has no random numbers: " + err.Error())
	}
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}
