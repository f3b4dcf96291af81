package broker_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"flotilla.example/clients/go/broker"
	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// alone makes newBroker use no cluster.
func alone(config broker.Config) broker.Config {
	config.Bootstrap = []string{}
	return config
}

func TestWithoutClusterMessagesKeepTheirOrderAndAreFinishedByStop(t *testing.T) {
	t.Parallel()
	var byKey [4]journal
	// The service profile stops first, but auth still has messages for it then.
	b := newBroker(t, alone(broker.Config{}), &service{name: "auth"}, &service{name: "profile"})
	b.Handle("auth", "note", func(ctx context.Context, message *broker.Message) error {
		return b.SendMessageContext(ctx, note("profile", message.Key, string(message.Payload.([]byte))))
	})
	b.Handle("profile", "note", func(ctx context.Context, message *broker.Message) error {
		key, _ := strconv.Atoi(message.Key)
		return byKey[key].handle(ctx, message)
	})
	var sent []string
	for number := 0; number < 1000; number++ {
		if number == 10 {
			must(t, b.Start(background))
		}
		sent = append(sent, strconv.Itoa(number))
		for key := range byKey {
			must(t, b.SendMessage(note("auth", strconv.Itoa(key), sent[number])))
		}
	}
	must(t, b.Stop(background))
	for key := range byKey {
		must(t, differs(&byKey[key], strings.Join(sent, " ")))
	}
	must(t, differs(errors.Is(b.SendMessage(note("auth", "", "")), broker.ErrStopped), true))
}

func TestWithoutClusterPayloadsAreCopiedAndIDsDeduplicated(t *testing.T) {
	t.Parallel()
	notes, b := &journal{}, newBroker(t, alone(broker.Config{}), &service{name: "profile"})
	b.Handle("profile", "note", notes.handle)
	buffer := []byte("a")
	for _, id := range []string{"same", "same", "other", "", ""} {
		must(t, b.SendMessage(&broker.Message{Type: "note", To: "profile", ID: id, Payload: buffer}))
		buffer[0]++
	}
	must(t, b.Start(background))
	notes.await(t, "a c d e")
}

