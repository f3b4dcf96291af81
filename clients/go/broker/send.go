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
//
// Without a cluster, it returns when the message is in the queue of the addressee, and waits while that has 1,024 messages.
func (b *Broker) SendMessage(message *Message) error {
	return b.SendMessageContext(context.Background(), message)
}

// SendMessageContext is [Broker.SendMessage] with the deadline and the trace of ctx.
func (b *Broker) SendMessageContext(ctx context.Context, message *Message) error {
	wire, err := message.toWire(ctx)
	if err != nil {
		return err
	}
	if b.local != nil {
		err = b.local.send(ctx, wire, message.ID != "")
	} else {
		request := &pb.SendServiceMessagesRequest{Messages: []*pb.ServiceMessage{wire}}
		_, err = pb.NewServiceMessagesClient(b.cluster).SendServiceMessages(ctx, request)
	}
	if err != nil {
		return fmt.Errorf("cannot send %s to service %s: %w", message.Type, message.To, err)
	}
	b.meters.OnSent(wire.From, wire.To)
	return nil
}

// Call sends a request and waits for its reply until the deadline of ctx, but for at most 60 seconds. Without a deadline,
// it waits for Config.CallTimeout. The handler gets the deadline in its context.
//
// An error of the service is a [*ServiceError]. If no reply arrives in time, the error matches context.DeadlineExceeded, and
// the request may have been handled. If all instances are unhealthy, the call fails at once with [ErrUnavailable].
func (b *Broker) Call(ctx context.Context, message *Message) (*Reply, error) {
	wire, err := message.toWire(ctx)
	if err != nil {
		return nil, err
	}
	began, limit := time.Now(), b.config.CallTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = shorter(time.Until(deadline), callMax)
	}
	var reply *pb.ServiceReply
	if b.local != nil {
		reply, err = b.local.call(ctx, wire, limit)
	} else {
		reply, err = b.callThroughCluster(ctx, wire, limit)
	}
	return b.finishCall(message, "call", began, reply, err)
}

func (b *Broker) callThroughCluster(ctx context.Context, wire *pb.ServiceMessage, limit time.Duration) (*pb.ServiceReply, error) {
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
	return response.GetReply(), err
}

// finishCall counts a call, and converts its result.
func (b *Broker) finishCall(request *Message, kind string, began time.Time, reply *pb.ServiceReply, err error) (*Reply, error) {
	// An unknown or invalid name must not become a label.
	hasValidNames := !hasCode(err, pb.ErrorCode_ERROR_CODE_UNKNOWN_SERVICE) && checkParties(request.From, request.To) == nil
	if err != nil {
		err = fmt.Errorf("cannot call %s of service %s: %w", request.Type, request.To, err)
	} else if failure := reply.GetError(); failure != nil {
		err = &ServiceError{Code: failure.Code, Message: failure.Message, Instance: reply.Instance}
	}
	if hasValidNames {
		b.countCall(request.From, request.To, kind, err, time.Since(began))
	}
	if err != nil {
		return nil, err
	}
	return &Reply{Payload: reply.GetPayload(), Instance: reply.GetInstance()}, nil
}

func (b *Broker) countCall(from, to ServiceType, kind string, err error, took time.Duration) {
	b.meters.OnCalled(string(from), string(to), kind, err, took)
	// The nodes count the calls that pass through them.
	if kind == "direct" && b.cluster != nil {
		if caller := b.running(from); caller != nil {
			caller.directCalls.Add(string(from), string(to), err, took)
		}
	}
}
