package broker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

const (
	deduplicationWindow = 2 * time.Minute
	recentIDsMax        = 100_000
)

// localInbox has the messages of one service in a process without a cluster. They are only in memory.
type localInbox struct {
	service ServiceType
	// started is closed when instance is set.
	started  chan struct{}
	instance *instance
	// slots has an element for each unfinished message. Senders wait while it is full.
	slots chan struct{}
	// requests limits the requests separately, so that they do not wait behind messages.
	requests chan struct{}
	// stopping ends when the inbox accepts nothing more, and handling when its handlers are aborted.
	stopping, handling context.Context
	refuse, abort      context.CancelFunc
	goroutines         sync.WaitGroup

	mutex *sync.Mutex
	// queues has the unfinished messages of each key. One goroutine handles each queue.
	queues map[string][]*pb.ServiceMessage
	recent recentIDs
}

func newLocalInbox(service ServiceType, mutex *sync.Mutex) *localInbox {
	in := &localInbox{
		service: service, started: make(chan struct{}), mutex: mutex, queues: map[string][]*pb.ServiceMessage{},
		slots: make(chan struct{}, inFlightMax), requests: make(chan struct{}, inFlightMax),
	}
	in.stopping, in.refuse = context.WithCancel(context.Background())
	in.handling, in.abort = context.WithCancel(context.Background())
	return in
}

func (in *localInbox) start(i *instance) {
	in.mutex.Lock()
	defer in.mutex.Unlock()
	in.instance = i
	close(in.started)
}

// stop handles the remaining messages if the service is healthy, because nothing else has them.
func (in *localInbox) stop(ctx context.Context) error {
	in.mutex.Lock()
	in.refuse()
	i := in.instance
	in.mutex.Unlock()
	isDrained := true
	if i != nil {
		isDrained = finishesWithin(ctx, i.broker.config.DrainTimeout, in.goroutines.Wait)
		defer i.health.endPeriod()
	}
	defer in.abort()
	in.mutex.Lock()
	defer in.mutex.Unlock()
	lost := 0
	for _, queue := range in.queues {
		lost += len(queue)
	}
	switch {
	case lost > 0:
		return fmt.Errorf("there is no cluster to keep unfinished messages, so they are lost: %d", lost)
	case !isDrained && len(in.requests) > 0:
		return errors.New("handlers of requests were still running")
	}
	return nil
}

// isBusy needs the mutex.
func (in *localInbox) isBusy() bool {
	return in.instance != nil && len(in.queues)+len(in.requests) > 0 && in.instance.health.state().problem == nil
}

func (in *localInbox) enqueue(ctx context.Context, message *pb.ServiceMessage, hasOwnID bool) error {
	if err := in.acquire(ctx, in.slots); err != nil {
		return err
	}
	in.mutex.Lock()
	defer in.mutex.Unlock()
	if in.stopping.Err() != nil {
		<-in.slots
		return errHasStopped()
	}
	if hasOwnID && !in.recent.add(message.From+"/"+message.Id, time.Now()) {
		<-in.slots
		return nil
	}
	key := keyOf(message)
	in.queues[key] = append(in.queues[key], message)
	if len(in.queues[key]) == 1 {
		in.goroutines.Add(1)
		go func() {
			defer in.goroutines.Done()
			for next := message; next != nil && in.handle(next); {
				next = in.successor(key)
			}
		}()
	}
	return nil
}

