package flotilla

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"flotilla.example/clients/go/internal/outcome"
)

const (
	delayMax       = 7 * 24 * time.Hour
	reasonBytesMax = 1024
)

// Job is a leased message.
type Job struct {
	// ID is the same in all attempts, and for no other job.
	ID string
	// Attempt counts from 1.
	Attempt int
	// Value is the payload, byte for byte. It is nil for a tombstone.
	Value     []byte
	Key       []byte
	Header    http.Header
	Topic     string
	Partition int32
	Offset    int64
	Time      time.Time
}

// Decode reads the payload as JSON. Numbers in a value of type any become float64, so use int64 for large ones.
func (j Job) Decode(target any) error {
	return json.Unmarshal(j.Value, target)
}

// Reject returns an error with which a handler makes its job a dead letter at once.
func Reject(reason error) error {
	return &outcome.Error{Kind: outcome.DeadLetter, Cause: reason}
}

// RetryAfter returns an error with which a handler fails this attempt, and chooses the delay until the next one.
func RetryAfter(delay time.Duration, reason error) error {
	return &outcome.Error{Kind: outcome.Retry, Delay: delay, Cause: reason}
}

// Defer returns an error with which a handler gives its job back without using an attempt.
func Defer(delay time.Duration) error {
	return &outcome.Error{Kind: outcome.Defer, Delay: delay}
}

// message is a job as a node sends it.
type message struct {
	keyValue
	Receipt, ID, Topic string
	Attempt            int
	Partition          int32
	Offset             int64
	TimestampMs        int64 `json:"timestamp_ms"`
	Headers            []keyValue
	Alone              bool
}

type keyValue struct {
	Key, Value  *string
	KeyBase64   []byte `json:"key_base64"`
	ValueBase64 []byte `json:"value_base64"`
}

func (m message) job() Job {
	header := http.Header{}
	for _, field := range m.Headers {
		header.Add(string(textOr(field.Key, nil)), string(textOr(field.Value, field.ValueBase64)))
	}
	return Job{
		ID:        m.ID,
		Attempt:   m.Attempt,
		Value:     textOr(m.Value, m.ValueBase64),
		Key:       textOr(m.Key, m.KeyBase64),
		Header:    header,
		Topic:     m.Topic,
		Partition: m.Partition,
		Offset:    m.Offset,
		Time:      time.UnixMilli(m.TimestampMs),
	}
}

func textOr(text *string, binary []byte) []byte {
	if text == nil {
		return binary
	}
	return []byte(*text)
}

// settlementOf returns the action for the result of a handler, and the item for that list of the request.
func settlementOf(receipt string, err error) (action string, item any) {
	if err == nil {
		return "accept", receipt
	}
	// Unlike err.Error(), this survives a nil pointer in the interface.
	reason := fmt.Sprint(err)
	reason = reason[:min(len(reason), reasonBytesMax)]
	var chosen *outcome.Error
	if !errors.As(err, &chosen) {
		return "release", map[string]string{"receipt": receipt, "reason": reason}
	}
	delay := fmt.Sprintf("%dms", max(0, min(chosen.Delay, delayMax)).Milliseconds())
	switch chosen.Kind {
	case outcome.Drop:
		return "accept", receipt
	case outcome.DeadLetter:
		return "reject", map[string]string{"receipt": receipt, "reason": reason}
	case outcome.Defer:
		return "defer", map[string]string{"receipt": receipt, "delay": delay}
	default:
		return "release", map[string]string{"receipt": receipt, "reason": reason, "delay": delay}
	}
}
