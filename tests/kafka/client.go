// franz-go, with the classic protocol and cooperative rebalancing. `__init__.py` describes the arguments.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const topic = "shop.orders"

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func connect(propertiesFile string) *kgo.Client {
	settings := map[string]string{}
	for line := range strings.FieldsSeq(string(must(os.ReadFile(propertiesFile)))) {
		name, value, _ := strings.Cut(line, "=")
		settings[name] = value
	}
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(must(os.ReadFile(settings["ssl.ca.location"])))
	return must(kgo.NewClient(
		kgo.SeedBrokers(strings.Split(settings["bootstrap.servers"], ",")...),
		kgo.DialTLSConfig(&tls.Config{RootCAs: authorities}),
		kgo.SASL(scram.Auth{User: settings["sasl.username"], Pass: settings["sasl.password"]}.AsSha512Mechanism()),
		kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.GzipCompression()), // KafkaJS reads no other codec.
		kgo.ConsumeTopics(topic),
		kgo.ConsumerGroup("shop.go"),
	))
}

func report(verb string, record *kgo.Record) {
	fmt.Println(verb, record.Partition, record.Offset, string(record.Key), string(record.Value))
}

func write(ctx context.Context, client *kgo.Client) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		key, value, _ := strings.Cut(lines.Text(), " ")
		client.Produce(ctx, kgo.KeyStringRecord(key, value), func(record *kgo.Record, err error) { report("wrote", must(record, err)) })
	}
	if err := client.Flush(ctx); err != nil {
		log.Fatal(err)
	}
}

func main() {
	client := connect(os.Args[1])
	defer client.Close()
	total := must(strconv.Atoi(os.Args[2]))
	ctx := context.Background()
	var writer sync.WaitGroup
	writer.Go(func() { write(ctx, client) })
	for seen := map[string]bool{}; len(seen) < total; {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(record *kgo.Record) {
			seen[string(record.Value)] = true
			report("read", record)
		})
	}
	writer.Wait()
}
