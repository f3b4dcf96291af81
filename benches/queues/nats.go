//go:build generated

package main

import (
	"context"
	"log"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The default of 1,000 would allow only two batches of 500. This is the limit of a queue of Flotilla.
const acknowledgementsPendingMax = 16_384

// pullConsumer is durable, and has as many replicas as its stream.
type pullConsumer struct {
	stream string
	name   string
	// The address of the server that leads it.
	leader string
}

// createConsumer relies on the names of the servers, which are their positions in the list from 1.
func createConsumer(servers []string, stream string) pullConsumer {
	name := "workers-" + strconv.FormatInt(time.Now().UnixNano(), 10)
	config := jetstream.ConsumerConfig{Durable: name, AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: acknowledgementsPendingMax}
	cluster := must(connect(servers[0]).CreateConsumer(context.Background(), stream, config)).CachedInfo().Cluster
	if len(cluster.Replicas) != len(servers)-1 {
		log.Fatalf("the consumer %s has %d followers", name, len(cluster.Replicas))
	}
	return pullConsumer{stream, name, servers[must(strconv.Atoi(cluster.Leader))-1]}
}

func (c pullConsumer) workers(count int) []worker {
	workers := make([]worker, count)
	for at := range workers {
		client := connect(c.leader)
		consumer := must(client.Consumer(context.Background(), c.stream, c.name))
		confirmations := must(client.Conn().SubscribeSync(nats.NewInbox()))
		workers[at] = func(batch int) []uint64 { return acknowledgeBatch(client.Conn(), consumer, confirmations, batch) }
	}
	return workers
}

func (c pullConsumer) delete() {
	check(connect(c.leader).DeleteConsumer(context.Background(), c.stream, c.name))
}

// acknowledgeBatch sends the same requests as DoubleAck, which would wait for each confirmation before the next request.
func acknowledgeBatch(connection *nats.Conn, consumer jetstream.Consumer, confirmations *nats.Subscription, batch int) []uint64 {
	// Fetch would wait for a full batch at the end of the stream.
	fetched := must(consumer.FetchNoWait(batch))
	var offsets []uint64
	for message := range fetched.Messages() {
		offsets = append(offsets, must(message.Metadata()).Sequence.Stream-1)
		check(connection.PublishRequest(message.Reply(), confirmations.Subject, []byte("+ACK")))
	}
	check(fetched.Error())
	for range offsets {
		must(confirmations.NextMsg(timeout))
	}
	if len(offsets) == 0 {
		time.Sleep(waitMs * time.Millisecond)
	}
	return offsets
}

func connect(server string) jetstream.JetStream {
	return must(jetstream.New(must(nats.Connect(server)), jetstream.WithDefaultTimeout(timeout)))
}
