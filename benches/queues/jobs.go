//go:build generated

package main

import (
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "flotilla.example/benches/queues/flotilla/v1"
)

const (
	jobBatch       = 50
	slowJobTime    = 500 * time.Millisecond
	releaseDelayMs = 100
)

// history is the file that all workers append to. ../comparison/job_history.py describes and checks it.
type history struct {
	file   *os.File
	worker string
}

// work handles jobs whose value is `NUMBER KIND PADDING`.
func work(q *queue, name, path string) {
	var stops atomic.Bool
	go func() {
		must(io.Copy(io.Discard, os.Stdin))
		stops.Store(true)
	}()
	events := history{must(os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)), name}
	// Workers use any node, so most calls are forwarded.
	q.at = rand.IntN(len(q.nodes))
	for !stops.Load() {
		events.append("receiving", nil)
		if messages := q.receive(name, jobBatch).Messages; len(messages) > 0 {
			handle(q, events, messages)
		}
	}
}

func handle(q *queue, events history, messages []*v1.LeasedMessage) {
	jobs := make([]string, len(messages))
	kinds := make([]string, len(messages))
	for at, message := range messages {
		fields := strings.Fields(string(message.Value))
		jobs[at], kinds[at] = fields[0], fields[1]
	}
	events.append("received", jobs)

	settlements := make([]*v1.Settlement, len(messages))
	byAction := map[v1.Settlement_Action][]string{}
	for at, message := range messages {
		settlements[at] = perform(kinds[at], message.Receipt)
		byAction[settlements[at].Action] = append(byAction[settlements[at].Action], jobs[at])
	}
	events.append("rejecting", byAction[v1.Settlement_ACTION_REJECT])
	events.append("accepting", byAction[v1.Settlement_ACTION_ACCEPT])

	byOutcome := map[v1.SettlementOutcome][]string{}
	for at, outcome := range q.settle(settlements...) {
		if outcome == v1.SettlementOutcome_SETTLEMENT_OUTCOME_INVALID {
			log.Fatalf("the queue does not know its receipt %s for job %s", settlements[at].Receipt, jobs[at])
		}
		if settlements[at].Action == v1.Settlement_ACTION_ACCEPT {
			byOutcome[outcome] = append(byOutcome[outcome], jobs[at])
		}
	}
	for outcome, group := range byOutcome {
		events.append(strings.ToLower(strings.TrimPrefix(outcome.String(), "SETTLEMENT_OUTCOME_")), group)
	}
}

func perform(kind, receipt string) *v1.Settlement {
	switch kind {
	case "malformed":
		return &v1.Settlement{Receipt: receipt, Action: v1.Settlement_ACTION_REJECT, Reason: kind}
	case "failing":
		return &v1.Settlement{Receipt: receipt, Action: v1.Settlement_ACTION_RELEASE, Reason: kind, DelayMs: proto.Uint32(releaseDelayMs)}
	case "slow":
		time.Sleep(slowJobTime)
	}
	return &v1.Settlement{Receipt: receipt, Action: v1.Settlement_ACTION_ACCEPT}
}

// append needs one write. SIGKILL can cut it short, so each event begins a new line and ends with a full stop.
func (h history) append(event string, jobs []string) {
	must(fmt.Fprintf(h.file, "\n%s %s %s .", h.worker, event, strings.Join(jobs, " ")))
}
