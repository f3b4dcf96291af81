package broker

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"flotilla.example/clients/go/broker/internal/balancer"
	pb "flotilla.example/clients/go/broker/internal/flotillav1"
	"flotilla.example/clients/go/broker/internal/versions"
)

const (
	watchWait       = 30 * time.Second
	watchRetryDelay = time.Second
)

// Balancing is how direct calls are distributed among instances.
type Balancing int

const (
	// LeastInFlight chooses the instance with the fewest calls of this channel in progress.
	LeastInFlight Balancing = iota
	// RoundRobin chooses the instances in turn.
	RoundRobin
)

// CallOptions configures direct calls. The zero value has the defaults.
type CallOptions struct {
	// VersionRange selects instances by their version, as in [Broker.Discover]. Default: all.
	VersionRange string
	// Balancing is LeastInFlight by default.
	Balancing Balancing
	// Timeout limits a call with all of its attempts. An earlier deadline of the context takes precedence.
	// Default: Config.CallTimeout.
	Timeout time.Duration
	// AttemptTimeout limits one attempt. Default: none.
	AttemptTimeout time.Duration
	// MaxAttempts is the number of instances that a call tries. Default: 3.
	MaxAttempts int
	// IsIdempotent also repeats a call that may have been handled: after a broken connection or AttemptTimeout. Otherwise a call
	// is repeated only if no connection was made, or if the instance has returned UNAVAILABLE.
	IsIdempotent bool
	// RetryBudget is the number of retries per call over the last 10 seconds, in addition to 10 per second. At most 1,000; a
	// negative value allows only the 10 per second. Default: 0.2.
	RetryBudget float64
	// Breaker configures the circuit breaker of each instance.
	Breaker BreakerOptions
	// DialOptions are added to each connection, for example for TLS. Default: no encryption.
	DialOptions []grpc.DialOption
}

// BreakerOptions configures a circuit breaker.
type BreakerOptions struct {
	// Failures among the last 16 attempts open the breaker. More than 16 turns it off. Default: 8.
	Failures int
	// ProbeInterval is the time between the calls that pass an open breaker. If one succeeds, it closes. Default: 5 seconds.
	ProbeInterval time.Duration
}

// ServiceChannel sends each call of a generated gRPC client to a healthy instance of a service. It is safe for concurrent use.
// Keep it for many calls: it owns the connections, the circuit breakers and the retry budget.
//
// A stream is retried only until it is open, and only its first response counts for the circuit breaker.
type ServiceChannel struct {
	broker       *Broker
	from, to     ServiceType
	versionRange string
	balancer     *balancer.Channel
	// watch is nil without a cluster.
	watch *task
}

// Channel returns a connection to the gRPC ports of the instances of a service. From is empty if the caller is not a service.
// The calls do not pass through the cluster, and go to the last known instances while it is down.
func (b *Broker) Channel(from, to ServiceType, options CallOptions) (*ServiceChannel, error) {
	b.channels.mutex.Lock()
	defer b.channels.mutex.Unlock()
	return b.openChannel(from, to, options)
}

// CallDirect is [Broker.Call] without the cluster in between: the request goes to the gRPC port of a healthy instance that has
// ServerConfig.AcceptsDirectCalls, as Config.DirectCalls describes. Without a cluster, it is the same as Call.
//
// If no instance can be reached, or the connection breaks, the error matches [ErrUnavailable].
func (b *Broker) CallDirect(ctx context.Context, message *Message) (*Reply, error) {
	if b.local != nil {
		return b.Call(ctx, message)
	}
	wire, err := message.toWire(ctx)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	reply, err := b.callDirect(ctx, wire)
	return b.finishCall(message, "direct", began, reply, err)
}

