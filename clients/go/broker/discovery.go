package broker

import (
	"context"
	"errors"
	"fmt"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// Cluster is the key under which [Broker.HealthCheck] reports that it cannot read the registry. No service can have this type.
const Cluster ServiceType = "(cluster)"

// Instance is a running instance of a service, in any process.
type Instance struct {
	ID        string
	Version   string
	Address   string
	Endpoints []string
	Metadata  map[string]string
	// Health is nil if the instance is healthy.
	Health error
}

// Discover returns the instances of a service, healthy or not, sorted by id. The range of versions is written as in Cargo, for
// example "^1.4" or ">=1.2, <3"; "" means all. A type that was never registered is a [*ClusterError] with UNKNOWN_SERVICE.
func (b *Broker) Discover(ctx context.Context, serviceType ServiceType, versionRange string) ([]Instance, error) {
	if b.local != nil {
		instances, err := b.local.discover(serviceType, versionRange)
		if err != nil {
			return nil, fmt.Errorf("cannot discover service %s: %w", serviceType, err)
		}
		return instances, nil
	}
	request := &pb.GetServiceRequest{Type: string(serviceType), VersionRange: versionRange}
	response, err := pb.NewServicesClient(b.cluster).GetService(ctx, request)
	if err != nil {
		return nil, fmt.Errorf("cannot discover service %s: %w", serviceType, err)
	}
	return instancesOf(response.GetService()), nil
}

func instancesOf(service *pb.Service) []Instance {
	var instances []Instance
	for _, found := range service.GetInstances() {
		description := found.GetDescription()
		one := Instance{
			ID: found.Id, Version: description.GetVersion(), Address: description.GetAddress(),
			Endpoints: description.GetEndpoints(), Metadata: description.GetMetadata(),
		}
		if found.Error != nil {
			one.Health = errors.New(*found.Error)
		}
		instances = append(instances, one)
	}
	return instances
}

// HealthCheck returns nil or an error for each service, within about 2 seconds. For a service of this process, that is the result
// of its Health. Any other service of the cluster is healthy if one of its instances is. If the cluster does not answer, the
// result has the key [Cluster] instead of the other services.
func (b *Broker) HealthCheck() map[ServiceType]error {
	own := make(chan map[ServiceType]error, 1)
	go func() { own <- b.ownHealth() }()
	result := b.clusterHealth()
	for service, err := range <-own {
		result[service] = err
	}
	return result
}

// ownHealth checks the services of this process.
func (b *Broker) ownHealth() map[ServiceType]error {
	local := map[ServiceType]func() error{}
	b.mutex.RLock()
	idle := errNotStarted
	if b.state == stateStopped {
		idle = ErrStopped
	}
	for _, service := range b.services {
		local[service.Type()] = func() error { return idle }
	}
	for _, running := range b.instances {
		health := running.health
		// The call ends at healthLimit; the wait must not end just before it.
		local[running.serviceType] = func() error { return health.check(healthWait) }
	}
	b.mutex.RUnlock()

	type outcome struct {
		service ServiceType
		err     error
	}
	outcomes := make(chan outcome, len(local))
	for service, check := range local {
		go func(service ServiceType, check func() error) { outcomes <- outcome{service, check()} }(service, check)
	}
	result := map[ServiceType]error{}
	for range local {
		one := <-outcomes
		result[one.service] = one.err
	}
	return result
}

// listServices returns nothing without a cluster.
func (b *Broker) listServices(ctx context.Context) ([]*pb.Service, error) {
	if b.cluster == nil {
		return nil, nil
	}
	limit := limits{total: healthLimit, attempt: healthLimit / 2}
	response, err := pb.NewServicesClient(b.cluster).ListServices(ctx, &pb.ListServicesRequest{}, limit)
	return response.GetServices(), err
}

func (b *Broker) clusterHealth() map[ServiceType]error {
	services, err := b.listServices(context.Background())
	if err != nil {
		return map[ServiceType]error{Cluster: fmt.Errorf("cannot list the services: %w", err)}
	}
	result := map[ServiceType]error{}
	for _, service := range services {
		result[ServiceType(service.Type)] = healthOf(service.Instances)
	}
	return result
}

func healthOf(instances []*pb.ServiceInstance) error {
	if len(instances) == 0 {
		return errors.New("no instance is running")
	}
	for _, one := range instances {
		if one.Error == nil {
			return nil
		}
	}
	return fmt.Errorf("no instance is healthy: %s: %s", instances[0].Id, instances[0].GetError())
}
