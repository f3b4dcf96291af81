// The package sr of franz-go. `run` describes the arguments.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"reflect"

	"github.com/twmb/franz-go/pkg/sr"
)

const subject = "go/orders"

var ctx = context.Background()

func main() {
	log.SetFlags(log.Lshortfile)
	client := must(sr.NewClient(sr.URLs(os.Args[1]), sr.BasicAuth("go", os.Args[2])))
	order := sr.Schema{Schema: string(must(os.ReadFile("order.avsc")))}
	register(client, order)
	refer(client)
	importVersion(client)
	fmt.Println("Go: passed")
}

func register(client *sr.Client, order sr.Schema) {
	created := must(client.CreateSchema(ctx, subject, order))
	expect(created.ID, idOf("avro"))
	expect(must(client.LookupSchema(ctx, subject, order)).Version, 1)
	expect(must(client.SchemaTextByID(ctx, created.ID)), created.Schema.Schema)
	expect(must(client.SchemaTextByVersion(ctx, subject, -1)), created.Schema.Schema)
	expect(len(must(client.AllSchemas(sr.WithParams(ctx, sr.SubjectPrefix("go/"))))), 1)

	other := sr.Schema{Schema: `"string"`}
	verdict := must(client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, -1, other))
	expect(verdict.Is || len(verdict.Messages) == 0, false)
	_, err := client.CreateSchema(ctx, subject, other)
	expect(numberOf(err), 409)
	expect(client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, subject)[0].Err, nil)
	expect(client.Compatibility(ctx, subject)[0].Level, sr.CompatNone)
	expect(must(client.CreateSchema(ctx, subject, other)).Version, 2)
	expect(client.ResetCompatibility(ctx, subject)[0].Err, nil)
	expect(must(client.DeleteSubject(ctx, subject, sr.SoftDelete)), []int{1, 2})
	expect(must(client.DeleteSubject(ctx, subject, sr.HardDelete)), []int{1, 2})
}

// refer follows the import of the Protobuf schema that Python has registered.
func refer(client *sr.Client) {
	schema := must(client.SchemaByID(ctx, idOf("protobuf")))
	expect(schema.Type, sr.TypeProtobuf)
	item := schema.References[0]
	expect(item.Subject, "shop/item.proto")
	expect(must(client.SchemaReferences(ctx, item.Subject, item.Version))[0].ID, idOf("protobuf"))
	expect(numberOf(client.DeleteSchema(ctx, item.Subject, item.Version, sr.SoftDelete)), 42206)
}

func importVersion(client *sr.Client) {
	const imported = "go-imported"
	schema := sr.Schema{Schema: `"double"`}
	_, err := client.CreateSchemaWithIDAndVersion(ctx, imported, schema, 5000, 3)
	expect(numberOf(err), 42205)
	expect(client.SetMode(ctx, sr.ModeImport, imported)[0].Err, nil)
	created := must(client.CreateSchemaWithIDAndVersion(ctx, imported, schema, 5000, 3))
	expect([]int{created.ID, created.Version}, []int{5000, 3})
	expect(client.ResetMode(ctx, imported)[0].Err, nil)
}

// idOf reads the prefix of a record that Python has written.
func idOf(name string) int {
	var header sr.ConfluentHeader
	id, _, err := header.DecodeID(must(os.ReadFile(filepath.Join(os.Args[3], name))))
	return must(id, err)
}

func numberOf(err error) int {
	var refusal *sr.ResponseError
	if !errors.As(err, &refusal) {
		log.Panicf("expected a refusal, got %v", err)
	}
	return refusal.ErrorCode
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect[T any](found, expected T) {
	if !reflect.DeepEqual(found, expected) {
		log.Panicf("expected %v, got %v", expected, found)
	}
}
