package flotilla

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"flotilla.example/clients/go/kbpublisher"
)

const (
	delayMax       = 7 * 24 * time.Hour
	reasonBytesMax = 1024
)

var errNoReason = errors.New("the handler gave no reason")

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
	return &outcome{action: "reject", error: kbpublisher.DeadLetter(cmp.Or(reason, errNoReason))}
}

// RetryAfter returns an error with which a handler fails this attempt, and chooses the delay until the next one.
func RetryAfter(delay time.Duration, reason error) error {
	return &outcome{action: "release", delay: delay, error: kbpublisher.RetryAfter(delay, cmp.Or(reason, errNoReason))}
}

// Defer returns an error with which a handler gives its job back without using an attempt.
func Defer(delay time.Duration) error {
	return &outcome{action: "defer", delay: delay, error: kbpublisher.RetryAfter(delay, errNoReason)}
}

// outcome is the choice of a handler. It wraps the error that makes the same choice in a webhook.
type outcome struct {
	error
	action string
	delay  time.Duration
}

func (o *outcome) Unwrap() error { return o.error }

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
	var chosen *outcome
	if !errors.As(err, &chosen) {
		return "release", map[string]string{"receipt": receipt, "reason": reason}
	}
	delay := fmt.Sprintf("%dms", max(0, min(chosen.delay, delayMax)).Milliseconds())
	switch chosen.action {
	case "reject":
		return "reject", map[string]string{"receipt": receipt, "reason": reason}
	case "defer":
		return "defer", map[string]string{"receipt": receipt, "delay": delay}
	default:
		return "release", map[string]string{"receipt": receipt, "reason": reason, "delay": delay}
	}
}
