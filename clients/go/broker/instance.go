package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"flotilla.example/clients/go/broker/internal/meters"
)

// farewellLimit bounds the calls of a stopping instance. They do not use the context of Stop, which the handlers may have
// used up.
const farewellLimit = 2 * time.Second

var (
	errNotStarted = errors.New("not started")
	// The nodes recognise the texts of these two.
	errStarting = errors.New("starting")
	errStopping = errors.New("stopping")
)

// instance is a service of this process while it is registered.
type instance struct {
	broker      *Broker
	service     Service
	serviceType ServiceType
	health      *health
	// lease is nil without a cluster.
	lease      *lease
	hasStarted bool
	// receiver is nil until the service can receive messages. From then on, monitor runs.
	receiver    interface{ stop(context.Context) error }
	monitor     task
	directCalls meters.Traffic
}

func register(ctx context.Context, b *Broker, service Service) (*instance, error) {
	i := &instance{broker: b, service: service, serviceType: service.Type()}
	i.health = newHealth(func() error { return b.guard(i.serviceType, "Health", service.Health) })
	var err error
	if b.local != nil {
		err = b.local.checkInstance(service)
	} else {
		i.lease, err = acquireLease(ctx, b, service, i.health)
	}
	if err == nil {
		i.showHealth(errStarting)
	}
	return i, err
}

func (i *instance) start(ctx context.Context) error {
	if err := i.startService(ctx); err != nil {
		return err
	}
	i.hasStarted = true
	// The service may have set its handlers just now.
	if err := i.broker.checkSetup(); err != nil {
		return err
	}
	i.health.override(nil)
	i.health.check(healthWait)
	state := i.health.state()
	if i.lease != nil {
		// While the registry says "starting", the group assigns no partitions to this instance.
		i.lease.renew(ctx)
	}
	if err := i.startReceiving(ctx); err != nil {
		return err
	}
	i.showHealth(state.problem)
	i.monitor = startTask(func(ctx context.Context) { i.watchHealth(ctx, state) })
	return nil
}

func (i *instance) startService(ctx context.Context) error {
	limit := i.broker.config.StartTimeout
	if limit == 0 {
		return i.service.Start(ctx)
	}
	// A service that starts in time may keep the context.
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(limit, cancel)
	err := i.service.Start(ctx)
	if !timer.Stop() && err != nil {
		return fmt.Errorf("it has not started within %v: %w", limit, err)
	}
	return err
}

func (i *instance) startReceiving(ctx context.Context) error {
	if local := i.broker.local; local != nil {
		in, err := local.inbox(i.serviceType)
		if err == nil {
			in.start(i)
			i.receiver = in
		}
		return err
	}
	f, err := startFailover(ctx, i)
	if err == nil {
		i.receiver = f
	}
	return err
}

// watchHealth checks the service regularly, and publishes each change after the given state at once.
func (i *instance) watchHealth(ctx context.Context, state healthState) {
	ticker := time.NewTicker(i.broker.config.HealthInterval)
	defer ticker.Stop()
	for {
		if state.problem != nil && state.problem != errStopping {
			i.warn("the service is unhealthy, and gets no messages or calls until it recovers", state.problem)
		}
		for hasChanged := false; !hasChanged; {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				i.health.check(0)
			case <-state.changed:
				hasChanged = true
			}
		}
		state = i.health.state()
		i.showHealth(state.problem)
		if i.lease != nil {
			i.lease.renewSoon()
		}
	}
}

// showHealth sets what the ports of this process report.
func (i *instance) showHealth(problem error) {
	i.broker.meters.OnHealth(string(i.serviceType), problem)
	i.broker.ports.setHealth(i.serviceType, problem)
}

func (i *instance) warn(message string, err error, arguments ...any) {
	i.broker.config.Logger.Warn(message, append([]any{"service", i.serviceType, "error", err}, arguments...)...)
}

func (i *instance) stop(ctx context.Context) (err error) {
	i.health.override(errStopping)
	if i.receiver != nil {
		i.monitor.stop()
	}
	i.showHealth(errStopping)
	if i.lease != nil {
		i.lease.renewSoon()
	}
	if i.receiver != nil {
		err = i.receiver.stop(ctx)
	}
	if i.hasStarted {
		if stopErr := i.service.Stop(ctx); stopErr != nil {
			err = stopErr
		}
	}
	if i.lease != nil {
		i.lease.release()
	}
	if err != nil {
		return fmt.Errorf("service %s has not stopped cleanly: %w", i.serviceType, err)
	}
	return nil
}
