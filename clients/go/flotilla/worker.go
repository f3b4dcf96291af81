package flotilla

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/url"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"
)

const (
	// Short, because a stop waits for the response: it can contain leases.
	receiveWait            = 2 * time.Second
	finalSettlementTimeout = 30 * time.Second
	concurrencyMax         = 1000
	hungHandlersMax        = 100
)

// The reasons why the context of a handler ends, for [context.Cause] and [errors.Is].
var (
	ErrLeaseLost = errors.New("the job has lost its lease")
	ErrTimeout   = errors.New("the handler timed out")
	ErrStopped   = errors.New("the grace period is over")
)

// Handler does a job. nil accepts the job, and an error or a panic releases it for a retry. See also [Reject],
// [RetryAfter] and [Defer]. A handler that stops early because its context has ended must return an error.
type Handler func(context.Context, Job) error

// WorkerOption is an option of [Client.Work].
type WorkerOption func(*worker)

// Concurrency sets the number of jobs at a time, up to 1,000. Default: 1.
func Concurrency(jobs int) WorkerOption { return func(w *worker) { w.concurrency = jobs } }

// Timeout sets the time for one attempt. Default: 30 minutes.
func Timeout(timeout time.Duration) WorkerOption { return func(w *worker) { w.timeout = timeout } }

// Grace sets the time for running jobs after a stop. Default: 25 seconds.
func Grace(grace time.Duration) WorkerOption { return func(w *worker) { w.grace = grace } }

// Name sets the unique name of the worker in the console and in dead letters. Default: the host, the process id and a
// random suffix.
func Name(name string) WorkerOption { return func(w *worker) { w.name = name } }

type worker struct {
	concurrency    int
	timeout, grace time.Duration
	name           string
	handle         Handler
	nodes          *nodes
	path           string
	logger         *slog.Logger
	leases         *leases
	hungHandlers   atomic.Int64
}

// Work calls handle for each job of a queue, and renews the leases meanwhile. When ctx ends, it stops gracefully and
// returns nil. It returns an error if a retry cannot help, such as a [*QueueError] if the queue does not exist.
func (c *Client) Work(ctx context.Context, queue string, handle Handler, options ...WorkerOption) error {
	host, _ := os.Hostname() // The name is unique without it.
	w := &worker{
		concurrency: 1,
		timeout:     30 * time.Minute,
		grace:       25 * time.Second,
		name:        fmt.Sprintf("%.48s-%d-%04x", host, os.Getpid(), rand.N(1<<16)),
		handle:      handle,
		nodes:       c.nodes,
		path:        "/v1/subscriptions/" + url.PathEscape(queue),
		logger:      c.config.Logger.With("queue", queue),
	}
	for _, option := range options {
		option(w)
	}
	if queue == "" || handle == nil {
		return errors.New("flotilla: a worker needs the name of a queue, and a handler")
	}
	if w.concurrency < 1 || w.concurrency > concurrencyMax || w.timeout <= 0 || w.grace < 0 {
		return fmt.Errorf("flotilla: concurrency must be from 1 to %d, timeout positive, and grace at least 0", concurrencyMax)
	}
	if err := w.run(ctx); err != nil {
		return fmt.Errorf("flotilla: the worker of queue %s has stopped: %w", queue, err)
	}
	return nil
}

// run stops in three steps, each with its context: receiving, handling and settling.
func (w *worker) run(ctx context.Context) error {
	receiving, stopReceiving := context.WithCancel(ctx)
	handling, stopHandling := outlive(receiving, w.grace)
	defer stopHandling(nil)
	settling, stopSettling := outlive(handling, finalSettlementTimeout)
	defer stopSettling(nil)

	var firstError atomic.Pointer[error]
	stop := func(err error) {
		if err != nil {
			firstError.CompareAndSwap(nil, &err)
		}
		stopReceiving()
	}
	w.leases = startLeases(settling, w.nodes, w.path+"/settle", w.logger, stop)
	stop(w.keepReceiving(receiving, handling, settling))
	w.leases.waitUntil(settling, w.leases.isEmpty)
	if err := firstError.Load(); err != nil {
		return *err
	}
	if w.leases.count() > 0 {
		return errors.New("no node has confirmed the last jobs, so they may run again")
	}
	return nil
}

