//go:build generated

package main

import (
	"context"
	"log"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	v1 "flotilla.example/benches/queues/flotilla/v1"
)

const (
	// A node waits up to 10 seconds for a queue that moves.
	callTimeout = 15 * time.Second
	retryDelay  = 100 * time.Millisecond
	waitMs      = 100
)

// queue has its own connections, and is for one goroutine. It uses one node until a call fails, and then the next one.
type queue struct {
	name  string
	nodes []v1.QueuesClient
	at    int
}

func openQueue(addresses []string, name string) *queue {
	// By default, gRPC would wait up to two minutes before it connects to a restarted node.
	reconnects := backoff.DefaultConfig
	reconnects.MaxDelay = time.Second
	transport := insecure.NewCredentials()
	if config := tlsConfig(); config != nil {
		transport = credentials.NewTLS(config)
	}
	options := []grpc.DialOption{grpc.WithTransportCredentials(transport), grpc.WithNoProxy(),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnects, MinConnectTimeout: callTimeout})}
	if key := readKey(); key != nil {
		options = append(options, grpc.WithPerRPCCredentials(key))
	}
	opened := &queue{name: name}
	for _, address := range addresses {
		connection := must(grpc.NewClient("passthrough:///"+address, options...))
		opened.nodes = append(opened.nodes, v1.NewQueuesClient(connection))
	}
	return opened
}

// flotillaWorkers connects to the node that delivers. The ids of the nodes are their positions in the list from 1.
func flotillaWorkers(addresses []string, name string, count int) []worker {
	node := openQueue(addresses, name).describe().Node
	workers := make([]worker, count)
	for at := range workers {
		opened := openQueue(addresses[node-1:node], name)
		// This connects before the measurement begins.
		opened.describe()
		workers[at] = opened.acceptBatch
	}
	return workers
}

func (q *queue) acceptBatch(batch int) []position {
	messages := q.receive("", batch).Messages
	if len(messages) == 0 {
		return nil
	}
	positions := make([]position, len(messages))
	settlements := make([]*v1.Settlement, len(messages))
	for at, message := range messages {
		positions[at] = position{message.Partition, message.Offset}
		settlements[at] = &v1.Settlement{Receipt: message.Receipt, Action: v1.Settlement_ACTION_ACCEPT}
	}
	q.mustSettle(settlements...)
	return positions
}

func (q *queue) progress() results {
	described := q.describe()
	var finished uint64
	for _, partition := range described.Partitions {
		finished += partition.FirstUnfinishedOffset
	}
	return results{"node": float64(described.Node), "finished": float64(finished)}
}

func (q *queue) receive(worker string, batch int) *v1.ReceiveResponse {
	return call(q, v1.QueuesClient.Receive, &v1.ReceiveRequest{Queue: q.name, MaxMessages: uint32(batch), MaxWaitMs: waitMs, Worker: worker})
}

func (q *queue) settle(settlements ...*v1.Settlement) []v1.SettlementOutcome {
	outcomes := call(q, v1.QueuesClient.Settle, &v1.SettleRequest{Queue: q.name, Settlements: settlements}).Outcomes
	if len(outcomes) != len(settlements) {
		log.Fatalf("%d settlements have %d outcomes", len(settlements), len(outcomes))
	}
	return outcomes
}

func (q *queue) mustSettle(settlements ...*v1.Settlement) {
	for at, outcome := range q.settle(settlements...) {
		if outcome != v1.SettlementOutcome_SETTLEMENT_OUTCOME_SETTLED {
			log.Fatalf("the settlement %v has the outcome %v", settlements[at], outcome)
		}
	}
}

func (q *queue) describe() *v1.DescribeQueueResponse {
	return call(q, v1.QueuesClient.DescribeQueue, &v1.DescribeQueueRequest{Queue: q.name})
}

type method[Request, Response any] func(v1.QueuesClient, context.Context, Request, ...grpc.CallOption) (Response, error)

func call[Request, Response any](q *queue, send method[Request, Response], request Request) Response {
	for begin := time.Now(); ; time.Sleep(retryDelay) {
		attempt, cancel := context.WithTimeout(context.Background(), callTimeout)
		response, err := send(q.nodes[q.at], attempt, request)
		cancel()
		if err == nil {
			return response
		}
		if time.Since(begin) > timeout {
			log.Fatalf("calls for the queue %s have failed for %v: %v", q.name, timeout, err)
		}
		q.at = (q.at + 1) % len(q.nodes)
	}
}
