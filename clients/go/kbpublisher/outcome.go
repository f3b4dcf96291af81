package kbpublisher

import (
	"errors"
	"net/http"
	"strconv"
	"time"
)

// outcome is an error that says what happens to the message.
type outcome struct {
	status      int
	disposition string
	retryAfter  time.Duration
	cause       error
}

func (o *outcome) Error() string { return o.cause.Error() }
func (o *outcome) Unwrap() error { return o.cause }

// Drop returns an error with which a handler discards a message: it is neither delivered again nor dead-lettered.
// If err is nil, Drop returns nil.
func Drop(err error) error {
	return newOutcome(err, outcome{status: http.StatusUnprocessableEntity, disposition: "drop"})
}

// DeadLetter returns an error with which a handler sends a message to the dead-letter topic at once, without further
// attempts. If err is nil, DeadLetter returns nil.
func DeadLetter(err error) error {
	return newOutcome(err, outcome{status: http.StatusUnprocessableEntity, disposition: "dead-letter"})
}

// RetryAfter returns an error with which a handler asks for the next attempt after a pause, which is rounded up to
// seconds. If err is nil, RetryAfter returns nil.
func RetryAfter(pause time.Duration, err error) error {
	return newOutcome(err, outcome{status: http.StatusServiceUnavailable, retryAfter: pause})
}

func newOutcome(err error, outcome outcome) error {
	if err == nil {
		return nil
	}
	outcome.cause = err
	return &outcome
}

// writeError answers with the outcome in an error, or with the given status if it has none. The text of the error is
// the body, which the broker keeps as the reason.
func writeError(w http.ResponseWriter, err error, status int) {
	var outcome *outcome
	if errors.As(err, &outcome) {
		status = outcome.status
		if outcome.disposition != "" {
			w.Header().Set("X-KB-Disposition", outcome.disposition)
		} else {
			setRetryAfter(w, outcome.retryAfter)
		}
	}
	http.Error(w, shorten(err.Error(), reasonBytesMax), status)
}

func setRetryAfter(w http.ResponseWriter, pause time.Duration) {
	seconds := max(int64((pause+time.Second-1)/time.Second), 0)
	w.Header().Set("Retry-After", strconv.FormatInt(seconds, 10))
}
