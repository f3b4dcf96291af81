package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"flotilla.example/clients/go/debezium"
	"flotilla.example/clients/go/kbpublisher"
	kafkago "github.com/segmentio/kafka-go"
)

const retryPause = time.Second

// Consume reads a topic as a member of a consumer group until the context ends. An event is tried until it is handled or
// is a dead letter, which goes to the topic GROUP_errors. Only then is its offset committed.
func (l *DebeziumListener) Consume(ctx context.Context, brokers []string, group, topic string) {
	reader := kafkago.NewReader(kafkago.ReaderConfig{
		Brokers: brokers, GroupID: group, Topic: topic,
		// The successor of a killed worker waits this long for its partitions.
		SessionTimeout: 10 * time.Second,
		CommitInterval: 100 * time.Millisecond,
		// The topic may be created after the group has started.
		WatchPartitionChanges: true,
	})
	defer reader.Close()
	deadLetters := &kafkago.Writer{
		Addr: kafkago.TCP(brokers...), Topic: group + "_errors", RequiredAcks: kafkago.RequireAll, AllowAutoTopicCreation: true,
	}
	defer deadLetters.Close()

	for ctx.Err() == nil {
		var record kafkago.Message
		retry(ctx, func() (err error) {
			record, err = reader.FetchMessage(ctx)
			return err
		})
		retry(ctx, func() error {
			err := l.handleRecord(ctx, record)
			if !errors.As(err, new(permanent)) {
				return err
			}
			headers := append(record.Headers, kafkago.Header{Key: "error", Value: []byte(err.Error())})
			return deadLetters.WriteMessages(ctx, kafkago.Message{Key: record.Key, Value: record.Value, Headers: headers})
		})
		retry(ctx, func() error { return reader.CommitMessages(ctx, record) })
	}
}

func (l *DebeziumListener) handleRecord(ctx context.Context, record kafkago.Message) error {
	message := kbpublisher.Message{
		ID:  fmt.Sprintf("%s/%d/%d", record.Topic, record.Partition, record.Offset),
		Key: string(record.Key), Payload: record.Value, Header: http.Header{},
	}
	for _, header := range record.Headers {
		message.Header.Add(header.Key, string(header.Value))
	}
	event, err := debezium.DecodeEvent[json.RawMessage](message)
	if err != nil {
		return DeadLetter(err)
	}
	return l.handle(ctx, event)
}

// retry calls a function until it succeeds. After the end of the context, it does not call it.
func retry(ctx context.Context, attempt func() error) {
	for ctx.Err() == nil {
		err := attempt()
		if err == nil || ctx.Err() != nil {
			return
		}
		slog.Warn("trying again", "error", err)
		select {
		case <-ctx.Done():
		case <-time.After(retryPause):
		}
	}
}
