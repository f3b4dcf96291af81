package balancer

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// backend is an instance that counts its calls.
type backend struct {
	healthpb.UnimplementedHealthServer
	Target
	server *grpc.Server
	calls  atomic.Int32
	handle func(context.Context, *backend) error
}

func (b *backend) Check(ctx context.Context, _ *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	b.calls.Add(1)
	return &healthpb.HealthCheckResponse{}, b.handle(ctx, b)
}

func startBackend(t *testing.T, id string, handle func(context.Context, *backend) error) *backend {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &backend{Target: Target{id, listener.Addr().String()}, server: grpc.NewServer(), handle: handle}
	healthpb.RegisterHealthServer(b.server, b)
	go b.server.Serve(listener)
	t.Cleanup(b.server.Stop)
	return b
}

func returns(code codes.Code) func(context.Context, *backend) error {
	return func(context.Context, *backend) error { return status.Error(code, "as planned") }
}

func hangs(ctx context.Context, _ *backend) error {
	<-ctx.Done()
	return ctx.Err()
}

func crashes(ctx context.Context, b *backend) error {
	go b.server.Stop()
	return hangs(ctx, b)
}

// open returns a channel whose first call goes to the second target.
func open(t *testing.T, options Options, targets ...Target) *Channel {
	options.Timeout, options.MaxAttempts, options.BreakerFailures, options.OnBreakerOpen = 20*time.Second, 3, 8, func(string) {}
	channel := New(options)
	channel.Update(targets)
	t.Cleanup(channel.Close)
	return channel
}

func call(ctx context.Context, channel *Channel) error {
	_, err := healthpb.NewHealthClient(channel).Check(ctx, &healthpb.HealthCheckRequest{})
	return err
}

func TestCallIsRepeatedOnlyIfThatIsSafe(t *testing.T) {
	const short = 500 * time.Millisecond
	for name, test := range map[string]struct {
		handle   func(context.Context, *backend) error
		options  Options
		expected codes.Code
	}{
		"no connection":                 {nil, Options{}, codes.OK},
		"UNAVAILABLE":                   {returns(codes.Unavailable), Options{}, codes.OK},
		"NOT_FOUND":                     {returns(codes.NotFound), Options{IsIdempotent: true}, codes.NotFound},
		"INTERNAL":                      {returns(codes.Internal), Options{IsIdempotent: true}, codes.Internal},
		"broken connection":             {crashes, Options{}, codes.Unavailable},
		"broken connection, idempotent": {crashes, Options{IsIdempotent: true}, codes.OK},
		"timeout":                       {hangs, Options{AttemptTimeout: short}, codes.DeadlineExceeded},
		"timeout, idempotent":           {hangs, Options{AttemptTimeout: short, IsIdempotent: true}, codes.OK},
	} {
		good, bad := startBackend(t, "good", returns(codes.OK)), startBackend(t, "bad", test.handle)
		if test.handle == nil {
			bad.server.Stop()
		}
		err := call(context.Background(), open(t, test.options, good.Target, bad.Target))
		if status.Code(err) != test.expected || (good.calls.Load() == 1) != (err == nil) || test.handle != nil && bad.calls.Load() != 1 {
			t.Errorf("%s: %v after %d and %d calls", name, err, bad.calls.Load(), good.calls.Load())
		}
	}
}

func TestOpenBreakerSparesItsInstanceUntilAProbeSucceeds(t *testing.T) {
	var code atomic.Uint32
	code.Store(uint32(codes.Internal))
	good := startBackend(t, "good", returns(codes.NotFound))
	bad := startBackend(t, "bad", func(context.Context, *backend) error { return status.Error(codes.Code(code.Load()), "as planned") })
	channel := open(t, Options{IsRoundRobin: true, ProbeInterval: time.Hour}, good.Target, bad.Target)
	for number := 0; number < 40; number++ {
		call(context.Background(), channel)
	}
	if bad.calls.Load() != 8 || good.calls.Load() != 32 {
		t.Errorf("%d and %d calls", bad.calls.Load(), good.calls.Load())
	}
	channel.Update([]Target{bad.Target})
	if err := call(context.Background(), channel); err == nil || !strings.Contains(err.Error(), "circuit breakers") {
		t.Errorf("returned %v", err)
	}

	code.Store(uint32(codes.OK))
	channel.pool.members[0].breaker.lastAttempt = time.Now().Add(-time.Hour)
	for number := 0; number < 2; number++ {
		if err := call(context.Background(), channel); err != nil {
			t.Error(err)
		}
	}
}

func TestBusyInstanceIsAvoidedAndItsCallOutlivesItsRemoval(t *testing.T) {
	entered, release, result := make(chan struct{}, 20), make(chan struct{}), make(chan error)
	idle := startBackend(t, "idle", returns(codes.OK))
	busy := startBackend(t, "busy", func(context.Context, *backend) error {
		entered <- struct{}{}
		<-release
		return nil
	})
	channel := open(t, Options{}, idle.Target, busy.Target)
	go func() { result <- call(context.Background(), channel) }()
	<-entered
	for number := 0; number < 10; number++ {
		if err := call(context.Background(), channel); err != nil {
			t.Fatal(err)
		}
	}
	channel.Update(nil)
	close(release)
	if err := <-result; err != nil || idle.calls.Load() != 10 {
		t.Errorf("returned %v; the other instance had %d calls", err, idle.calls.Load())
	}
}
