package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpchealth "google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

const (
	httpTimeout     = 30 * time.Second
	httpStopTimeout = time.Second
	// directCallsMax is the number of direct calls in progress beyond which callers try another instance.
	directCallsMax = 4096
)

// ServerConfig configures the ports of a process. They have no TLS and no authentication, and the access rules of the cluster
// do not apply to them.
type ServerConfig struct {
	// Host is the address on which both ports listen. Default: 127.0.0.1.
	Host string
	// AdvertisedHost is the name or address at which other processes reach the gRPC port. Default: Host.
	AdvertisedHost string
	// GRPCPort is the port of [Broker.GRPCServer]. "0" selects a free one. Default: none.
	GRPCPort string
	// HTTPPort is the port of [Broker.HTTPHandler]. "0" selects a free one. Default: none.
	HTTPPort string
	// AcceptsDirectCalls serves all handlers on the gRPC port, for [Broker.CallDirect].
	AcceptsDirectCalls bool
	// GRPCOptions are added to the gRPC server, for example interceptors or TLS.
	GRPCOptions []grpc.ServerOption
}

// GRPCServer returns the server that all services of the process share. Register gRPC services with it before [Broker.Start], or
// in the Start of a service. It serves ServerConfig.GRPCPort when all services have started, and then also answers gRPC's health
// checks by the type of each service.
func (b *Broker) GRPCServer() *grpc.Server { return b.ports.grpc }

// GRPCAddress returns the host and port of the gRPC server, or "" if the broker does not listen for it.
func (b *Broker) GRPCAddress() string { return b.ports.address(&b.ports.grpcListener) }

// HTTPAddress returns the host and port of the HTTP server, or "" if the broker does not listen for it.
func (b *Broker) HTTPAddress() string { return b.ports.address(&b.ports.httpListener) }

// ports has the gRPC server and the HTTP server of a process.
type ports struct {
	config *Config
	grpc   *grpc.Server
	health *grpchealth.Server
	http   *http.Server

	mutex                      sync.Mutex
	grpcListener, httpListener net.Listener
	// advertised is empty until the gRPC port is served.
	advertised string
}

func newPorts(b *Broker) *ports {
	options := append([]grpc.ServerOption{
		grpc.ChainUnaryInterceptor(traceCall), grpc.ChainStreamInterceptor(traceStream),
	}, b.config.Server.GRPCOptions...)
	p := &ports{
		config: &b.config, grpc: grpc.NewServer(options...), health: grpchealth.NewServer(),
		http: &http.Server{Handler: b.HTTPHandler(), ReadTimeout: httpTimeout, WriteTimeout: httpTimeout},
	}
	if b.config.Server.AcceptsDirectCalls {
		pb.RegisterDirectCallsServer(p.grpc, &directServer{broker: b, slots: make(chan struct{}, directCallsMax)})
	}
	return p
}

// open reserves both ports, and serves the one for HTTP.
func (p *ports) open() (err error) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.grpcListener, err = p.listen("server.grpc_port", p.config.Server.GRPCPort); err != nil {
		return err
	}
	if p.httpListener, err = p.listen("server.http_port", p.config.Server.HTTPPort); p.httpListener != nil {
		go p.serve(p.http.Serve, p.httpListener)
	}
	return err
}

func (p *ports) listen(setting, port string) (net.Listener, error) {
	if port == "" {
		return nil, nil
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(p.config.Server.Host, port))
	if err != nil {
		return nil, fmt.Errorf("cannot use %s: %w", setting, err)
	}
	return listener, nil
}

// serveGRPC returns false if there is no gRPC port.
func (p *ports) serveGRPC() bool {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.grpcListener == nil {
		return false
	}
	if _, hasOwn := p.grpc.GetServiceInfo()[healthpb.Health_ServiceDesc.ServiceName]; !hasOwn {
		healthpb.RegisterHealthServer(p.grpc, p.health)
	}
	host, port, _ := net.SplitHostPort(p.grpcListener.Addr().String())
	if p.config.Server.AdvertisedHost != "" {
		host = p.config.Server.AdvertisedHost
	}
	p.advertised = net.JoinHostPort(host, port)
	go p.serve(p.grpc.Serve, p.grpcListener)
	return true
}

