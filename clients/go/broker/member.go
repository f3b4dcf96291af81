package broker

import (
	"context"
	"fmt"
	"sync"
	"time"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// member is an instance in the consumer group of its service. It has a reader for each partition that it holds.
type member struct {
	inbox  *inbox
	groups pb.ConsumerGroupsClient
	id     string
	// healthy ends when the instance becomes unhealthy.
	healthy context.Context
	// own is the reader of instancesPartition, which runs whether or not the member holds that partition.
	own        *reader
	heartbeats task
	// wake interrupts a waiting heartbeat when a partition can be released.
	wake chan struct{}
	// committing keeps an older offset from replacing a newer one. It has room for one element.
	committing chan struct{}

	mutex      sync.Mutex
	claims     map[claimKey]*claim
	isDraining bool
}

type claimKey struct {
	topicID, generation uint64
	partition           uint32
}

// claim is a partition that the member holds.
type claim struct {
	held   *pb.HeldPartition
	reader *reader
	state  claimState
	// isBack is set if the partition was assigned again while it was being handed over.
	isBack bool
	// committed is nil before the first commit. It belongs to the holder of member.committing.
	committed *uint64
}

type claimState int

const (
	claimReading claimState = iota
	claimRevoked
	claimReleased
)

func joinGroup(ctx, healthy context.Context, in *inbox) (*member, error) {
	m := &member{
		inbox: in, groups: pb.NewConsumerGroupsClient(in.broker.cluster), id: in.memberID, healthy: healthy,
		wake: make(chan struct{}, 1), committing: make(chan struct{}, 1), claims: map[claimKey]*claim{},
	}
	assignment, err := m.join(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot join the consumer group %s: %w", in.names.Group, err)
	}
	start := in.ownStart
	m.own = startReader(healthy, in, &pb.HeldPartition{Partition: instancesPartition, TopicId: in.names.TopicId}, &start)
	m.apply(assignment)
	m.heartbeats = startTask(func(ctx context.Context) { m.keep(ctx, assignment.GetVersion()) })
	return m, nil
}

// drain returns false if ctx has ended before the handlers. The heartbeats continue meanwhile.
func (m *member) drain(ctx context.Context) bool {
	readers := []*reader{m.own}
	m.mutex.Lock()
	m.isDraining = true
	for _, c := range m.claims {
		if c.reader != nil && c.reader != m.own {
			readers = append(readers, c.reader)
		}
	}
	m.mutex.Unlock()
	for _, r := range readers {
		r.stopFetching()
	}
	isDrained := true
	for _, r := range readers {
		isDrained = r.drain(ctx) && isDrained
	}
	return isDrained
}

// leave commits for the last time. The partitions go to the other instances at once.
func (m *member) leave(ctx context.Context) error {
	m.heartbeats.stop()
	err := m.commit(ctx)
	leaveGroup(ctx, m.inbox)
	return err
}

func leaveGroup(ctx context.Context, in *inbox) {
	request := &pb.LeaveGroupRequest{GroupId: in.names.Group, MemberId: in.memberID}
	if _, err := pb.NewConsumerGroupsClient(in.broker.cluster).LeaveGroup(ctx, request, limits{attempt: farewellLimit / 2}); err != nil {
		in.warn("cannot leave the consumer group; other instances take over when the lease ends", err)
	}
}

func (m *member) join(ctx context.Context) (*pb.Assignment, error) {
	b := m.inbox.broker
	response, err := m.groups.JoinGroup(ctx, &pb.JoinGroupRequest{
		GroupId: m.inbox.names.Group, MemberId: m.id, ClientName: b.instanceID,
		Subscription:     &pb.Subscription{Topics: []string{m.inbox.names.Topic}},
		SessionTimeoutMs: milliseconds(b.config.Lease), Start: earliest,
	})
	return response.GetAssignment(), err
}

func (m *member) keep(ctx context.Context, version uint64) {
	for pause := failureBackoff(); ctx.Err() == nil; {
		assignment, err := m.heartbeat(ctx, version)
		if err != nil && ctx.Err() == nil {
			// The session has ended or may have, so other instances may be handling the same messages.
			m.inbox.warn("the instance has lost its partitions; joining the consumer group again", err)
			m.apply(nil)
			assignment = m.rejoin(ctx, &pause)
		} else {
			pause = failureBackoff()
		}
		if assignment != nil {
			version = assignment.Version
			m.apply(assignment)
		}
	}
}

// rejoin returns nil if ctx ends first.
func (m *member) rejoin(ctx context.Context, pause *backoff) *pb.Assignment {
	for pause.wait(ctx) {
		assignment, err := m.join(ctx)
		if err == nil {
			return assignment
		}
		if ctx.Err() == nil {
			m.inbox.warn("cannot join the consumer group", err)
		}
	}
	return nil
}

// heartbeat retries for as long as the session lasts. It returns neither an assignment nor an error if it is interrupted.
func (m *member) heartbeat(ctx context.Context, version uint64) (*pb.Assignment, error) {
	session := m.inbox.broker.config.Lease
	wait := shorter(session/4, attemptLimit)
	request := &pb.HeartbeatRequest{GroupId: m.inbox.names.Group, MemberId: m.id, KnownVersion: version, MaxWaitMs: milliseconds(wait)}
	m.mutex.Lock()
	for _, c := range m.claims {
		if c.state == claimReleased {
			request.Released = append(request.Released, c.held)
		}
	}
	m.mutex.Unlock()

	ctx, interrupt := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-m.wake:
			interrupt()
		case <-ctx.Done():
		}
	}()
	// The watcher must not take a signal that is meant for the next heartbeat.
	defer func() {
		interrupt()
		<-watched
	}()
	response, err := m.groups.Heartbeat(ctx, request, limits{total: session, attempt: 2 * wait})
	if err != nil && ctx.Err() != nil {
		return nil, nil
	}
	return response.GetAssignment(), err
}

