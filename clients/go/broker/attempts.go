package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// outcome is the end of the attempts for one message.
type outcome struct {
	// isFinished is false if the message has to be delivered again.
	isFinished bool
	// failure is nil unless the message is a dead letter.
	failure  error
	attempts int
}

// tryMessage calls the handler until it succeeds or has no attempts left. Each attempt gets a new copy of the message.
//
// No further attempt starts after retries has ended, which happens at the latest when healthy ends.
func (i *instance) tryMessage(ctx, retries, healthy context.Context, newMessage func() *Message) outcome {
	config := &i.broker.config
	pause := backoff{config.BackoffMin, config.BackoffMax}
	for attempt := 1; healthy.Err() == nil; attempt++ {
		message := newMessage()
		messageType, id := message.Type, message.ID
		err := i.runHandler(ctx, message, func(any) error { return nil })
		switch {
		case err == nil:
			return outcome{isFinished: true}
		case ctx.Err() != nil:
			// The cancellation may have caused the failure.
			return outcome{}
		case attempt >= config.MaxAttempts || errors.As(err, &permanentError{}):
			// A failure of the instance must not be blamed on the message.
			i.health.checkAnew()
			if healthy.Err() == nil {
				return outcome{true, err, attempt}
			}
		}
		i.warn("a handler has failed", err, "type", messageType, "id", id, "attempt", attempt)
		if !pause.wait(retries) {
			break
		}
	}
	return outcome{}
}

// respond makes the only attempt for a request.
func (i *instance) respond(ctx context.Context, request *Message) *pb.ServiceReply {
	var payload []byte
	err := i.runHandler(ctx, request, func(result any) (err error) {
		if payload, err = encode(result); err != nil {
			return fmt.Errorf("cannot encode the reply: %w", err)
		}
		if len(payload) > replyBytesMax {
			return fmt.Errorf("the reply has %d bytes, but can have at most %d", len(payload), replyBytesMax)
		}
		return nil
	})
	if err != nil {
		return &pb.ServiceReply{Instance: i.broker.instanceID, Error: wireError(err)}
	}
	return &pb.ServiceReply{Instance: i.broker.instanceID, Payload: payload}
}

// runHandler makes one attempt. It includes useResult, because encoding a reply runs code of the service too.
func (i *instance) runHandler(ctx context.Context, message *Message, useResult func(any) error) error {
	b, began := i.broker, time.Now()
	if limit := b.config.HandlerTimeout; limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	// Senders choose the types, so those without a handler share one label.
	label := "_unknown"
	b.mutex.RLock()
	if b.handlers[route{i.serviceType, message.Type}] != nil {
		label = wireText(message.Type)
	}
	b.mutex.RUnlock()
	err := b.guard(i.serviceType, "the handler", func() error {
		result, err := b.invoke(ctx, message)
		if err != nil {
			return err
		}
		return useResult(result)
	})
	b.meters.OnHandled(string(i.serviceType), label, err, time.Since(began))
	if err != nil {
		i.health.checkSoon()
	}
	return err
}
