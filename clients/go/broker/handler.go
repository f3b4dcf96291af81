package broker

import (
	"context"
	"fmt"
	"runtime/debug"
)

// MessageHandler handles a message. After an error or a panic it is called again, up to Config.MaxAttempts times in all,
// unless the error is [Permanent]. It must be idempotent, because a message can arrive more than once.
type MessageHandler func(ctx context.Context, message *Message) error

// CallHandler answers a request. The reply is encoded like [Message.Payload]. The caller gets a [*ServiceError] with its
// code, and any other error with CodeInternal. It is not called again after an error.
type CallHandler func(ctx context.Context, request *Message) (reply any, err error)

type route struct {
	service     ServiceType
	messageType string
}

// Handle sets the handler of a service for one type of message. Call it before [Broker.Start] or in the Start of the
// service: a message without a handler becomes a dead letter. A request of this type gets an empty reply.
//
// A second handler for the same type is an error, which also makes [Broker.Start] fail.
func (b *Broker) Handle(service ServiceType, messageType string, handler MessageHandler) error {
	if handler == nil {
		return b.HandleCall(service, messageType, nil)
	}
	return b.HandleCall(service, messageType, func(ctx context.Context, message *Message) (any, error) {
		return []byte(nil), handler(ctx, message)
	})
}

// HandleCall is [Broker.Handle] for a handler with a reply. For a message of this type, the reply is discarded.
func (b *Broker) HandleCall(service ServiceType, messageType string, handler CallHandler) error {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	key := route{service, messageType}
	switch {
	case handler == nil:
		return b.refuse(fmt.Errorf("the handler of service %s for %s is nil", service, messageType))
	case b.handlers[key] != nil:
		return b.refuse(fmt.Errorf("service %s already has a handler for %s", service, messageType))
	case b.state != stateNew && b.find(service) == nil:
		return b.refuse(key.withoutService())
	}
	b.handlers[key] = handler
	return nil
}

func (r route) withoutService() error {
	return fmt.Errorf("there is a handler for %s, but its service %s is not registered: call RegisterService", r.messageType, r.service)
}

// invoke makes one attempt.
func (b *Broker) invoke(ctx context.Context, message *Message) (reply any, err error) {
	b.mutex.RLock()
	handler := b.handlers[route{message.To, message.Type}]
	b.mutex.RUnlock()
	if handler == nil {
		text := fmt.Sprintf("service %s has no handler for %q", message.To, message.Type)
		return nil, Permanent(&ServiceError{Code: CodeUnknownMessageType, Message: text})
	}
	return handler(ctx, message)
}

// guard turns a panic in the code of a service into an error.
func (b *Broker) guard(service ServiceType, name string, run func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("%s panicked: %v", name, value)
			b.config.Logger.Error("a service has panicked", "service", service, "error", err, "stack", string(debug.Stack()))
		}
	}()
	if err = run(); err != nil {
		// An error that is a nil pointer panics here rather than later.
		_ = err.Error()
	}
	return err
}