func (p *ports) serve(serve func(net.Listener) error, listener net.Listener) {
	if err := serve(listener); err != nil && !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, grpc.ErrServerStopped) {
		p.config.Logger.Error("a port of this process is no longer served", "address", listener.Addr(), "error", err)
	}
}

// stopGRPC waits for the calls in progress.
func (p *ports) stopGRPC(ctx context.Context) {
	p.health.Shutdown()
	if listener := p.take(&p.grpcListener); listener != nil {
		if !finishesWithin(ctx, p.config.DrainTimeout, p.grpc.GracefulStop) {
			p.config.Logger.Warn("the gRPC port is closed although calls are still in progress")
			// Stop can wait for a method that ignores its context.
			go p.grpc.Stop()
		}
		// The server knows the listener only if it has served it.
		listener.Close()
	}
}

func (p *ports) stopHTTP(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, httpStopTimeout)
	defer cancel()
	if p.http.Shutdown(ctx) != nil {
		p.http.Close()
	}
	if listener := p.take(&p.httpListener); listener != nil {
		listener.Close()
	}
}

func (p *ports) take(field *net.Listener) (listener net.Listener) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	listener, *field = *field, nil
	return listener
}

func (p *ports) address(field *net.Listener) string {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if *field == nil {
		return ""
	}
	return (*field).Addr().String()
}

// advertisedAddress is the address of the instances in the registry.
func (p *ports) advertisedAddress() string {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.config.Address != "" {
		return p.config.Address
	}
	return p.advertised
}

func (p *ports) setHealth(service ServiceType, problem error) {
	serving := healthpb.HealthCheckResponse_SERVING
	if problem != nil {
		serving = healthpb.HealthCheckResponse_NOT_SERVING
	}
	p.health.SetServingStatus(string(service), serving)
}

// directServer serves the handlers of the process.
type directServer struct {
	pb.UnimplementedDirectCallsServer
	broker *Broker
	slots  chan struct{}
}

func (s *directServer) Call(ctx context.Context, call *pb.DirectCallRequest) (*pb.CallServiceResponse, error) {
	request := call.GetMessage()
	if request == nil || request.Instance == AllInstances {
		return nil, status.Error(codes.InvalidArgument, "a request needs a message, and cannot go to all instances")
	}
	if err := checkMessage(request); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	// The port can belong to another process by now.
	i := s.broker.running(ServiceType(request.To))
	if i == nil || request.Instance != "" && request.Instance != s.broker.instanceID {
		return nil, status.Errorf(codes.Unavailable, "this instance of service %s is not running here", request.To)
	}
	if problem := i.health.state().problem; problem != nil {
		return nil, status.Errorf(codes.Unavailable, "instance %s is unhealthy: %s", s.broker.instanceID, wireText(problem.Error()))
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	default:
		return nil, status.Errorf(codes.Unavailable, "%d calls are already in progress", directCallsMax)
	}
	if _, hasDeadline := ctx.Deadline(); !hasDeadline {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callMax)
		defer cancel()
	}
	return &pb.CallServiceResponse{Reply: i.respond(WithTraceparent(ctx, request.Traceparent), messageOfWire(request))}, nil
}

func traceCall(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	return handler(withIncomingTrace(ctx), request)
}

func traceStream(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	return handler(server, tracedStream{stream, withIncomingTrace(stream.Context())})
}

type tracedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s tracedStream) Context() context.Context { return s.ctx }

func withIncomingTrace(ctx context.Context) context.Context {
	if values := metadata.ValueFromIncomingContext(ctx, "traceparent"); len(values) > 0 {
		return WithTraceparent(ctx, values[0])
	}
	return ctx
}
