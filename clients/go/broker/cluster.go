package broker

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	grpcbackoff "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

const (
	// attemptLimit is the time after which a node that does not answer is given up for the next one.
	attemptLimit = 5 * time.Second
	// responseBytesMax is the size of the longest list of services.
	responseBytesMax = 128 << 20
)

// cluster is a gRPC connection that repeats a unary call on the next node until it succeeds, fails for good, or reaches its
// time limit. All calls of this package are idempotent, unless they have the option retryIf.
type cluster struct {
	nodes []*grpc.ClientConn
	// current is the index of the node that gets all calls until one fails.
	current  atomic.Int32
	timeout  time.Duration
	isClosed atomic.Bool
}

// limits is a call option that replaces Config.Timeout and attemptLimit, where it is not zero.
type limits struct {
	grpc.EmptyCallOption
	total, attempt time.Duration
}

// waitsWhileAlive is a call option for a response that can take long. An attempt lasts for as long as its node answers probes.
type waitsWhileAlive struct{ grpc.EmptyCallOption }

// retryIf is a call option that is asked before each retry. It may update the request.
type retryIf struct {
	grpc.EmptyCallOption
	allows func(*ClusterError) bool
}

// newCluster does not wait for a connection.
func newCluster(config Config) (*cluster, error) {
	transport := insecure.NewCredentials()
	if config.TLS != nil {
		transport = credentials.NewTLS(config.TLS)
	}
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(transport),
		grpc.WithUserAgent("flotilla-go-broker"),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(responseBytesMax)),
		// By default, gRPC ignores a restarted node for up to 2 minutes.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           grpcbackoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: attemptLimit,
		}),
	}
	if config.Token != "" {
		options = append(options, grpc.WithPerRPCCredentials(bearerToken(config.Token)))
	}
	c := &cluster{timeout: config.Timeout}
	for _, address := range config.Bootstrap {
		node, err := grpc.Dial(address, options...)
		if err != nil {
			c.close()
			return nil, fmt.Errorf("cannot use the node %s: %w", address, err)
		}
		c.nodes = append(c.nodes, node)
	}
	// Spreads the processes over the nodes.
	c.current.Store(int32(int(randomBytes(1)[0]) % len(c.nodes)))
	return c, nil
}

// Invoke returns nil, ErrStopped or a *ClusterError.
func (c *cluster) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	limit, allows := limits{}, func(*ClusterError) bool { return true }
	attempt := attemptWithin
	for _, option := range options {
		switch option := option.(type) {
		case limits:
			limit = option
		case retryIf:
			allows = option.allows
		case waitsWhileAlive:
			attempt = attemptWhileAlive
		}
	}
	setDefault(&limit.total, c.timeout)
	setDefault(&limit.attempt, attemptLimit)
	ctx, cancel := context.WithTimeout(ctx, limit.total)
	defer cancel()

	var failure *ClusterError
	for pause := clusterBackoff(); ; {
		index, node := c.node()
		attemptCtx, cancel := attempt(ctx, node, limit.attempt)
		err := node.Invoke(attemptCtx, method, request, response)
		cancel()
		if err == nil {
			return nil
		}
		if c.isClosed.Load() {
			return ErrStopped
		}
		failure = clusterError(node.Target(), err).after(ctx, failure)
		if !failure.Retryable {
			return failure
		}
		if ctx.Err() != context.Canceled {
			c.avoid(index)
		}
		if !pause.wait(ctx) {
			failure.cause = ctx.Err()
			return failure
		}
		if !allows(failure) {
			return failure
		}
	}
}

func attemptWithin(ctx context.Context, _ *grpc.ClientConn, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, limit)
}

// attemptWhileAlive ends when the node has been silent for the limit. Any answer to a probe counts, even an error.
func attemptWhileAlive(ctx context.Context, node *grpc.ClientConn, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for isAlive := true; isAlive && sleep(ctx, limit/2); {
			probe, cancel := context.WithTimeout(ctx, limit/2)
			_, err := healthpb.NewHealthClient(node).Check(probe, &healthpb.HealthCheckRequest{})
			cancel()
			isAlive = status.Code(err) != codes.DeadlineExceeded
		}
	}()
	return ctx, cancel
}

// after combines the failure of an attempt with that of the earlier ones.
func (e *ClusterError) after(ctx context.Context, earlier *ClusterError) *ClusterError {
	if earlier == nil {
		return e
	}
	isDefinite := e.Definite && earlier.Definite
	// An attempt that was cut short says less about the cause than the one before it.
	if ctx.Err() != nil && e.Code == "" {
		e = earlier
	}
	e.Definite = isDefinite
	return e
}

// NewStream completes grpc.ClientConnInterface. It does not retry, because only the reader knows where to resume.
func (c *cluster) NewStream(
	ctx context.Context, stream *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	_, node := c.node()
	return node.NewStream(ctx, stream, method, options...)
}

func (c *cluster) node() (int32, *grpc.ClientConn) {
	index := c.current.Load()
	return index, c.nodes[index]
}

// avoid moves on by one node, however many calls have failed on this one.
func (c *cluster) avoid(index int32) {
	c.current.CompareAndSwap(index, (index+1)%int32(len(c.nodes)))
}

func (c *cluster) close() {
	c.isClosed.Store(true)
	for _, node := range c.nodes {
		node.Close()
	}
}

type bearerToken string

func (t bearerToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(t)}, nil
}

func (bearerToken) RequireTransportSecurity() bool { return false }
