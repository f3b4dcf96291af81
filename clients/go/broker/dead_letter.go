package broker

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/protobuf/proto"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// deadLetterCounts has the dead letters of each sender since the last report.
type deadLetterCounts struct {
	mutex    sync.Mutex
	bySender map[string]uint64
}

// deadLetter tries until ctx ends, because the message would otherwise be lost. It returns whether the letter is stored.
func (in *inbox) deadLetter(ctx context.Context, partition uint32, record *pb.FetchedRecord, reason error, attempts int) bool {
	headers := append([]*pb.Header{}, record.Headers...)
	add := func(key string, value any) {
		headers = append(headers, &pb.Header{Key: "dead-letter-" + key, Value: []byte(fmt.Sprint(value))})
	}
	add("topic", in.names.Topic)
	add("partition", partition)
	add("offset", record.Offset)
	add("publish-time-ms", record.TimestampMs)
	add("reason", wireText(reason.Error()))
	add("attempts", attempts)
	letter := &pb.Record{
		Key: record.Key, Value: record.Value, Headers: headers,
		MessageId: proto.String(fmt.Sprintf("%d/%d", partition, record.Offset)),
	}
	request := &pb.ProduceRequest{
		Topic:   in.names.DeadLetterTopic,
		Payload: &pb.ProduceRequest_Records{Records: &pb.PlainRecords{Records: []*pb.Record{letter}}},
	}
	for pause := failureBackoff(); ; {
		_, err := pb.NewProduceClient(in.broker.cluster).Produce(ctx, request)
		if err == nil {
			break
		}
		if ctx.Err() == nil {
			in.warn("cannot write a dead letter", err, "topic", request.Topic)
		}
		if !pause.wait(ctx) {
			return false
		}
	}
	in.warn("a message has become a dead letter", reason,
		"type", header(record, "message-type"), "id", header(record, "message-id"), "attempts", attempts)
	in.broker.meters.OnDeadLetter(string(in.service))
	in.deadLetters.add(header(record, "service-from"))
	return true
}

// reportDeadLetters adds the dead letters to the graph of the services. A failed report is dropped rather than counted twice.
func (in *inbox) reportDeadLetters(ctx context.Context) error {
	request := &pb.ReportServiceTrafficRequest{Type: string(in.service)}
	for sender, count := range in.deadLetters.take() {
		request.Traffic = append(request.Traffic, &pb.ServiceTraffic{
			From: sender, To: string(in.service), Kind: pb.TrafficKind_TRAFFIC_KIND_MESSAGE, Errors: count,
		})
	}
	if len(request.Traffic) == 0 {
		return nil
	}
	retry := retryIf{allows: func(failure *ClusterError) bool { return failure.Definite }}
	_, err := pb.NewServiceMessagesClient(in.broker.cluster).ReportServiceTraffic(ctx, request, limits{total: farewellLimit}, retry)
	return err
}

func (c *deadLetterCounts) add(sender string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.bySender == nil {
		c.bySender = map[string]uint64{}
	}
	c.bySender[sender]++
}

func (c *deadLetterCounts) take() map[string]uint64 {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	counts := c.bySender
	c.bySender = nil
	return counts
}
