// Package broker has the services of the example. With the aliases, the rest of the program needs only this package.
package broker

import flotilla "flotilla.example/clients/go/broker"

type (
	Broker      = flotilla.Broker
	Config      = flotilla.Config
	Message     = flotilla.Message
	Service     = flotilla.Service
	ServiceType = flotilla.ServiceType
)

const (
	AuthService    ServiceType = "auth"
	ProfileService ServiceType = "profile"
)

// New returns a broker without services.
func New(config Config) (*Broker, error) { return flotilla.New(config) }

// ServiceFactory creates the services of the program.
type ServiceFactory struct {
	broker *Broker
}

func NewServiceFactory(broker *Broker) *ServiceFactory { return &ServiceFactory{broker} }

// CreateAndRegisterServices leaves the errors of RegisterService to Start, which returns them again.
func (f *ServiceFactory) CreateAndRegisterServices() error {
	authService := &AuthServiceImpl{broker: f.broker}
	f.broker.RegisterService(authService)

	profileService := &ProfileServiceImpl{broker: f.broker, Created: make(chan UserEvent, 1)}
	f.broker.RegisterService(profileService)
	return nil
}
