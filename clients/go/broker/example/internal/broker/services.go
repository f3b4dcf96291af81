package broker

import "context"

// UserEvent is the payload of user.created.
type UserEvent struct {
	Name string `json:"name"`
}

// AuthServiceImpl creates users.
type AuthServiceImpl struct {
	broker *Broker
}

func (s *AuthServiceImpl) Start(ctx context.Context) error { return nil }
func (s *AuthServiceImpl) Stop(ctx context.Context) error  { return nil }
func (s *AuthServiceImpl) Health() error                   { return nil }
func (s *AuthServiceImpl) Type() ServiceType               { return AuthService }
func (s *AuthServiceImpl) Version() string                 { return "1.4.2" }

// SignUp tells the profile service of a new user.
func (s *AuthServiceImpl) SignUp(name string) error {
	broker, userEvent := s.broker, UserEvent{Name: name}
	return broker.SendMessage(&Message{
		Type:    "user.created",
		Payload: userEvent,
		From:    AuthService,
		To:      ProfileService,
	})
}

// ProfileServiceImpl creates a profile for each new user.
type ProfileServiceImpl struct {
	broker *Broker
	// Created stands in for a database.
	Created chan UserEvent
}

func (s *ProfileServiceImpl) Start(ctx context.Context) error {
	return s.broker.Handle(ProfileService, "user.created", s.onUserCreated)
}
func (s *ProfileServiceImpl) Stop(ctx context.Context) error { return nil }
func (s *ProfileServiceImpl) Health() error                  { return nil }
func (s *ProfileServiceImpl) Type() ServiceType              { return ProfileService }

func (s *ProfileServiceImpl) onUserCreated(ctx context.Context, message *Message) error {
	var user UserEvent
	if err := message.Decode(&user); err != nil {
		return err
	}
	select {
	case s.Created <- user:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
