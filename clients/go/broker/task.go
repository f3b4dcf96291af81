package broker

import (
	"context"
	"time"
)

// task is a goroutine that its owner can end.
type task struct {
	cancel context.CancelFunc
	done   chan struct{}
}

func startTask(run func(context.Context)) task {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		run(ctx)
	}()
	return task{cancel, done}
}

// stop returns when the goroutine has ended.
func (t task) stop() {
	t.cancel()
	<-t.done
}

// finishesWithin runs wait, and gives up when ctx ends or after the limit.
func finishesWithin(ctx context.Context, limit time.Duration, wait func()) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		wait()
	}()
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}

// signal wakes a goroutine without blocking. The channel must have a buffer.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