func (w *worker) keepReceiving(receiving, handling, settling context.Context) error {
	failures := 0
	detail := ""
	for {
		w.leases.waitUntil(receiving, func() bool { return w.leases.usedSlots() < w.concurrency })
		if receiving.Err() != nil {
			return nil
		}
		if hung := int(w.hungHandlers.Load()); hung > w.concurrency+hungHandlersMax {
			return fmt.Errorf("%d handlers still run after their timeout: make them return when their context ends", hung)
		}
		path := fmt.Sprintf("%s/receive?max=%d&wait=%s&worker=%s", w.path, w.concurrency-w.leases.usedSlots(), receiveWait, url.QueryEscape(w.name))
		response, err := w.nodes.post(settling, path, struct{}{}, receiveWait+attemptTimeout)
		if err != nil {
			if !isRetryable(err) {
				return err
			}
			w.logger.Warn("cannot receive, retrying", "error", err)
			failures++
			time.Sleep(backoff(failures))
			continue
		}
		failures = 0
		if response.Detail != "" && response.Detail != detail {
			w.logger.Warn("the queue gives out no jobs", "detail", response.Detail)
		}
		detail = response.Detail
		w.leases.setDuration(response.LeaseMs)
		for _, message := range response.Messages {
			w.begin(receiving, handling, message)
		}
	}
}

func (w *worker) begin(receiving, handling context.Context, message message) {
	leased, cancel := context.WithCancelCause(handling)
	w.leases.hold(message.Receipt, &lease{jobID: message.ID, cancel: cancel})
	if message.Alone {
		w.leases.waitUntil(receiving, func() bool { return w.leases.count() == 1 })
		defer w.leases.waitUntil(receiving, w.leases.isEmpty)
	}
	go func() {
		defer cancel(nil)
		err := Defer(0)
		if receiving.Err() == nil && leased.Err() == nil {
			err = w.attempt(handling, leased, message.job())
		}
		action, item := settlementOf(message.Receipt, err)
		if action == "release" || action == "reject" {
			w.logger.Warn("job failed", "job", message.ID, "attempt", message.Attempt, "error", err)
		}
		w.leases.settle(settlement{message.Receipt, action, item})
	}()
}

// attempt returns at the timeout and at the end of the grace period, even if the handler does not.
func (w *worker) attempt(handling, leased context.Context, job Job) error {
	timedOut := fmt.Errorf("%w after %g s", ErrTimeout, w.timeout.Seconds())
	deadline := time.Now().Add(w.timeout)
	ctx, cancel := context.WithDeadlineCause(leased, deadline, timedOut)
	defer cancel()
	// Unlike ctx, it does not end with the lease: the job keeps its slot while it runs.
	slot, freeSlot := context.WithDeadline(handling, deadline)
	defer freeSlot()

	result := make(chan error, 1)
	go w.call(ctx, job, result)
	select {
	case err := <-result:
		if handling.Err() == nil && time.Now().Before(deadline) {
			return err
		}
	case <-slot.Done():
		<-ctx.Done()
		w.hungHandlers.Add(1)
		go func() {
			<-result
			w.hungHandlers.Add(-1)
		}()
	}
	if handling.Err() != nil {
		w.logger.Warn("job is given back, because the grace period is over", "job", job.ID)
		return Defer(0)
	}
	return timedOut
}

func (w *worker) call(ctx context.Context, job Job, result chan<- error) {
	err := errors.New("the handler called runtime.Goexit")
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the handler panicked: %v\n%s", cause, debug.Stack())
		}
		result <- err
	}()
	err = w.handle(ctx, job)
}

// outlive returns a context that ends some time after its parent.
func outlive(parent context.Context, delay time.Duration) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
	context.AfterFunc(parent, func() {
		time.AfterFunc(delay, func() { cancel(ErrStopped) })
	})
	return ctx, cancel
}
