package broker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

const (
	inFlightMax   = 1024
	replyBytesMax = 1 << 20
)

// inbox handles single records of one service: it calls the handler, and writes the reply or the dead letter.
type inbox struct {
	broker   *Broker
	service  ServiceType
	instance *instance
	// memberID is the same each time that the instance joins the group.
	memberID string
	// ownStart is where the next member begins to read instancesPartition.
	ownStart uint64
	// names has the topics and groups. They never change.
	names *pb.OpenInboxResponse
	// slots has an element for each record that is fetched and not finished. Readers wait while it is full.
	slots       chan struct{}
	deadLetters deadLetterCounts

	mutex sync.Mutex
	// clusterTime was the time of the cluster at localTime.
	clusterTime, localTime time.Time
}

func openInbox(ctx context.Context, i *instance) (*inbox, error) {
	in := &inbox{broker: i.broker, service: i.serviceType, instance: i, memberID: randomID(), slots: make(chan struct{}, inFlightMax)}
	var err error
	in.names, err = in.open(ctx)
	in.ownStart = in.names.GetStartOffset()
	return in, err
}

// open creates the topics if necessary, and compares the clocks.
func (in *inbox) open(ctx context.Context) (*pb.OpenInboxResponse, error) {
	request := &pb.OpenInboxRequest{Type: string(in.service), Instance: in.broker.instanceID}
	response, err := pb.NewServiceMessagesClient(in.broker.cluster).OpenInbox(ctx, request)
	if err != nil {
		return nil, fmt.Errorf("cannot open the inbox: %w", err)
	}
	in.mutex.Lock()
	defer in.mutex.Unlock()
	in.clusterTime, in.localTime = time.UnixMilli(response.NowMs), time.Now()
	return response, nil
}

// handleMessage returns false if the message has to be delivered again. No further attempt starts after retries has ended.
func (in *inbox) handleMessage(ctx, retries, healthy context.Context, partition uint32, record *pb.FetchedRecord) bool {
	ctx = WithTraceparent(ctx, header(record, "traceparent"))
	result := in.instance.tryMessage(ctx, retries, healthy, func() *Message { return messageOf(record, in.service) })
	if result.failure != nil {
		return in.deadLetter(ctx, partition, record, result.failure, result.attempts)
	}
	return result.isFinished
}

// handleRequest makes one attempt, unless the caller has stopped waiting. It returns false if another instance has to reply.
func (in *inbox) handleRequest(ctx, healthy context.Context, record *pb.FetchedRecord) bool {
	ctx, cancel := context.WithDeadline(WithTraceparent(ctx, header(record, "traceparent")), in.deadline(record))
	defer cancel()
	if ctx.Err() != nil {
		return true
	}
	reply := in.instance.respond(ctx, messageOf(record, in.service))
	// A failure that comes after the instance has turned out unhealthy is not the result.
	if reply.Error != nil && healthy.Err() != nil && header(record, "service-instance") == "" {
		return false
	}
	// After an abort, the next owner of the partition replies. The error of the canceled handler must not come first.
	if !errors.Is(ctx.Err(), context.Canceled) {
		in.reply(ctx, record, reply)
	}
	return true
}

func (in *inbox) reply(ctx context.Context, record *pb.FetchedRecord, reply *pb.ServiceReply) {
	request := &pb.ReplyToCallRequest{Type: string(in.service), CorrelationId: header(record, "correlation-id"), Reply: reply}
	_, err := pb.NewServiceMessagesClient(in.broker.cluster).ReplyToCall(ctx, request, limits{total: callMax})
	if err != nil && ctx.Err() == nil {
		in.warn("cannot send a reply", err, "type", header(record, "message-type"))
	}
}

// deadline converts the deadline of a request to the local clock. A request without one has expired.
func (in *inbox) deadline(record *pb.FetchedRecord) time.Time {
	deadlineMs, _ := strconv.ParseInt(header(record, "deadline-ms"), 10, 64)
	in.mutex.Lock()
	defer in.mutex.Unlock()
	return in.localTime.Add(time.UnixMilli(deadlineMs).Sub(in.clusterTime))
}

func (in *inbox) warn(message string, err error, arguments ...any) {
	in.instance.warn(message, err, arguments...)
}

func wireError(err error) *pb.ServiceError {
	code, text := CodeInternal, err.Error()
	var failure *ServiceError
	if errors.As(err, &failure) {
		// From a service that the handler has called, these codes would wrongly blame the request of our caller.
		isMisleading := failure.Instance != "" && (failure.Code == CodeInvalidPayload || failure.Code == CodeUnknownMessageType)
		if failure.Code != "" && !isMisleading {
			code, text = failure.Code, failure.Message
		}
	} else if errors.Is(err, context.DeadlineExceeded) {
		code = CodeDeadlineExceeded
	}
	return &pb.ServiceError{Code: wireText(code), Message: wireText(text)}
}
