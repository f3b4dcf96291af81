package balancer

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

const connectTimeout = time.Second

var (
	errNoInstance   = errors.New("it has no matching instance that is healthy and has a gRPC port")
	errBreakersOpen = errors.New("the circuit breakers of its instances are open")
	errClosed       = errors.New("the channel is closed")
)

// Target is a healthy instance.
type Target struct{ ID, Address string }

// pool has the instances that can be called, and chooses among them.
type pool struct {
	options Options
	// listed is closed when the pool has got its first list, or the reason why there is none.
	listed     chan struct{}
	markListed sync.Once

	// mutex also guards the members.
	mutex   sync.Mutex
	members []*member
	problem error
	turns   int
}

type member struct {
	Target
	connection *grpc.ClientConn
	breaker    breaker
	inFlight   int
	// isRemoved makes the last call in progress close the connection.
	isRemoved bool
}

// choice is one attempt in progress.
type choice struct {
	*member
	isProbe bool
}

// update replaces the members. A known instance keeps its connection and its breaker.
func (p *pool) update(targets []Target, problem error) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.problem == errClosed {
		return
	}
	previous := make(map[Target]*member, len(p.members))
	for _, known := range p.members {
		previous[known.Target] = known
	}
	p.members, p.problem = nil, problem
	for _, target := range targets {
		if known := previous[target]; known != nil {
			delete(previous, target)
			p.members = append(p.members, known)
		} else if connection, err := p.dial(target.Address); err != nil {
			p.problem = err
		} else {
			p.members = append(p.members, &member{Target: target, connection: connection})
		}
	}
	for _, removed := range previous {
		removed.isRemoved = true
		removed.closeIfUnused()
	}
	p.markListed.Do(func() { close(p.listed) })
}

// dial does not wait for a connection.
func (p *pool) dial(address string) (*grpc.ClientConn, error) {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return nil, err
	}
	// The address comes from another process, and must not select a transport such as a Unix socket.
	dialer := func(ctx context.Context, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", address)
	}
	return grpc.Dial("passthrough:///"+address, append([]grpc.DialOption{
		grpc.WithContextDialer(dialer),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStatsHandler(progressHandler{}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: connectTimeout,
		}),
	}, p.options.DialOptions...)...)
}

// choose returns an instance that isWanted accepts, or a gRPC status. The caller must release the choice.
func (p *pool) choose(ctx context.Context, isWanted func(id string) bool) (choice, error) {
	select {
	case <-p.listed:
	case <-ctx.Done():
	}
	if err := ctx.Err(); err != nil {
		return choice{}, status.Errorf(status.FromContextError(err).Code(), "service %s was not called: %v", p.options.Service, err)
	}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	now, problem := time.Now(), p.problem
	if problem == nil {
		problem = errNoInstance
	}
	var admitted []*member
	for _, one := range p.members {
		if !isWanted(one.ID) {
			continue
		}
		problem = errBreakersOpen
		if one.breaker.wouldAdmit(p.options.ProbeInterval, now) {
			admitted = append(admitted, one)
		}
	}
	if len(admitted) == 0 {
		return choice{}, status.Errorf(codes.Unavailable, "service %s is unavailable: %v", p.options.Service, problem)
	}
	best := p.pick(admitted)
	best.inFlight++
	return choice{best, best.breaker.admit(now)}, nil
}

// pick needs the mutex. Members with equally many calls take turns.
func (p *pool) pick(members []*member) *member {
	p.turns = (p.turns + 1) % (1 << 30)
	best := members[p.turns%len(members)]
	for step := 1; step < len(members) && !p.options.IsRoundRobin; step++ {
		if other := members[(p.turns+step)%len(members)]; other.inFlight < best.inFlight {
			best = other
		}
	}
	return best
}

func (p *pool) record(chosen choice, result verdict) {
	if result == verdictNone {
		return
	}
	p.mutex.Lock()
	wasOpen := chosen.breaker.isOpen
	chosen.breaker.record(p.options.BreakerFailures, chosen.isProbe, result != verdictWorks, time.Now())
	hasOpened := chosen.breaker.isOpen && !wasOpen
	p.mutex.Unlock()
	if hasOpened {
		p.options.OnBreakerOpen(chosen.ID)
	}
}

func (p *pool) release(chosen choice) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	chosen.inFlight--
	chosen.closeIfUnused()
}

func (m *member) closeIfUnused() {
	if m.isRemoved && m.inFlight == 0 {
		// Close waits for the goroutines of the connection, and the caller holds the mutex of the pool.
		go m.connection.Close()
	}
}
