//go:build generated

package main

import (
	"fmt"
	"log"
	"sync"
	"time"
)

// A worker fetches up to batch messages and accepts them. It returns their offsets when all acceptances are confirmed.
type worker func(batch int) []uint64

// tally counts accepted messages of one partition. A message that is accepted twice is an error.
type tally struct {
	mutex      sync.Mutex
	isAccepted []bool
	accepted   int
	batches    int
	lastAt     time.Time
}

func newTally(count int) *tally {
	return &tally{isAccepted: make([]bool, count), lastAt: time.Now()}
}

func acceptAll(workers []worker, count, batch int) results {
	counted := newTally(count)
	fmt.Println("measuring")
	begin := time.Now()
	counted.run(workers, batch)
	fmt.Println("measured")
	return results{"rate": float64(count) / counted.lastAt.Sub(begin).Seconds(), "batch": float64(count) / float64(counted.batches)}
}

// run returns when all messages are accepted.
func (t *tally) run(workers []worker, batch int) {
	var running sync.WaitGroup
	for _, acceptBatch := range workers {
		running.Go(func() {
			for t.count() < len(t.isAccepted) {
				t.add(acceptBatch(batch))
			}
		})
	}
	running.Wait()
}

func (t *tally) add(offsets []uint64) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if len(offsets) == 0 {
		if time.Since(t.lastAt) > timeout {
			log.Fatalf("no message for %v, after %d of %d", timeout, t.accepted, len(t.isAccepted))
		}
		return
	}
	for _, offset := range offsets {
		if t.isAccepted[offset] {
			log.Fatalf("the message at offset %d was delivered twice", offset)
		}
		t.isAccepted[offset] = true
	}
	t.accepted += len(offsets)
	t.batches++
	t.lastAt = time.Now()
}

func (t *tally) count() int {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return t.accepted
}
