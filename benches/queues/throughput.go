//go:build generated

package main

import (
	"fmt"
	"log"
	"sync"
	"time"
)

type position struct {
	partition uint32
	offset    uint64
}

// A worker fetches up to batch messages and accepts them. It returns their positions when all acceptances are confirmed.
type worker func(batch int) []position

// tally counts accepted messages. A message that is accepted twice is an error.
type tally struct {
	mutex      sync.Mutex
	isAccepted map[position]bool
	expected   int
	batches    int
	lastAt     time.Time
}

func newTally(count int) *tally {
	return &tally{isAccepted: make(map[position]bool, count), expected: count, lastAt: time.Now()}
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
			for t.count() < t.expected {
				t.add(acceptBatch(batch))
			}
		})
	}
	running.Wait()
}

func (t *tally) add(positions []position) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if len(positions) == 0 {
		if time.Since(t.lastAt) > timeout {
			log.Fatalf("no message for %v, after %d of %d", timeout, len(t.isAccepted), t.expected)
		}
		return
	}
	for _, at := range positions {
		if t.isAccepted[at] {
			log.Fatalf("the message at %+v was delivered twice", at)
		}
		t.isAccepted[at] = true
	}
	t.batches++
	t.lastAt = time.Now()
}

func (t *tally) count() int {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return len(t.isAccepted)
}
