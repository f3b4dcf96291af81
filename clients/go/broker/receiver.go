package broker

import (
	"context"
	"fmt"
	"time"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

const (
	commitInterval = 200 * time.Millisecond
	reportInterval = time.Second
	// clockInterval limits how far the local clock can drift from that of the cluster, which the deadlines of requests use.
	clockInterval = 5 * time.Minute

	reportWarning = "cannot report the number of dead letters"
)

// receiver reads the inbox of one service as service_messages.proto describes, and stores its progress.
type receiver struct {
	inbox  *inbox
	member *member
	tasks  []task
	// ownCommitted is the offset of the instance's own group. It is nil before the first commit.
	ownCommitted *uint64
}

// startReceiver returns a receiver that starts no handler after healthy has ended.
func startReceiver(ctx, healthy context.Context, in *inbox) (*receiver, error) {
	m, err := joinGroup(ctx, healthy, in)
	if err != nil {
		return nil, err
	}
	r := &receiver{inbox: in, member: m}
	r.every(commitInterval, "cannot commit the offsets", uninterrupted(m.commit))
	r.every(commitInterval, "cannot commit the offset of the instance", uninterrupted(r.commitOwn))
	r.every(clockInterval, "cannot read the clock of the cluster", func(ctx context.Context) error {
		_, err := in.open(ctx)
		return err
	})
	r.every(reportInterval, reportWarning, func(context.Context) error {
		// A report that Stop interrupted would be lost.
		return in.reportDeadLetters(context.Background())
	})
	return r, nil
}

func (r *receiver) stop(ctx context.Context) error {
	draining, cancel := context.WithTimeout(ctx, r.inbox.broker.config.DrainTimeout)
	defer cancel()
	isDrained := r.member.drain(draining)

	for _, periodic := range r.tasks {
		periodic.stop()
	}
	farewell, cancel := context.WithTimeout(context.Background(), farewellLimit)
	defer cancel()
	err := r.commitOwn(farewell)
	if leaveErr := r.member.leave(farewell); leaveErr != nil {
		err = leaveErr
	}
	if err := r.inbox.reportDeadLetters(farewell); err != nil {
		r.inbox.warn(reportWarning, err)
	}
	switch {
	case !isDrained:
		return fmt.Errorf("handlers were still running, so their messages will be delivered again: %w", draining.Err())
	case err != nil:
		return fmt.Errorf("cannot commit the offsets, so some messages will be delivered again: %w", err)
	}
	return nil
}

// commitOwn stores the position in instancesPartition. An instance with a random id never comes back to use it.
func (r *receiver) commitOwn(ctx context.Context) error {
	offset, _ := r.member.own.position()
	if r.inbox.broker.config.InstanceID == "" || r.ownCommitted != nil && *r.ownCommitted == offset {
		return nil
	}
	names := r.inbox.names
	err := commitOffsets(ctx, r.member.groups, &pb.CommitOffsetsRequest{
		GroupId: names.InstanceGroup,
		Offsets: []*pb.OffsetCommit{{Topic: names.Topic, Partition: instancesPartition, Offset: offset}},
	})
	if err == nil {
		r.ownCommitted = &offset
	}
	return err
}

// uninterrupted gives a running commit time to end. A node can still store one that was canceled, even after the next one.
func uninterrupted(commit func(context.Context) error) func(context.Context) error {
	return func(stopping context.Context) error {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		go func() {
			select {
			case <-stopping.Done():
				sleep(ctx, farewellLimit)
				cancel()
			case <-ctx.Done():
			}
		}()
		return commit(ctx)
	}
}

// every repeats an operation until the receiver stops. It logs only the first of consecutive failures.
func (r *receiver) every(interval time.Duration, warning string, operation func(context.Context) error) {
	r.tasks = append(r.tasks, startTask(func(ctx context.Context) {
		for hasFailed := false; sleep(ctx, interval); {
			err := operation(ctx)
			if err != nil && !hasFailed && ctx.Err() == nil {
				r.inbox.warn(warning, err)
			}
			hasFailed = err != nil
		}
	}))
}
