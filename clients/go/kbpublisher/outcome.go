package kbpublisher

import (
	"errors"
	"net/http"
	"strconv"
	"time"

	"flotilla.example/clients/go/internal/outcome"
)

// Drop returns an error with which a handler discards a message: it is neither delivered again nor dead-lettered.
// If err is nil, Drop returns nil.
func Drop(err error) error {
	return newOutcome(err, outcome.Drop, 0)
}

// DeadLetter returns an error with which a handler sends a message to the dead-letter topic at once, without further
// attempts. If err is nil, DeadLetter returns nil.
func DeadLetter(err error) error {
	return newOutcome(err, outcome.DeadLetter, 0)
}

// RetryAfter returns an error with which a handler asks for the next attempt after a pause, which is rounded up to
// seconds. If err is nil, RetryAfter returns nil.
func RetryAfter(pause time.Duration, err error) error {
	return newOutcome(err, outcome.Retry, pause)
}

func newOutcome(err error, kind outcome.Kind, delay time.Duration) error {
	if err == nil {
		return nil
	}
	return &outcome.Error{Kind: kind, Delay: delay, Cause: err}
}

// writeError answers with the outcome in an error, or with the given status if it has none. The text of the error is
// the body, which the broker keeps as the reason.
func writeError(w http.ResponseWriter, err error, status int) {
	var chosen *outcome.Error
	if errors.As(err, &chosen) {
		switch chosen.Kind {
		case outcome.Drop, outcome.DeadLetter:
			status = http.StatusUnprocessableEntity
			w.Header().Set("X-KB-Disposition", string(chosen.Kind))
		case outcome.Retry, outcome.Defer:
			status = http.StatusServiceUnavailable
			setRetryAfter(w, chosen.Delay)
		}
	}
	http.Error(w, shorten(err.Error(), reasonBytesMax), status)
}

func setRetryAfter(w http.ResponseWriter, pause time.Duration) {
	seconds := max(int64((pause+time.Second-1)/time.Second), 0)
	w.Header().Set("Retry-After", strconv.FormatInt(seconds, 10))
}
