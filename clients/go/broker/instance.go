package broker

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// farewellLimit bounds the calls of a stopping instance. They do not use the context of Stop, which the handlers may have
// used up.
const farewellLimit = 2 * time.Second

var (
	errNotStarted = errors.New("not started")
	errStarting   = errors.New("starting")
	errStopping   = errors.New("stopping")
)

// instance is a service of this process while it is registered in the cluster.
type instance struct {
	broker      *Broker
	service     Service
	serviceType ServiceType
	health      *health
	lease       *lease
	hasStarted  bool
	// receiver is nil until the service receives messages.
	receiver *receiver
}

func register(ctx context.Context, b *Broker, service Service) (*instance, error) {
	i := &instance{broker: b, service: service, serviceType: service.Type()}
	i.health = newHealth(func() error { return b.guard(i.serviceType, "Health", service.Health) })
	var err error
	i.lease, err = acquireLease(ctx, b, service, i.health)
	return i, err
}

func (i *instance) start(ctx context.Context) (err error) {
	if err := i.service.Start(ctx); err != nil {
		return err
	}
	i.hasStarted = true
	// The service may have set its handlers just now.
	if err := i.broker.checkSetup(); err != nil {
		return err
	}
	if i.receiver, err = startReceiver(ctx, i.broker, i.serviceType); err != nil {
		return err
	}
	i.health.override(nil)
	// Without this, the registry would say "starting" until the next renewal.
	i.lease.renew(ctx)
	return nil
}

func (i *instance) stop(ctx context.Context) (err error) {
	i.health.override(errStopping)
	i.lease.renewSoon()
	if i.receiver != nil {
		err = i.receiver.stop(ctx)
	}
	if i.hasStarted {
		if stopErr := i.service.Stop(ctx); stopErr != nil {
			err = stopErr
		}
	}
	i.lease.release()
	if err != nil {
		return fmt.Errorf("service %s has not stopped cleanly: %w", i.serviceType, err)
	}
	return nil
}
