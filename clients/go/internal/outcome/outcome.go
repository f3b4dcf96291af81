// Package outcome has the error with which the handler of a webhook or a queue decides what happens to its message.
package outcome

import "time"

type Kind string

// The first two are also the values of the header X-KB-Disposition.
const (
	Drop       Kind = "drop"
	DeadLetter Kind = "dead-letter"
	Retry      Kind = "retry"
	Defer      Kind = "defer"
)

type Error struct {
	Kind  Kind
	Delay time.Duration
	// Cause can be nil.
	Cause error
}

func (e *Error) Error() string {
	if e.Cause == nil {
		return "the handler chose to " + string(e.Kind) + " the message"
	}
	return e.Cause.Error()
}

func (e *Error) Unwrap() error { return e.Cause }
