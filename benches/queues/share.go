//go:build generated

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const crashStatus = 70

// consumeShares runs until the process is killed. ../workers/history.py describes the jobs and the output.
func consumeShares(addresses []string, group, topic string, workers, batch int) {
	options := []kgo.Opt{kgo.SeedBrokers(addresses...), kgo.DialTLSConfig(tlsConfig()),
		kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.ShareMaxRecords(int32(batch))}
	if key := readKey(); key != nil {
		options = append(options, kgo.SASL(scram.Auth{User: key.name, Pass: key.secret}.AsSha512Mechanism()))
	}
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			client := must(kgo.NewClient(options...))
			for {
				fetches := client.PollFetches(context.Background())
				fetches.EachRecord(runJob)
				if err := fetches.Err(); err != nil {
					log.Print(err)
				}
			}
		})
	}
	running.Wait()
}

func runJob(record *kgo.Record) {
	var job struct {
		ID, Do string
		Ms     int
	}
	check(json.Unmarshal(record.Value, &job))
	report := func(event string) {
		fmt.Printf(`{"event":%q,"id":%q,"attempt":%d,"at_ms":%d}`+"\n", event, job.ID, record.DeliveryCount(), time.Now().UnixMilli())
	}
	report("start")
	time.Sleep(time.Duration(job.Ms) * time.Millisecond)
	if job.Do == "crash" {
		os.Exit(crashStatus)
	}
	report("done")
	record.Ack(kgo.AckAccept)
}