// apply starts and stops readers. A partition that the assignment does not name is lost.
func (m *member) apply(assignment *pb.Assignment) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	previous := m.claims
	m.claims = map[claimKey]*claim{}
	keep := func(held *pb.HeldPartition) *claim {
		key := claimKey{held.TopicId, held.Generation, held.Partition}
		c := previous[key]
		if c == nil {
			c = &claim{held: held}
		}
		delete(previous, key)
		m.claims[key] = c
		return c
	}
	for _, held := range assignment.GetRevoked() {
		c := keep(held)
		c.isBack = false
		if c.state == claimReading {
			c.state = claimRevoked
			go m.handOver(c, c.reader)
		}
	}
	for _, held := range assignment.GetPartitions() {
		switch c := keep(held); {
		case c.state == claimRevoked:
			c.isBack = true
		case c.state == claimReleased || c.reader == nil:
			m.read(c)
		}
	}
	for _, lost := range previous {
		lost.isBack = false
		if lost.reader != nil && lost.reader != m.own {
			lost.reader.abort()
		}
	}
}

// read starts at the committed offset. The caller holds the mutex.
func (m *member) read(c *claim) {
	c.state, c.isBack = claimReading, false
	if c.held.Partition == instancesPartition {
		c.reader = m.own
	} else if !m.isDraining {
		c.reader = startReader(m.healthy, m.inbox, c.held, nil)
	}
}

// handOver releases a revoked partition after its last commit. The reader is nil if the member has never read it.
func (m *member) handOver(c *claim, r *reader) {
	config := m.inbox.broker.config
	if r != nil && r != m.own {
		ctx, cancel := context.WithTimeout(context.Background(), config.DrainTimeout)
		r.drain(ctx)
		cancel()
	}
	ctx, cancel := context.WithTimeout(context.Background(), config.Lease)
	defer cancel()
	// After a failure, the next owner handles some messages again.
	_ = m.commit(ctx)
	m.mutex.Lock()
	c.state = claimReleased
	if c.isBack {
		m.read(c)
	}
	m.mutex.Unlock()
	signal(m.wake)
}

// commit stores the positions that have changed.
func (m *member) commit(ctx context.Context) error {
	select {
	case m.committing <- struct{}{}:
		defer func() { <-m.committing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	request := &pb.CommitOffsetsRequest{GroupId: m.inbox.names.Group, MemberId: m.id}
	var changed []*claim
	m.mutex.Lock()
	for _, c := range m.claims {
		if c.reader == nil || c.state == claimReleased {
			continue
		}
		if offset, isKnown := c.reader.position(); isKnown && (c.committed == nil || *c.committed != offset) {
			changed = append(changed, c)
			request.Offsets = append(request.Offsets, &pb.OffsetCommit{
				Topic: c.held.Topic, TopicId: c.held.TopicId, Partition: c.held.Partition, Generation: c.held.Generation, Offset: offset,
			})
		}
	}
	m.mutex.Unlock()
	if len(changed) == 0 {
		return nil
	}
	if err := commitOffsets(ctx, m.groups, request); err != nil {
		return err
	}
	for index, c := range changed {
		c.committed = &request.Offsets[index].Offset
	}
	return nil
}

// commitOffsets fails if any offset is refused.
func commitOffsets(ctx context.Context, groups pb.ConsumerGroupsClient, request *pb.CommitOffsetsRequest) error {
	var limit limits
	if deadline, ok := ctx.Deadline(); ok {
		// A last commit needs time for a second node.
		limit.attempt = shorter(time.Until(deadline)/2, attemptLimit)
	}
	response, err := groups.CommitOffsets(ctx, request, limit)
	if err != nil {
		return err
	}
	for _, outcome := range response.Outcomes {
		if refusal := outcome.Error; refusal != nil {
			return &ClusterError{Code: codeName(refusal.Code), Message: refusal.Message, Retryable: refusal.Retryable}
		}
	}
	return nil
}
