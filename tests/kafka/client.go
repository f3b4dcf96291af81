// franz-go, with the classic protocol and cooperative rebalancing. `run` describes the arguments.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	count, total := must(strconv.Atoi(os.Args[2])), must(strconv.Atoi(os.Args[3]))
	client := must(kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.DefaultProduceTopic("orders"),
		kgo.ProducerBatchCompression(kgo.GzipCompression()), // KafkaJS reads no other codec.
		kgo.ConsumeTopics("orders"),
		kgo.ConsumerGroup("go"),
	))
	defer client.Close()
	ctx := context.Background()
	go func() {
		for number := 0; number < count; number++ {
			record := kgo.KeyStringRecord(strconv.Itoa(number%50), fmt.Sprint("go ", number))
			client.Produce(ctx, record, func(record *kgo.Record, err error) { must(record, err) })
			time.Sleep(time.Millisecond)
		}
	}()
	for seen := map[string]bool{}; len(seen) < total; {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(record *kgo.Record) {
			seen[string(record.Value)] = true
			fmt.Println(record.Partition, record.Offset, string(record.Value))
		})
	}
}
