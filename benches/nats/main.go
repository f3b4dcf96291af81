// Command load writes to and reads from NATS JetStream through its official client: load SERVERS COMMAND STREAM ARGUMENT...
//
//	create STREAM                      a stream in files with three replicas
//	delete STREAM
//	produce STREAM COUNT BYTES WINDOW  as fast as possible, with WINDOW records in flight
//	replay STREAM COUNT                reads the stream from its start
//	steady STREAM RATE WARM_UP COUNT   a fixed rate with a consumer; the first WARM_UP records do not count
//
// The results are printed as one JSON object. A record that is missing, or out of order, is an error.
package main

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	timeout    = 2 * time.Minute
	pendingMax = 1 << 20
)

type results map[string]float64

// stream is connected to the server that leads it, so that no server has to forward writes.
type stream struct {
	name   string
	client jetstream.JetStream
}

func main() {
	servers, command, name := strings.Split(os.Args[1], ","), os.Args[2], os.Args[3]
	number := func(at int) int { return must(strconv.Atoi(os.Args[4+at])) }
	measured := results{}
	switch command {
	case "create":
		create(connect(servers[0]), name)
	case "delete":
		check(connect(servers[0]).DeleteStream(context.Background(), name))
	case "produce":
		measured = open(servers, name).produce(number(0), number(1), number(2))
	case "replay":
		measured = open(servers, name).replay(number(0))
	case "steady":
		measured = open(servers, name).steady(number(0), number(1), number(2))
	default:
		log.Fatalf("unknown command %q", command)
	}
	check(json.NewEncoder(os.Stdout).Encode(measured))
}

func connect(server string) jetstream.JetStream {
	return must(jetstream.New(must(nats.Connect(server)), jetstream.WithPublishAsyncMaxPending(pendingMax),
		jetstream.WithPublishAsyncTimeout(timeout), jetstream.WithDefaultTimeout(timeout)))
}

// create retries, because new servers have no leader yet.
func create(client jetstream.JetStream, name string) {
	config := jetstream.StreamConfig{Name: name, Storage: jetstream.FileStorage, Replicas: 3}
	for begin := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		attempt, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		created, err := client.CreateStream(attempt, config)
		cancel()
		if err == nil && created.CachedInfo().Cluster.Leader != "" {
			return
		}
		if time.Since(begin) > timeout {
			log.Fatalf("the stream %s has no leader: %v", name, err)
		}
	}
}

// open relies on the names of the servers, which are their positions in the list from 1.
func open(servers []string, name string) stream {
	leader := must(connect(servers[0]).Stream(context.Background(), name)).CachedInfo().Cluster.Leader
	return stream{name, connect(servers[must(strconv.Atoi(leader))-1])}
}

func (s stream) produce(count, bytes, window int) results {
	sent, latencies := make([]time.Time, count), make([]float64, count)
	// Preparing a value for each record would slow down this client.
	values := make([][]byte, 256)
	for at := range values {
		values[at] = value(bytes)
	}
	inFlight := make([]jetstream.PubAckFuture, window)
	begin := time.Now()
	for at := range count + window {
		if oldest := at - window; oldest >= 0 {
			await(inFlight[oldest%window])
			latencies[oldest] = millisecondsSince(sent[oldest])
		}
		if at < count {
			sent[at] = time.Now()
			inFlight[at%window] = must(s.client.PublishAsync(s.name, values[at%len(values)]))
		}
	}
	rate := float64(count) / time.Since(begin).Seconds()
	if stored := must(s.client.Stream(context.Background(), s.name)).CachedInfo().State.Msgs; stored != uint64(count) {
		log.Fatalf("the stream has %d records instead of %d", stored, count)
	}
	return results{"rate": rate}.withPercentiles("", latencies)
}

func (s stream) replay(count int) results {
	begin := time.Now()
	messages := s.messages()
	for at := range count {
		if sequence := must(must(messages.Next()).Metadata()).Sequence.Stream; sequence != uint64(at+1) {
			log.Fatalf("record %d has the sequence %d", at+1, sequence)
		}
	}
	return results{"rate": float64(count) / time.Since(begin).Seconds()}
}

func (s stream) steady(rate, warmUp, count int) results {
	total, messages, template := warmUp+count, s.messages(), value(1024)
	acknowledged, read := make([]float64, total), make([]float64, total)
	begin := time.Now().Add(100 * time.Millisecond)
	due := func(at int) time.Time { return begin.Add(time.Duration(at) * time.Second / time.Duration(rate)) }
	inFlight, done := make(chan jetstream.PubAckFuture, total), make(chan struct{})
	go func() {
		for at := range total {
			time.Sleep(time.Until(due(at)))
			if at == warmUp {
				fmt.Println("measuring")
			}
			numbered := slices.Clone(template)
			binary.BigEndian.PutUint32(numbered, uint32(at))
			inFlight <- must(s.client.PublishAsync(s.name, numbered))
		}
	}()
	go func() {
		for at := range total {
			await(<-inFlight)
			acknowledged[at] = millisecondsSince(due(at))
		}
		close(done)
	}()
	for at := range total {
		if number := binary.BigEndian.Uint32(must(messages.Next()).Data()); number != uint32(at) {
			log.Fatalf("read record %d instead of %d", number, at)
		}
		read[at] = millisecondsSince(due(at))
	}
	<-done
	fmt.Println("measured")
	return results{}.withPercentiles("", acknowledged[warmUp:]).withPercentiles("read_", read[warmUp:])
}

// messages starts an ordered consumer, which needs no acknowledgements.
func (s stream) messages() jetstream.MessagesContext {
	consumer := must(s.client.OrderedConsumer(context.Background(), s.name, jetstream.OrderedConsumerConfig{}))
	return must(consumer.Messages(jetstream.PullMaxMessages(4096)))
}

func await(future jetstream.PubAckFuture) {
	select {
	case <-future.Ok():
	case err := <-future.Err():
		log.Fatal(err)
	}
}

// value is half random, like the values of `flotilla bench`.
func value(bytes int) []byte {
	made := make([]byte, bytes)
	must(rand.Read(made[:bytes/2]))
	return made
}

func (r results) withPercentiles(prefix string, latencies []float64) results {
	slices.Sort(latencies)
	for name, share := range map[string]float64{"p50": 0.5, "p99": 0.99, "p999": 0.999} {
		r[prefix+name] = latencies[int(share*float64(len(latencies)))]
	}
	return r
}

func millisecondsSince(begin time.Time) float64 {
	return time.Since(begin).Seconds() * 1000
}

func must[T any](result T, err error) T {
	check(err)
	return result
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
