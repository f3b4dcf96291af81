package broker

import (
	"context"
	"time"
)

// backoff is a pause that doubles up to a maximum.
type backoff struct{ next, max time.Duration }

func clusterBackoff() backoff { return backoff{20 * time.Millisecond, time.Second} }

// failureBackoff is for failures that take longer to go away: those of handlers, and those that are not retryable.
func failureBackoff() backoff { return backoff{100 * time.Millisecond, 10 * time.Second} }

// wait returns false if the context ends first.
func (b *backoff) wait(ctx context.Context) bool {
	pause := b.next
	b.next = shorter(2*b.next, b.max)
	return sleep(ctx, pause)
}

// sleep returns false if the context ends first.
func sleep(ctx context.Context, pause time.Duration) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

// milliseconds rounds up, because 0 selects a default in the API.
func milliseconds(duration time.Duration) uint32 {
	if duration <= 0 {
		return 1
	}
	return uint32((duration + time.Millisecond - 1) / time.Millisecond)
}
