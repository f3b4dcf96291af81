package broker

import (
	"context"
	"time"

	"google.golang.org/grpc"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// fetchWait is the longest time between two responses of a working node.
const fetchWait = 2 * time.Second

var earliest = &pb.OffsetSpec{Spec: &pb.OffsetSpec_Earliest{Earliest: &pb.Earliest{}}}

func atOffset(offset uint64) *pb.OffsetSpec {
	return &pb.OffsetSpec{Spec: &pb.OffsetSpec_Offset{Offset: offset}}
}

// fetch follows the partition until the reader stops fetching.
func (r *reader) fetch(topicID uint64) {
	ctx, in, nodes := r.fetching, r.inbox, r.inbox.broker.cluster
	request := &pb.FetchRequest{
		Topic: in.names.Topic, TopicId: &topicID, Partition: r.partition, Start: r.start(),
		Follow: true, PlainRecords: true, MaxWaitMs: milliseconds(fetchWait),
	}
	for pause := clusterBackoff(); ctx.Err() == nil; pause.wait(ctx) {
		index, node := nodes.node()
		before := request.Start
		failure := clusterError(node.Target(), r.follow(node, request))
		if request.Start != before {
			pause = clusterBackoff()
		}
		switch {
		case ctx.Err() != nil:
		case failure.Retryable:
			nodes.avoid(index)
		case hasCode(failure, pb.ErrorCode_ERROR_CODE_OFFSET_OUT_OF_RANGE):
			in.warn("messages were deleted before they were handled", failure, "partition", r.partition)
			request.Start = earliest
		case hasCode(failure, pb.ErrorCode_ERROR_CODE_UNKNOWN_TOPIC) && r.partition == instancesPartition:
			// The service was deleted while it had no lease. The group assigns the other partitions of the new inbox.
			if opened, err := in.open(ctx); err == nil {
				request.TopicId, request.Start = &opened.TopicId, atOffset(opened.StartOffset)
			}
		default:
			in.warn("cannot read the inbox", failure, "partition", r.partition)
			sleep(ctx, fetchWait)
		}
	}
}

// start returns nil if the reader stops first.
func (r *reader) start() *pb.OffsetSpec {
	if offset, isKnown := r.position(); isKnown {
		return atOffset(offset)
	}
	in := r.inbox
	request := &pb.GetCommittedOffsetsRequest{GroupId: in.names.Group, Topics: []string{in.names.Topic}}
	for pause := failureBackoff(); r.fetching.Err() == nil; pause.wait(r.fetching) {
		response, err := pb.NewConsumerGroupsClient(in.broker.cluster).GetCommittedOffsets(r.fetching, request)
		if err == nil {
			for _, committed := range response.Offsets {
				if committed.Partition == r.partition {
					return atOffset(committed.Offset)
				}
			}
			return earliest
		}
		if r.fetching.Err() == nil {
			in.warn("cannot read the committed offsets", err)
		}
	}
	return nil
}

// follow reads one stream until it fails, and moves the start of the request along.
func (r *reader) follow(node *grpc.ClientConn, request *pb.FetchRequest) error {
	ctx, cancel := context.WithCancel(r.fetching)
	defer cancel()
	// A node that hangs does not close the stream.
	const silenceMax = 2 * fetchWait
	watchdog := time.AfterFunc(silenceMax, cancel)
	defer watchdog.Stop()
	stream, err := pb.NewFetchClient(node).Fetch(ctx, request)
	if err != nil {
		return err
	}
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		watchdog.Stop()
		for _, record := range response.Records {
			if !r.dispatch(record) {
				return r.fetching.Err()
			}
		}
		r.advance(response.NextOffset)
		request.Start = atOffset(response.NextOffset)
		watchdog.Reset(silenceMax)
	}
}
