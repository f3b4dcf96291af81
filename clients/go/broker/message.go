package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// AllInstances as [Message.Instance] sends a message to every instance of a service.
const AllInstances = "*"

// Message is a message or a request from one service to another.
type Message struct {
	// Type selects the handler, for example "user.created".
	Type string
	// Payload is encoded as JSON, unless it is a []byte or a json.RawMessage. A handler gets a []byte, see [Message.Decode].
	Payload interface{}
	// From is empty if the sender is not a service.
	From ServiceType
	To   ServiceType
	// ID is unique among the messages of the sender. A message that is sent again with the same ID within 2 minutes is stored
	// once. Default: a random id for each send.
	ID string
	// Key orders messages: those with the same key are handled one after the other. Default: From.
	Key string
	// Instance is the id of an instance of To, or AllInstances. Default: any one instance.
	Instance string
}

// Decode reads the JSON payload into target. If a handler returns the error, a message becomes a dead letter at once,
// and a request is answered with CodeInvalidPayload.
func (m *Message) Decode(target any) error {
	payload, err := encode(m.Payload)
	if err == nil {
		err = json.Unmarshal(payload, target)
	}
	if err != nil {
		return Permanent(&ServiceError{Code: CodeInvalidPayload, Message: fmt.Sprintf("cannot read the payload of %s: %v", m.Type, err)})
	}
	return nil
}

// Reply is the answer to a request.
type Reply struct {
	Payload []byte
	// Instance is the id of the instance that has answered.
	Instance string
}

// Decode reads the JSON payload into target.
func (r *Reply) Decode(target any) error { return json.Unmarshal(r.Payload, target) }

func (m *Message) toWire(ctx context.Context) (*pb.ServiceMessage, error) {
	if m == nil {
		return nil, errors.New("the message is nil")
	}
	payload, err := encode(m.Payload)
	if err != nil {
		return nil, fmt.Errorf("cannot encode the payload of %s: %w", m.Type, err)
	}
	id := m.ID
	if id == "" {
		id = randomID()
	}
	return &pb.ServiceMessage{
		Id: id, Type: m.Type, Payload: payload, From: string(m.From), To: string(m.To),
		Instance: m.Instance, Key: m.Key, Traceparent: nextTraceparent(ctx),
	}, nil
}

func encode(payload any) ([]byte, error) {
	switch payload := payload.(type) {
	case []byte:
		return payload, nil
	case json.RawMessage:
		return payload, nil
	default:
		return json.Marshal(payload)
	}
}

// messageOf copies the payload, so that a handler cannot change what the next attempt and the dead letter get.
func messageOf(record *pb.FetchedRecord, to ServiceType) *Message {
	return &Message{
		Type: header(record, "message-type"), Payload: append([]byte{}, record.Value...),
		From: ServiceType(header(record, "service-from")), To: to,
		ID: header(record, "message-id"), Key: string(record.Key), Instance: header(record, "service-instance"),
	}
}

// messageOfWire is messageOf for a message that has not passed through the cluster.
func messageOfWire(wire *pb.ServiceMessage) *Message {
	return &Message{
		Type: wire.Type, Payload: append([]byte{}, wire.Payload...), From: ServiceType(wire.From), To: ServiceType(wire.To),
		ID: wire.Id, Key: keyOf(wire), Instance: wire.Instance,
	}
}

func keyOf(wire *pb.ServiceMessage) string { return firstOf(wire.Key, wire.From) }

// header returns the last value with this key, or "".
func header(record *pb.FetchedRecord, key string) string {
	for index := len(record.Headers) - 1; index >= 0; index-- {
		if record.Headers[index].Key == key {
			return string(record.Headers[index].Value)
		}
	}
	return ""
}

func isRequest(record *pb.FetchedRecord) bool { return header(record, "correlation-id") != "" }
