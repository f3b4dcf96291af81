package broker

import "context"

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

// signal wakes a goroutine without blocking. The channel must have a buffer.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
