package broker

import (
	"context"
	"fmt"
	"time"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

const (
	callDefault = 10 * time.Second
	callMax     = time.Minute
	// callMargin is the most by which the cluster stops waiting before the caller does, so that its explanation of a
	// timeout still arrives.
	callMargin = 100 * time.Millisecond
)

// SendMessage returns when a majority of the nodes has stored the message. The addressee need not be running, but it must
// have been registered once. In a handler, use [Broker.SendMessageContext] to continue the trace.
func (b *Broker) SendMessage(message *Message) error {
	return b.SendMessageContext(context.Background(), message)
}

// SendMessageContext is [Broker.SendMessage] with the deadline and the trace of ctx.
func (b *Broker) SendMessageContext(ctx context.Context, message *Message) error {
	wire, err := message.toWire(ctx)
	if err != nil {
		return err
	}
	request := &pb.SendServiceMessagesRequest{Messages: []*pb.ServiceMessage{wire}}
	if _, err := pb.NewServiceMessagesClient(b.cluster).SendServiceMessages(ctx, request); err != nil {
		return fmt.Errorf("cannot send %s to service %s: %w", message.Type, message.To, err)
	}
	return nil
}

// Call sends a request and waits for its reply until the deadline of ctx, but for at most 60 seconds. Without a deadline,
// it waits for 10 seconds. The handler gets the deadline in its context.
//
// An error of the service is a [*ServiceError]. If no reply arrives in time, the error matches context.DeadlineExceeded, and
// the request may have been handled.
func (b *Broker) Call(ctx context.Context, message *Message) (*Reply, error) {
	wire, err := message.toWire(ctx)
	if err != nil {
		return nil, err
	}
	limit := callDefault
	if deadline, ok := ctx.Deadline(); ok {
		limit = shorter(time.Until(deadline), callMax)
	}
	wait := limit - shorter(limit/20, callMargin)
	end := time.Now().Add(wait)
	request := &pb.CallServiceRequest{Message: wire, TimeoutMs: milliseconds(wait)}
	// A repeated request has the same id, so the cluster does not store it again.
	retry := retryIf{allows: func(failure *ClusterError) bool {
		request.TimeoutMs = milliseconds(time.Until(end))
		if time.Now().Before(end) {
			return true
		}
		failure.cause = context.DeadlineExceeded
		return false
	}}
	response, err := pb.NewServiceMessagesClient(b.cluster).CallService(ctx, request, limits{total: limit}, waitsWhileAlive{}, retry)
	if err != nil {
		return nil, fmt.Errorf("cannot call %s of service %s: %w", message.Type, message.To, err)
	}
	reply := response.GetReply()
	if failure := reply.GetError(); failure != nil {
		return nil, &ServiceError{Code: failure.Code, Message: failure.Message, Instance: reply.Instance}
	}
	return &Reply{Payload: reply.GetPayload(), Instance: reply.GetInstance()}, nil
}