func TestWithoutClusterFailingMessageIsLoggedAndDropped(t *testing.T) {
	t.Parallel()
	log, attempts := &journal{}, &journal{}
	b, err := broker.New(broker.Config{Logger: log, MaxAttempts: 3, BackoffMin: time.Millisecond, HandlerTimeout: 10 * time.Millisecond})
	must(t, err)
	b.RegisterService(&service{name: "profile"})
	b.Handle("profile", "note", func(ctx context.Context, message *broker.Message) error {
		attempts.handle(ctx, message)
		if string(message.Payload.([]byte)) == "hangs" {
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	})
	must(t, b.Start(background))
	must(t, b.SendMessage(note("profile", "", "hangs")))
	must(t, b.SendMessage(note("profile", "", "next")))
	must(t, b.Stop(background))
	must(t, differs(attempts, "hangs hangs hangs next"))
	must(t, lacks(errors.New(log.String()), "a message is dropped"))
}

func TestPauseBetweenAttemptsCanBeSet(t *testing.T) {
	t.Parallel()
	const pause = 300 * time.Millisecond
	times := make(chan time.Time, 2)
	b := serve(t, alone(broker.Config{MaxAttempts: 2, BackoffMin: pause}), "profile", func(context.Context, *broker.Message) error {
		times <- time.Now()
		return errors.New("not now")
	})
	must(t, b.SendMessage(note("profile", "", "")))
	first := receive(t, times)
	must(t, differs(receive(t, times).Sub(first) >= pause, true))
}

func TestWithoutClusterUnhealthyServiceRefusesCallsAndKeepsMessages(t *testing.T) {
	t.Parallel()
	p := startPatient(t, alone(broker.Config{MaxAttempts: 1, Timeout: time.Second}), "profile", true)
	_, err := p.Call(background, note("profile", "", "call"))
	must(t, differs(errors.Is(err, broker.ErrUnavailable), true))
	must(t, lacks(err, "no database"))
	must(t, p.SendMessage(note("profile", "", "waits")))
	must(t, differs(p.attempts.Load(), 0))
	p.isSick.Store(false)
	p.handled.await(t, "waits")

	// The only attempt fails before a check has noticed anything.
	p.isSick.Store(true)
	must(t, p.SendMessage(note("profile", "", "survives")))
	eventually(t, func() error { return lacks(p.HealthCheck()["profile"], "no database") })
	p.isSick.Store(false)
	p.handled.await(t, "waits survives")

	p.isSick.Store(true)
	eventually(t, func() error { return lacks(p.HealthCheck()["profile"], "no database") })
	accepted := 0
	for err = p.SendMessage(note("profile", "", "")); err == nil; err = p.SendMessage(note("profile", "", "")) {
		accepted++
	}
	must(t, differs([]any{accepted, codeOf(err)}, "[1024 OVERLOADED]"))
	must(t, lacks(p.Stop(background), "so they are lost: 1024"))
}

func TestWithoutClusterCallsBehaveAsWithOne(t *testing.T) {
	t.Parallel()
	b := newBroker(t, alone(broker.Config{CallTimeout: 100 * time.Millisecond}), &service{name: "users"})
	b.HandleCall("users", "get", func(ctx context.Context, request *broker.Message) (any, error) {
		var id int
		if err := request.Decode(&id); err != nil {
			return nil, err
		}
		if id == 0 {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return broker.Traceparent(ctx), nil
	})
	must(t, b.Start(background))
	ctx, cancel := context.WithTimeout(broker.WithTraceparent(background, exampleTrace), patience)
	defer cancel()
	reply, err := b.CallDirect(ctx, &broker.Message{Type: "get", To: "users", Payload: 1})
	must(t, err)
	must(t, differs([]any{string(reply.Payload[1:36]), reply.Instance}, []string{exampleTrace[:35], b.InstanceID()}))
	_, err = b.Call(background, &broker.Message{Type: "get", To: "users", Payload: 0})
	must(t, differs(errors.Is(err, context.DeadlineExceeded), true))
	for _, test := range []struct {
		message  broker.Message
		expected string
	}{
		{broker.Message{Type: "get", To: "users", Payload: "one"}, broker.CodeInvalidPayload},
		{broker.Message{Type: "delete", To: "users"}, broker.CodeUnknownMessageType},
		{broker.Message{Type: "get", To: "nobody"}, "UNKNOWN_SERVICE"},
		{broker.Message{To: "users"}, "INVALID_ARGUMENT"},
		{broker.Message{Type: "\xff", To: "users"}, "INVALID_ARGUMENT"},
		{broker.Message{Type: "get", To: "users", From: "\xff"}, "INVALID_ARGUMENT"},
		{broker.Message{Type: "get", To: "users", Instance: broker.AllInstances}, "INVALID_ARGUMENT"},
		{broker.Message{Type: "get", To: "users", Payload: make([]byte, 2<<20)}, "BATCH_TOO_LARGE"},
	} {
		_, err := b.Call(ctx, &test.message)
		must(t, differs(codeOf(err), test.expected))
	}
	must(t, lacks(b.SendMessage(&broker.Message{Type: "get", To: "users", Instance: "other"}), "its only instance is"))
}

func TestWithoutClusterFailedStartReportsItsCause(t *testing.T) {
	t.Parallel()
	for _, invalid := range []broker.Service{&service{name: "two words"}, &versioned{service{name: "old"}, "one"}} {
		must(t, differs(codeOf(newBroker(t, alone(broker.Config{}), invalid).Start(background)), "INVALID_ARGUMENT"))
	}
	b := newBroker(t, alone(broker.Config{StartTimeout: time.Millisecond}), &neverStarts{service{name: "slow"}})
	must(t, lacks(b.Start(background), "has not started within 1ms"))

	b = newBroker(t, alone(broker.Config{}), &service{name: "idle"})
	must(t, b.SendMessage(note("idle", "", "")))
	must(t, lacks(b.Stop(background), "service idle has not started"))
}

type neverStarts struct{ service }

func (*neverStarts) Start(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestVersionRangesMeanTheSameWithAndWithoutCluster(t *testing.T) {
	t.Parallel()
	name, registry, remote := newType("versions"), pb.NewServicesClient(connect(t)), newBroker(t, broker.Config{})
	var processes []*broker.Broker
	for index, version := range strings.Fields("0.0.0 0.0.3 0.2.0 0.2.5 1.0.0 v1.4.2 1.4.9+b 1.5.0 2.0.0-beta 2.0.0-beta.2 2.0.0-beta.11 2.0.0-rc.1 2.0.0 3.1.0") {
		id := fmt.Sprintf("%02d", index)
		_, err := registry.RegisterInstance(background, &pb.RegisterInstanceRequest{
			Lease:       &pb.InstanceLease{Type: string(name), Id: id, RegistrationId: id},
			Description: &pb.InstanceDescription{Version: version}, LeaseMs: 600_000,
		})
		must(t, err)
		processes = append(processes, newBroker(t, alone(broker.Config{InstanceID: id}), &versioned{service{name: name}, version}))
		must(t, processes[index].Start(background))
	}
	ranges := []string{"", "*", ">=1.2, <3", ">=2.0.0-beta.2, <2.1", ">=2.0.0-beta, ~2", ">= 1.4.2 , <= 1.5", "newest", "1.2.3.4", "1,", "1 2", "01"}
	for _, operator := range []string{"", "=", ">", ">=", "<", "<=", "~", "^"} {
		for _, version := range strings.Fields("0 0.0 0.0.3 0.2 0.2.1 1 1.* 1.4 1.4.x 1.4.2 1.4.9+c 2 2.0.0 2.0.0-beta.2 1.4-beta 1.*.2") {
			ranges = append(ranges, operator+version)
		}
	}
	for _, text := range ranges {
		expected, expectedErr := remote.Discover(background, name, text)
		var all []broker.Instance
		for _, process := range processes {
			found, err := process.Discover(background, name, text)
			if all = append(all, found...); codeOf(err) != codeOf(expectedErr) {
				t.Fatalf("%q: got the error %v, expected %v", text, err, expectedErr)
			}
		}
		if err := differs(all, expected); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}