func (b *Broker) callDirect(ctx context.Context, request *pb.ServiceMessage) (*pb.ServiceReply, error) {
	if request.Instance == AllInstances {
		return nil, errRequestToAll()
	}
	if err := checkMessage(request); err != nil {
		return nil, err
	}
	channel, err := b.sharedChannel(ServiceType(request.From), ServiceType(request.To))
	if err != nil {
		return nil, err
	}
	response, err := pb.NewDirectCallsClient(channel.balancer).Call(ctx, &pb.DirectCallRequest{Message: request}, balancer.Only{ID: request.Instance})
	switch failure := status.Convert(err); failure.Code() {
	case codes.DeadlineExceeded:
		return nil, fmt.Errorf("%w: %s", context.DeadlineExceeded, failure.Message())
	case codes.Canceled:
		return nil, fmt.Errorf("%w: %s", context.Canceled, failure.Message())
	case codes.Unavailable:
		return nil, fmt.Errorf("%w: %s", ErrUnavailable, failure.Message())
	case codes.Unimplemented:
		return nil, fmt.Errorf("the instance accepts no direct calls: set its server.accepts_direct_calls: %w", err)
	}
	return response.GetReply(), err
}

// Invoke makes a unary call. Errors are gRPC statuses.
func (c *ServiceChannel) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	began := time.Now()
	err := c.balancer.Invoke(c.prepare(ctx), method, request, response, options...)
	c.broker.countCall(c.from, c.to, "direct", err, time.Since(began))
	return err
}

// NewStream opens a stream. Errors are gRPC statuses.
func (c *ServiceChannel) NewStream(
	ctx context.Context, description *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	began := time.Now()
	stream, err := c.balancer.NewStream(c.prepare(ctx), description, method, options...)
	c.broker.countCall(c.from, c.to, "direct", err, time.Since(began))
	return stream, err
}

// Close refuses new calls, and lets those in progress finish. [Broker.Stop] closes all channels.
func (c *ServiceChannel) Close() {
	c.balancer.Close()
	if c.watch != nil {
		c.watch.stop()
	}
	c.broker.channels.mutex.Lock()
	defer c.broker.channels.mutex.Unlock()
	delete(c.broker.channels.open, c)
}

// prepare adds the trace. Without a cluster, it also looks up the only instance.
func (c *ServiceChannel) prepare(ctx context.Context) context.Context {
	if local := c.broker.local; local != nil {
		if instances, err := local.discover(c.to, c.versionRange); err != nil {
			c.balancer.Fail(err)
		} else {
			c.balancer.Update(targetsOf(instances))
		}
	}
	if headers, _ := metadata.FromOutgoingContext(ctx); len(headers["traceparent"]) > 0 {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "traceparent", nextTraceparent(ctx))
}

// follow keeps the last list of instances while the cluster cannot be reached.
func (c *ServiceChannel) follow(ctx context.Context) {
	request := &pb.ListServicesRequest{Type: string(c.to), VersionRange: c.versionRange, MaxWaitMs: milliseconds(watchWait)}
	// The first list has a short limit, so that callers learn why there is none.
	options := []grpc.CallOption{limits{total: attemptLimit, attempt: attemptLimit / 2}}
	for hasFailed := false; ctx.Err() == nil; {
		response, err := pb.NewServicesClient(c.broker.cluster).ListServices(ctx, request, options...)
		if err == nil {
			var instances []Instance
			for _, service := range response.Services {
				instances = append(instances, instancesOf(service)...)
			}
			c.balancer.Update(targetsOf(instances))
			request.KnownEtag, hasFailed = response.Etag, false
			options = []grpc.CallOption{limits{total: watchWait + attemptLimit}, waitsWhileAlive{}}
			continue
		}
		if request.KnownEtag == "" {
			c.balancer.Fail(fmt.Errorf("cannot list its instances: %w", err))
		} else if !hasFailed && ctx.Err() == nil {
			c.broker.config.Logger.Warn("cannot watch the registry; direct calls go to the last known instances", "to", c.to, "error", err)
		}
		hasFailed = true
		sleep(ctx, watchRetryDelay)
	}
}

