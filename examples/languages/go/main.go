// Publishes a record to Flotilla, reads it, and handles an error.
//
//	go install google.golang.org/protobuf/cmd/protoc-gen-go@v1.33.0
//	go install google.golang.org/grpc/cmd/protoc-gen-go-grpc@v1.3.0
//	protoc -I ../../../proto --go_out=. --go-grpc_out=. ../../../proto/flotilla/v1/*.proto
//	go run . 127.0.0.1:7400
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	flotilla "example/flotilla/v1"
)

const topic = "example-go"

func main() {
	address := "127.0.0.1:7400"
	if len(os.Args) > 1 {
		address = os.Args[1]
	}
	node, err := grpc.Dial(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	_, err = flotilla.NewTopicAdminClient(node).CreateTopic(ctx, &flotilla.CreateTopicRequest{Name: topic})
	if err != nil && status.Code(err) != codes.AlreadyExists {
		log.Fatal(err)
	}

	// Records with the same key are stored in order in the same partition. With a message id, a record can be sent again
	// without duplicates.
	id := "order-17"
	stored, err := flotilla.NewProduceClient(node).Produce(ctx, &flotilla.ProduceRequest{
		Topic: topic,
		Payload: &flotilla.ProduceRequest_Records{Records: &flotilla.PlainRecords{Records: []*flotilla.Record{
			{Key: []byte("customer-4"), Value: []byte("two anchors"), MessageId: &id},
		}}},
	})
	if err != nil {
		log.Fatal(err)
	}

	if err := read(ctx, node, topic, stored.Partition); err != nil {
		log.Fatal(err)
	}
	explain(read(ctx, node, "no-such-topic", 0))
}

// read prints the records of a partition.
func read(ctx context.Context, node *grpc.ClientConn, topic string, partition uint32) error {
	answers, err := flotilla.NewFetchClient(node).Fetch(ctx, &flotilla.FetchRequest{
		Topic:        topic,
		Partition:    partition,
		Start:        &flotilla.OffsetSpec{Spec: &flotilla.OffsetSpec_Earliest{Earliest: &flotilla.Earliest{}}},
		PlainRecords: true,
	})
	if err != nil {
		return err
	}
	for {
		answer, err := answers.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, record := range answer.Records {
			fmt.Printf("%d %s: %s\n", record.Offset, record.Key, record.Value)
		}
	}
}

// explain prints the code of an error, whose meaning never changes, and whether the request can be repeated.
func explain(err error) {
	failed := status.Convert(err)
	for _, detail := range failed.Details() {
		switch detail := detail.(type) {
		case *errdetails.ErrorInfo:
			fmt.Printf("%s, %s: %s\n", failed.Code(), detail.Reason, failed.Message())
		case *flotilla.ErrorDetail:
			fmt.Printf("definite: %t, retryable: %t\n", detail.Definite, detail.Retryable)
		}
	}
}
