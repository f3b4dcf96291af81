// Package balancer distributes gRPC calls among the instances of a service, with retries and circuit breakers. It follows the
// same rules as the Rust library, and knows nothing about the registry: its user supplies the instances.
package balancer

import (
	"context"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

// Options has no defaults. broker.CallOptions explains the fields.
type Options struct {
	Service                 string
	IsRoundRobin            bool
	Timeout, AttemptTimeout time.Duration
	MaxAttempts             int
	IsIdempotent            bool
	RetryBudget             float64
	BreakerFailures         int
	ProbeInterval           time.Duration
	DialOptions             []grpc.DialOption
	OnBreakerOpen           func(instance string)
}

// Only is a call option that names the one instance that may get the call.
type Only struct {
	grpc.EmptyCallOption
	ID string
}

// Channel is a [grpc.ClientConnInterface] for all instances of a service. Calls wait for the first Update or Fail.
type Channel struct {
	pool   pool
	budget budget
}

// New returns a channel without instances.
func New(options Options) *Channel {
	return &Channel{pool: pool{options: options, listed: make(chan struct{})}, budget: budget{ratio: options.RetryBudget}}
}

// Update replaces the instances. Calls in progress continue.
func (c *Channel) Update(targets []Target) { c.pool.update(targets, nil) }

// Fail removes all instances, and makes calls fail with this reason until the next Update.
func (c *Channel) Fail(reason error) { c.pool.update(nil, reason) }

// Close closes each connection when its calls have ended.
func (c *Channel) Close() { c.Fail(errClosed) }

// Invoke makes a unary call.
func (c *Channel) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	ctx, cancel := context.WithTimeout(ctx, c.pool.options.Timeout)
	defer cancel()
	return c.retry(ctx, options, func(chosen choice) (verdict, error) {
		defer c.pool.release(chosen)
		attemptCtx, attempt := withProgress(ctx)
		if limit := c.pool.options.AttemptTimeout; limit > 0 {
			var cancel context.CancelFunc
			attemptCtx, cancel = context.WithTimeout(attemptCtx, limit)
			defer cancel()
		}
		err := chosen.connection.Invoke(attemptCtx, method, request, response, options...)
		result := attempt.judge(attemptCtx, err)
		if err != nil && !attempt.hasResponse.Load() {
			err = chosen.named(err)
		}
		return result, err
	})
}

// NewStream opens a stream. Timeout and retries apply only until it is open.
func (c *Channel) NewStream(
	ctx context.Context, description *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (opened grpc.ClientStream, err error) {
	opening, cancel := context.WithTimeout(ctx, c.pool.options.Timeout)
	defer cancel()
	err = c.retry(opening, options, func(chosen choice) (verdict, error) {
		streamCtx, attempt := withProgress(ctx)
		inner, err := chosen.connection.NewStream(streamCtx, description, method, options...)
		if err != nil {
			c.pool.release(chosen)
			return attempt.judge(streamCtx, err), chosen.named(err)
		}
		go func() {
			<-inner.Context().Done()
			c.pool.release(chosen)
		}()
		opened = &stream{ClientStream: inner, onFirst: func(err error) { c.pool.record(chosen, attempt.judge(streamCtx, err)) }}
		return verdictNone, nil
	})
	return opened, err
}

// retry gives each attempt to another instance.
func (c *Channel) retry(ctx context.Context, options []grpc.CallOption, attempt func(choice) (verdict, error)) error {
	only, tried := "", map[string]bool{}
	for _, option := range options {
		if option, isOnly := option.(Only); isOnly {
			only = option.ID
		}
	}
	c.budget.deposit(time.Now())
	var last error
	for {
		chosen, err := c.pool.choose(ctx, func(id string) bool { return !tried[id] && (only == "" || only == id) })
		if err != nil && last != nil {
			return last
		} else if err != nil {
			return err
		}
		result, err := attempt(chosen)
		c.pool.record(chosen, result)
		tried[chosen.ID], last = true, err
		isSafe := result == verdictUnavailable || result == verdictSilent && c.pool.options.IsIdempotent
		if !isSafe || len(tried) >= c.pool.options.MaxAttempts || !c.budget.withdraw(time.Now()) {
			return err
		}
	}
}

// named adds the instance to an error that did not come from it.
func (c choice) named(err error) error {
	failure := status.Convert(err)
	return status.Errorf(failure.Code(), "instance %s at %s: %s", c.ID, c.Address, failure.Message())
}

// stream reports how its first message was received. Later failures do not count for the circuit breaker.
type stream struct {
	grpc.ClientStream
	once    sync.Once
	onFirst func(error)
}

func (s *stream) RecvMsg(message any) error {
	err := s.ClientStream.RecvMsg(message)
	s.once.Do(func() {
		if err == io.EOF {
			s.onFirst(nil)
		} else {
			s.onFirst(err)
		}
	})
	return err
}