func targetsOf(instances []Instance) (targets []balancer.Target) {
	for _, one := range instances {
		if one.Health == nil && one.Address != "" {
			targets = append(targets, balancer.Target{ID: one.ID, Address: one.Address})
		}
	}
	return targets
}

// channels has the open channels of a broker.
type channels struct {
	mutex sync.Mutex
	// open is nil after the broker has stopped.
	open map[*ServiceChannel]struct{}
	// shared has those of CallDirect, by sender and addressee.
	shared map[[2]ServiceType]*ServiceChannel
}

func (c *channels) close() {
	c.mutex.Lock()
	open := c.open
	c.open, c.shared = nil, nil
	c.mutex.Unlock()
	for channel := range open {
		channel.Close()
	}
}

func (b *Broker) sharedChannel(from, to ServiceType) (*ServiceChannel, error) {
	b.channels.mutex.Lock()
	defer b.channels.mutex.Unlock()
	key := [2]ServiceType{from, to}
	if channel := b.channels.shared[key]; channel != nil {
		return channel, nil
	}
	channel, err := b.openChannel(from, to, b.config.DirectCalls)
	if err == nil {
		b.channels.shared[key] = channel
	}
	return channel, err
}

// openChannel needs the mutex of the channels.
func (b *Broker) openChannel(from, to ServiceType, options CallOptions) (*ServiceChannel, error) {
	if b.channels.open == nil {
		return nil, ErrStopped
	}
	if err := checkParties(from, to); err != nil {
		return nil, err
	}
	if err := options.check("CallOptions"); err != nil {
		return nil, err
	}
	setDefault(&options.Timeout, b.config.CallTimeout)
	setDefault(&options.MaxAttempts, 3)
	setDefault(&options.RetryBudget, 0.2)
	setDefault(&options.Breaker.Failures, 8)
	setDefault(&options.Breaker.ProbeInterval, 5*time.Second)
	c := &ServiceChannel{broker: b, from: from, to: to, versionRange: options.VersionRange, balancer: balancer.New(balancer.Options{
		Service: string(to), IsRoundRobin: options.Balancing == RoundRobin, DialOptions: options.DialOptions,
		Timeout: options.Timeout, AttemptTimeout: options.AttemptTimeout,
		MaxAttempts: options.MaxAttempts, IsIdempotent: options.IsIdempotent, RetryBudget: math.Max(options.RetryBudget, 0),
		BreakerFailures: options.Breaker.Failures, ProbeInterval: options.Breaker.ProbeInterval,
		OnBreakerOpen: func(instance string) {
			b.config.Logger.Warn("a circuit breaker has opened", "service", from, "to", to, "to_instance", instance)
		},
	})}
	if b.cluster != nil {
		watch := startTask(c.follow)
		c.watch = &watch
	}
	b.channels.open[c] = struct{}{}
	return c, nil
}

// check uses the name in its errors.
func (o CallOptions) check(name string) error {
	if _, err := versions.ParseRange(o.VersionRange); err != nil {
		return fmt.Errorf("%s.VersionRange: %w", name, err)
	}
	switch {
	case o.Balancing != LeastInFlight && o.Balancing != RoundRobin:
		return fmt.Errorf("%s.Balancing is %d: expected LeastInFlight or RoundRobin", name, o.Balancing)
	case o.Timeout < 0 || o.AttemptTimeout < 0 || o.Breaker.ProbeInterval < 0:
		return fmt.Errorf("%s has a negative Timeout, AttemptTimeout or Breaker.ProbeInterval: expected a positive duration", name)
	case o.MaxAttempts < 0 || o.Breaker.Failures < 0:
		return fmt.Errorf("%s has a negative MaxAttempts or Breaker.Failures: expected at least 1", name)
	case o.RetryBudget > 1000 || math.IsNaN(o.RetryBudget):
		return fmt.Errorf("%s.RetryBudget is %v: expected at most 1000", name, o.RetryBudget)
	}
	return nil
}
