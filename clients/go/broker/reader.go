package broker

import (
	"context"
	"sync"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// instancesPartition has the records for one instance and for all instances. Every instance reads it.
const instancesPartition = 0

// reader runs the handlers for one partition of an inbox, and knows how far they are.
//
// A record is unfinished from its fetch until it is handled or a dead letter. A record that is dropped stays unfinished, so
// that no commit passes it.
type reader struct {
	inbox     *inbox
	partition uint32
	// fetching ends when the reader begins to drain, and handling when it is aborted.
	fetching, handling context.Context
	stopFetching       context.CancelFunc
	abort              context.CancelFunc
	// healthy ends when the instance becomes unhealthy, and ends fetching.
	healthy context.Context
	// goroutines counts the fetch and the handlers.
	goroutines sync.WaitGroup

	mutex sync.Mutex
	// next is the offset after the last fetched record. It is nil before the first response.
	next       *uint64
	unfinished map[uint64]struct{}
	// startedEnd is the offset after the last record whose handler has started.
	startedEnd uint64
	// queues has an entry for each key with a running handler: the messages that wait for it.
	queues map[string][]*pb.FetchedRecord
}

// startReader reads from start or, if that is nil, from the committed offset of the group.
func startReader(healthy context.Context, in *inbox, held *pb.HeldPartition, start *uint64) *reader {
	r := &reader{
		inbox: in, partition: held.Partition, next: start, healthy: healthy,
		unfinished: map[uint64]struct{}{}, queues: map[string][]*pb.FetchedRecord{},
	}
	r.fetching, r.stopFetching = context.WithCancel(healthy)
	handling, stopHandling := context.WithCancel(context.Background())
	r.handling, r.abort = handling, func() {
		r.stopFetching()
		stopHandling()
	}
	r.goroutines.Add(1)
	go func() {
		defer r.goroutines.Done()
		r.fetch(held.TopicId)
	}()
	return r
}

// position returns the offset to commit: the lowest one that is unfinished.
func (r *reader) position() (offset uint64, isKnown bool) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.next == nil {
		return 0, false
	}
	offset = *r.next
	for unfinished := range r.unfinished {
		if unfinished < offset {
			offset = unfinished
		}
	}
	return offset, true
}

// drain stops fetching and waits for the handlers. It aborts them and returns false if ctx ends first.
func (r *reader) drain(ctx context.Context) bool {
	r.stopFetching()
	defer r.abort()
	done := make(chan struct{})
	go func() {
		r.goroutines.Wait()
		close(done)
	}()
	select {
	case <-done:
		return true
	case <-ctx.Done():
		r.mutex.Lock()
		defer r.mutex.Unlock()
		return len(r.unfinished) == 0
	}
}

// dispatch waits for a slot. It returns false if the reader has stopped fetching.
func (r *reader) dispatch(record *pb.FetchedRecord) bool {
	addressee := header(record, "service-instance")
	if r.partition == instancesPartition && addressee != AllInstances && addressee != r.inbox.broker.instanceID {
		return true
	}
	select {
	case r.inbox.slots <- struct{}{}:
	case <-r.fetching.Done():
		return false
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	// Checked under the mutex, so that no message overtakes one with its key that the drain has dropped.
	if r.fetching.Err() != nil {
		<-r.inbox.slots
		return false
	}
	next := record.Offset + 1
	r.next = &next
	r.unfinished[record.Offset] = struct{}{}
	run := r.runRequest
	if !isRequest(record) {
		key := string(record.Key)
		if queue, isBusy := r.queues[key]; isBusy {
			r.queues[key] = append(queue, record)
			return true
		}
		r.queues[key], run = nil, r.runKey
	}
	r.startedEnd = next
	r.goroutines.Add(1)
	go func() {
		defer r.goroutines.Done()
		run(record)
	}()
	return true
}

func (r *reader) advance(next uint64) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.next = &next
}

func (r *reader) runRequest(record *pb.FetchedRecord) {
	isFinished := r.inbox.handleRequest(r.handling, r.healthy, record)
	r.mutex.Lock()
	defer r.mutex.Unlock()
	// After an abort, the reply may be missing, as after a crash.
	if isFinished && r.handling.Err() == nil {
		delete(r.unfinished, record.Offset)
	}
	<-r.inbox.slots
}

// runKey handles the messages of one key until none is queued.
func (r *reader) runKey(record *pb.FetchedRecord) {
	for record != nil {
		isFinished := r.inbox.handleMessage(r.handling, r.fetching, r.healthy, r.partition, record)
		record = r.successor(record, isFinished)
	}
}

// successor returns the next message to handle with the same key, or nil.
func (r *reader) successor(record *pb.FetchedRecord, isFinished bool) *pb.FetchedRecord {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	<-r.inbox.slots
	if isFinished {
		delete(r.unfinished, record.Offset)
	}
	key := string(record.Key)
	queue := r.queues[key]
	if isFinished && len(queue) > 0 && r.mayStart(queue[0]) {
		next := queue[0]
		queue[0], r.queues[key] = nil, queue[1:]
		if next.Offset >= r.startedEnd {
			r.startedEnd = next.Offset + 1
		}
		return next
	}
	for range queue {
		<-r.inbox.slots
	}
	delete(r.queues, key)
	return nil
}

// mayStart lets a draining reader close the gaps below the records that have started. Otherwise the next owner of the
// partition would handle those again.
func (r *reader) mayStart(record *pb.FetchedRecord) bool {
	return r.fetching.Err() == nil || r.handling.Err() == nil && record.Offset < r.startedEnd
}
