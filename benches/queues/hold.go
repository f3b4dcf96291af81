//go:build generated

package main

import (
	"log"
	"time"

	v1 "flotilla.example/benches/queues/flotilla/v1"
)

const holdBatch = 500

// hold fails if the first message is delivered again, or if its lease ends.
func hold(addresses []string, name string, laterCount, workerCount int, duration time.Duration) results {
	holder := openQueue(addresses, name)
	received := holder.receive("holder", 1)
	for begin := time.Now(); len(received.Messages) == 0 && time.Since(begin) < timeout; {
		received = holder.receive("holder", 1)
	}
	if len(received.Messages) != 1 || received.Messages[0].Offset != 0 {
		log.Fatalf("expected the first message of the queue %s, but received %v", name, received)
	}
	receipt := received.Messages[0].Receipt
	begin := time.Now()
	counted := newTally(1 + laterCount)
	counted.add([]position{{offset: 0}})
	go counted.run(flotillaWorkers(addresses, name, workerCount), holdBatch)

	interval := time.Duration(received.LeaseMs) * time.Millisecond / 3
	renewals := 0
	for ; time.Since(begin) < duration; renewals++ {
		time.Sleep(min(interval, duration-time.Since(begin)))
		holder.mustSettle(&v1.Settlement{Receipt: receipt, Action: v1.Settlement_ACTION_RENEW})
	}
	counted.mutex.Lock()
	measured := results{"held": time.Since(begin).Seconds(), "renewals": float64(renewals), "later": float64(len(counted.isAccepted) - 1),
		"later_seconds": counted.lastAt.Sub(begin).Seconds()}
	counted.mutex.Unlock()
	holder.mustSettle(&v1.Settlement{Receipt: receipt, Action: v1.Settlement_ACTION_ACCEPT})
	return measured
}