// call waits for a service that is starting, but not for one that is unhealthy: no other instance can take the request.
func (in *localInbox) call(ctx context.Context, request *pb.ServiceMessage) (*pb.ServiceReply, error) {
	select {
	case <-in.started:
	case <-in.stopping.Done():
		return nil, errHasStopped()
	case <-ctx.Done():
		return nil, fmt.Errorf("it has not started: %w", ctx.Err())
	}
	if err := in.acquire(ctx, in.requests); err != nil {
		return nil, err
	}
	if err := in.admit(); err != nil {
		<-in.requests
		return nil, err
	}
	// As in a cluster, the handler gets the deadline and the trace of the caller, but none of its other values.
	deadline, _ := ctx.Deadline()
	handling, cancel := context.WithDeadline(WithTraceparent(in.handling, request.Traceparent), deadline)
	replies := make(chan *pb.ServiceReply, 1)
	go func() {
		defer in.goroutines.Done()
		defer cancel()
		reply := in.instance.respond(handling, messageOfWire(request))
		reply.Payload = append([]byte(nil), reply.Payload...)
		<-in.requests
		replies <- reply
	}()
	select {
	case reply := <-replies:
		if reply.Error == nil || time.Now().Before(deadline) {
			return reply, nil
		}
		return nil, context.DeadlineExceeded
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// admit counts the goroutine of a request, unless it returns an error.
func (in *localInbox) admit() error {
	in.mutex.Lock()
	defer in.mutex.Unlock()
	if in.stopping.Err() != nil {
		return errHasStopped()
	}
	if problem := in.instance.health.state().problem; problem != nil {
		return fmt.Errorf("%w: it is unhealthy: %v", ErrUnavailable, problem)
	}
	in.goroutines.Add(1)
	return nil
}

func (in *localInbox) acquire(ctx context.Context, slots chan struct{}) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case slots <- struct{}{}:
		return nil
	case <-in.stopping.Done():
		return errHasStopped()
	case <-ctx.Done():
		full := localError(pb.ErrorCode_ERROR_CODE_OVERLOADED, "service %s has %d unfinished messages or requests", in.service, inFlightMax)
		full.Retryable, full.cause = true, ctx.Err()
		return full
	}
}

// handle returns false if the inbox stops before the message is finished.
func (in *localInbox) handle(message *pb.ServiceMessage) bool {
	select {
	case <-in.started:
	case <-in.stopping.Done():
	}
	in.mutex.Lock()
	i := in.instance
	in.mutex.Unlock()
	ctx := WithTraceparent(in.handling, message.Traceparent)
	for i != nil && ctx.Err() == nil {
		healthy := i.health.awaitHealthy(in.stopping)
		if healthy == nil {
			break
		}
		result := i.tryMessage(ctx, healthy, healthy, func() *Message { return messageOfWire(message) })
		if result.failure != nil {
			i.broker.meters.OnDeadLetter(string(in.service))
			i.broker.config.Logger.Error("a message is dropped, because there is no cluster for dead letters",
				"service", in.service, "error", result.failure, "type", message.Type, "id", message.Id, "attempts", result.attempts)
		}
		if result.isFinished {
			return true
		}
	}
	return false
}

// successor finishes the first message of a key, and returns the next one or nil.
func (in *localInbox) successor(key string) *pb.ServiceMessage {
	in.mutex.Lock()
	defer in.mutex.Unlock()
	<-in.slots
	queue := in.queues[key]
	if len(queue) == 1 {
		delete(in.queues, key)
		return nil
	}
	queue[0], in.queues[key] = nil, queue[1:]
	return queue[1]
}

func errHasStopped() error { return fmt.Errorf("%w: it has stopped", ErrUnavailable) }

// recentIDs remembers the ids that senders have chosen.
type recentIDs struct {
	times map[string]time.Time
	// order begins with the oldest.
	order []string
}

// add reports whether the id is new.
func (r *recentIDs) add(id string, now time.Time) bool {
	for len(r.order) > 0 && (len(r.order) > recentIDsMax || now.Sub(r.times[r.order[0]]) >= deduplicationWindow) {
		delete(r.times, r.order[0])
		r.order = r.order[1:]
	}
	if _, isKnown := r.times[id]; isKnown {
		return false
	}
	if r.times == nil {
		r.times = map[string]time.Time{}
	}
	r.times[id], r.order = now, append(r.order, id)
	return true
}
