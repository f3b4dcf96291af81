package broker

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"flotilla.example/clients/go/broker/internal/meters"
)

// Broker manages the services of one process. Its methods are safe for concurrent use.
type Broker struct {
	config     Config
	instanceID string
	// Exactly one of cluster and local is nil.
	cluster  *cluster
	local    *localRouter
	ports    *ports
	channels channels
	meters   *meters.Meters

	// lifecycle serializes Start and Stop.
	lifecycle sync.Mutex

	mutex    sync.RWMutex
	state    state
	services []Service
	handlers map[route]CallHandler
	// instances is in the order of starting.
	instances []*instance
	// mistake is the first error of RegisterService or Handle, whose results programs often ignore.
	mistake error
}

type state int

const (
	stateNew state = iota
	stateStarted
	stateStopped
)

// New returns a broker without waiting for the cluster. A program that only sends need not call [Broker.Start].
func New(config Config) (*Broker, error) {
	config, err := config.resolved()
	if err != nil {
		return nil, err
	}
	b := &Broker{config: config, instanceID: config.InstanceID, handlers: map[route]CallHandler{}, meters: meters.New()}
	setDefault(&b.instanceID, randomID())
	if len(config.Bootstrap) == 0 {
		b.local = &localRouter{broker: b, inboxes: map[ServiceType]*localInbox{}}
	} else if b.cluster, err = newCluster(config); err != nil {
		return nil, err
	}
	b.channels.open, b.channels.shared = map[*ServiceChannel]struct{}{}, map[[2]ServiceType]*ServiceChannel{}
	b.ports = newPorts(b)
	return b, nil
}

// InstanceID returns the id that the services of this process have in the registry.
func (b *Broker) InstanceID() string { return b.instanceID }

// RegisterService adds a service before [Broker.Start]. A second service of the same type is an error, which also makes
// Start fail.
func (b *Broker) RegisterService(service Service) error {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	switch {
	case service == nil:
		return b.refuse(errors.New("cannot register a service that is nil"))
	case b.state != stateNew:
		return b.refuse(fmt.Errorf("cannot register service %s: call RegisterService before Start", service.Type()))
	case b.find(service.Type()) != nil:
		return b.refuse(fmt.Errorf("service %s is already registered: a process can have one service of each type", service.Type()))
	}
	b.services = append(b.services, service)
	if b.local != nil {
		b.local.add(service.Type())
	}
	return nil
}

// GetService returns a service of this process. [Broker.Discover] finds those of other processes.
func (b *Broker) GetService(serviceType ServiceType) (Service, bool) {
	b.mutex.RLock()
	defer b.mutex.RUnlock()
	service := b.find(serviceType)
	return service, service != nil
}

// Start registers all services in the cluster as unhealthy. It then starts them in the order of their dependencies. Each
// receives messages as soon as it has started and its Health has passed, so the Start of a service can call its dependencies.
// The HTTP port is served from the beginning, and the gRPC port at the end.
//
// The context only limits Start itself. After an error, the broker is stopped.
func (b *Broker) Start(ctx context.Context) error {
	b.lifecycle.Lock()
	defer b.lifecycle.Unlock()
	b.mutex.Lock()
	previous := b.state
	if previous == stateNew {
		b.state = stateStarted
	}
	b.mutex.Unlock()
	switch previous {
	case stateStarted:
		return errors.New("the broker has already started")
	case stateStopped:
		return ErrStopped
	}
	err := b.start(ctx)
	if err != nil {
		// The context may be the reason for the failure.
		cleanup, cancel := context.WithTimeout(context.Background(), b.config.Timeout)
		defer cancel()
		if err := b.stop(cleanup); err != nil {
			b.config.Logger.Warn("cannot undo a failed start", "error", err)
		}
	}
	return err
}

// Stop stops the services in the reverse order. For each, it waits for the handlers, commits their progress, calls Stop, and
// removes the instance from the registry. It continues after an error, and returns the first one.
//
// When ctx ends, the contexts of the handlers are canceled, and their messages are delivered again later. The last calls to the
// cluster can then take up to 6 seconds for each service. A stopped broker cannot be used again.
//
// Stop begins by waiting for the calls on the gRPC port and, without a cluster, for the messages in memory, each for
// Config.DrainTimeout at most. Messages in memory that are not finished in the end are lost, and the error counts them.
func (b *Broker) Stop(ctx context.Context) error {
	b.lifecycle.Lock()
	defer b.lifecycle.Unlock()
	return b.stop(ctx)
}

func (b *Broker) start(ctx context.Context) error {
	if err := b.checkSetup(); err != nil {
		return err
	}
	order, err := startOrder(b.services)
	if err != nil {
		return err
	}
	if err := b.ports.open(); err != nil {
		return err
	}
	for _, service := range order {
		registered, err := register(ctx, b, service)
		if err != nil {
			return fmt.Errorf("cannot register service %s: %w", service.Type(), err)
		}
		b.mutex.Lock()
		b.instances = append(b.instances, registered)
		b.mutex.Unlock()
	}
	for _, registered := range b.instances {
		if err := registered.start(ctx); err != nil {
			return fmt.Errorf("cannot start service %s: %w", registered.serviceType, err)
		}
	}
	if b.ports.serveGRPC() && b.cluster != nil && b.config.Address == "" {
		// Until now, a direct call would have waited for the port.
		for _, registered := range b.instances {
			if err := registered.lease.advertise(ctx, b.ports.advertisedAddress()); err != nil {
				return fmt.Errorf("cannot register the address of service %s: %w", registered.serviceType, err)
			}
		}
	}
	return nil
}

func (b *Broker) stop(ctx context.Context) (first error) {
	b.ports.stopGRPC(ctx)
	if b.local != nil {
		b.local.settle(ctx)
	}
	for index := len(b.instances) - 1; index >= 0; index-- {
		err := b.instances[index].stop(ctx)
		if err != nil && first == nil {
			first = err
		} else if err != nil {
			b.config.Logger.Warn("another service has not stopped cleanly", "error", err)
		}
	}
	b.mutex.Lock()
	b.state, b.instances = stateStopped, nil
	b.mutex.Unlock()
	b.channels.close()
	b.ports.stopHTTP(ctx)
	if b.cluster != nil {
		b.cluster.close()
	} else if err := b.local.close(ctx); first == nil {
		first = err
	}
	return first
}

func (b *Broker) checkSetup() error {
	b.mutex.RLock()
	defer b.mutex.RUnlock()
	if b.mistake != nil {
		return b.mistake
	}
	for key := range b.handlers {
		if b.find(key.service) == nil {
			return key.withoutService()
		}
	}
	return nil
}

// running returns nil if the service has no instance in this process.
func (b *Broker) running(serviceType ServiceType) *instance {
	b.mutex.RLock()
	defer b.mutex.RUnlock()
	for _, i := range b.instances {
		if i.serviceType == serviceType {
			return i
		}
	}
	return nil
}

// find needs the mutex.
func (b *Broker) find(serviceType ServiceType) Service {
	for _, service := range b.services {
		if service.Type() == serviceType {
			return service
		}
	}
	return nil
}

// refuse needs the mutex.
func (b *Broker) refuse(err error) error {
	if b.mistake == nil {
		b.mistake = err
	}
	if b.state != stateNew {
		b.config.Logger.Error("the broker has refused a service or a handler", "error", err)
	}
	return err
}
