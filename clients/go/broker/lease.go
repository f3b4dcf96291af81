package broker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// leaseMargin is the time that the cluster may need to remove an instance whose lease has ended.
const leaseMargin = 2 * time.Second

// lease keeps one instance in the registry.
type lease struct {
	registry    pb.ServicesClient
	logger      Logger
	id          *pb.InstanceLease
	description *pb.InstanceDescription
	duration    time.Duration
	health      *health
	wake        chan struct{}
	renewals    task
	// renewing keeps an older report of the health from replacing a newer one.
	renewing sync.Mutex
}

func acquireLease(ctx context.Context, b *Broker, service Service, health *health) (*lease, error) {
	l := &lease{
		registry:    pb.NewServicesClient(b.cluster),
		logger:      b.config.Logger,
		id:          &pb.InstanceLease{Type: string(service.Type()), Id: b.instanceID, RegistrationId: randomID()},
		description: &pb.InstanceDescription{Version: versionOf(service), Address: b.config.Address, Metadata: b.config.Metadata},
		duration:    b.config.Lease,
		health:      health,
		wake:        make(chan struct{}, 1),
	}
	// After a crash, the lease of the previous process with this id has to end first.
	wait := l.duration + leaseMargin
	end := time.Now().Add(wait)
	for {
		err := l.register(ctx, proto.String(errStarting.Error()))
		if err == nil {
			l.renewals = startTask(l.keep)
			return l, nil
		}
		if !hasCode(err, pb.ErrorCode_ERROR_CODE_INSTANCE_EXISTS) {
			return nil, err
		}
		if !time.Now().Before(end) {
			return nil, fmt.Errorf("another process still has the instance id %s after %v: stop it, or set another Config.InstanceID: %w",
				l.id.Id, wait, err)
		}
		if !sleep(ctx, shorter(250*time.Millisecond, time.Until(end))) {
			return nil, fmt.Errorf("another process has the instance id %s: %w", l.id.Id, ctx.Err())
		}
	}
}

func (l *lease) renewSoon() { signal(l.wake) }

func (l *lease) release() {
	l.renewals.stop()
	request := &pb.DeregisterInstanceRequest{Lease: l.id}
	_, err := l.registry.DeregisterInstance(context.Background(), request, limits{total: farewellLimit, attempt: farewellLimit / 2})
	// With INSTANCE_EXISTS, the lease has ended, and another process has taken the id.
	if err != nil && !hasCode(err, pb.ErrorCode_ERROR_CODE_INSTANCE_EXISTS) {
		l.logger.Warn("cannot deregister the instance; it stays listed until its lease ends", "service", l.id.Type, "error", err)
	}
}

func (l *lease) keep(ctx context.Context) {
	ticker := time.NewTicker(l.duration / 3)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-l.wake:
		}
		l.renew(ctx)
	}
}

func (l *lease) renew(ctx context.Context) {
	l.renewing.Lock()
	defer l.renewing.Unlock()
	problem := l.problem()
	limit := limits{total: l.duration, attempt: shorter(l.duration/3, attemptLimit)}
	_, err := l.registry.RenewInstance(ctx, &pb.RenewInstanceRequest{Lease: l.id, Error: problem}, limit)
	if hasCode(err, pb.ErrorCode_ERROR_CODE_UNKNOWN_INSTANCE) {
		l.logger.Warn("the lease has ended; registering again", "service", l.id.Type)
		err = l.register(ctx, problem)
	}
	if err != nil && ctx.Err() == nil {
		l.logger.Warn("cannot renew the lease", "service", l.id.Type, "error", err)
	}
}

func (l *lease) advertise(ctx context.Context, address string) error {
	l.renewing.Lock()
	defer l.renewing.Unlock()
	l.description.Address = address
	return l.register(ctx, l.problem())
}

// problem returns the result of the last check, so that a slow Health cannot use up a short lease.
func (l *lease) problem() *string {
	if err := l.health.state().problem; err != nil {
		return proto.String(wireText(err.Error()))
	}
	return nil
}

func (l *lease) register(ctx context.Context, problem *string) error {
	request := &pb.RegisterInstanceRequest{Lease: l.id, Description: l.description, LeaseMs: milliseconds(l.duration), Error: problem}
	_, err := l.registry.RegisterInstance(ctx, request)
	return err
}
