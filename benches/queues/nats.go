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

func fillStream(servers []string, stream string, count, size int) {
	client := connect(servers[0])
	// A new cluster refuses the stream until its leader has heard from all servers.
	for begin := time.Now(); ; time.Sleep(retryDelay) {
		_, err := client.CreateStream(context.Background(), jetstream.StreamConfig{Name: stream, Replicas: len(servers)})
		if err == nil {
			break
		}
		if time.Since(begin) > timeout {
			log.Fatalf("cannot create the stream %s: %v", stream, err)
		}
	}
	pending := make([]jetstream.PubAckFuture, count)
	for at := range pending {
		pending[at] = must(client.PublishAsync(stream, make([]byte, size), jetstream.WithStallWait(timeout)))
	}
	for _, published := range pending {
		select {
		case <-published.Ok():
		case err := <-published.Err():
			log.Fatal(err)
		}
	}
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
		workers[at] = func(batch int) []position { return acknowledgeBatch(client.Conn(), consumer, confirmations, batch) }
	}
	return workers
}

func (c pullConsumer) delete() {
	check(connect(c.leader).DeleteConsumer(context.Background(), c.stream, c.name))
}

// acknowledgeBatch sends the same requests as DoubleAck, which would wait for each confirmation before the next request.
func acknowledgeBatch(connection *nats.Conn, consumer jetstream.Consumer, confirmations *nats.Subscription, batch int) []position {
	// Fetch would wait for a full batch at the end of the stream.
	fetched := must(consumer.FetchNoWait(batch))
	var positions []position
	for message := range fetched.Messages() {
		positions = append(positions, position{offset: must(message.Metadata()).Sequence.Stream})
		check(connection.PublishRequest(message.Reply(), confirmations.Subject, []byte("+ACK")))
	}
	check(fetched.Error())
	for range positions {
		must(confirmations.NextMsg(timeout))
	}
	if len(positions) == 0 {
		time.Sleep(waitMs * time.Millisecond)
	}
	return positions
}

func connect(server string) jetstream.JetStream {
	var options []nats.Option
	if config := tlsConfig(); config != nil {
		options = append(options, nats.Secure(config))
	}
	if key := readKey(); key != nil {
		options = append(options, nats.UserInfo(key.name, key.secret))
	}
	return must(jetstream.New(must(nats.Connect(server, options...)), jetstream.WithDefaultTimeout(timeout)))
}
