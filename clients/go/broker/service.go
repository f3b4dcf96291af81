package broker

import (
	"context"
	"fmt"
	"strings"
)

// ServiceType is the name that all instances of a service share: 1 to 200 characters of A-Z a-z 0-9 . _ -
type ServiceType string

// Service is a part of a program that a [Broker] manages.
type Service interface {
	// Start returns when the service can handle messages. The context is that of [Broker.Start].
	Start(ctx context.Context) error
	// Stop is called after the handlers of the service have returned, or after the time limit for them.
	Stop(ctx context.Context) error
	// Health returns nil if the service is healthy. It has 2 seconds, and is never called concurrently. Until it has
	// passed, and while it fails, this instance gets no messages and no calls.
	Health() error
	Type() ServiceType
}

// Versioned is a [Service] with a semantic version, such as "1.4.2". Other services have the version 0.0.0.
type Versioned interface {
	Version() string
}

// Dependent is a [Service] that starts after its dependencies and stops before them. Dependencies that run in other
// processes do not affect the order.
type Dependent interface {
	Dependencies() []ServiceType
}

func versionOf(service Service) string {
	if versioned, ok := service.(Versioned); ok {
		return versioned.Version()
	}
	return "0.0.0"
}

// startOrder sorts dependencies first, and otherwise keeps the order.
func startOrder(services []Service) ([]Service, error) {
	waiting := make(map[ServiceType]Service, len(services))
	for _, service := range services {
		waiting[service.Type()] = service
	}
	var order []Service
	var visit func(ServiceType, []string) error
	visit = func(serviceType ServiceType, path []string) error {
		service, isWaiting := waiting[serviceType]
		if !isWaiting {
			return nil
		}
		for index, earlier := range path {
			if earlier == string(serviceType) {
				cycle := strings.Join(append(path[index:], earlier), " -> ")
				return fmt.Errorf("the dependencies of the services have a cycle: %s", cycle)
			}
		}
		if dependent, ok := service.(Dependent); ok {
			for _, dependency := range dependent.Dependencies() {
				if err := visit(dependency, append(path, string(serviceType))); err != nil {
					return err
				}
			}
		}
		delete(waiting, serviceType)
		order = append(order, service)
		return nil
	}
	for _, service := range services {
		if err := visit(service.Type(), nil); err != nil {
			return nil, err
		}
	}
	return order, nil
}
