package broker_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"flotilla.example/clients/go/broker"
	"flotilla.example/clients/go/broker/internal/devcluster"
	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

func TestStoppedServiceFindsItsMessagesInOrderAfterANodeIsKilled(t *testing.T) {
	t.Parallel()
	cluster := devcluster.ForTest(t, 31200, 3)
	config, notes := broker.Config{Bootstrap: cluster.Bootstrap}, &journal{}
	must(t, serve(t, config, "profile", notes.handle).Stop(background))

	// Each broker begins with a random node, so one of many almost certainly uses the killed one.
	senders := make([]*broker.Broker, 12)
	for index := range senders {
		senders[index] = newBroker(t, config)
	}
	var sent []string
	for number := 0; number < 48; number++ {
		if number == 24 {
			must(t, cluster.Kill(0))
		}
		sent = append(sent, strconv.Itoa(number))
		must(t, senders[number%len(senders)].SendMessage(note("profile", "", sent[number])))
	}
	b := serve(t, config, "profile", notes.handle)
	notes.await(t, strings.Join(sent, " "))

	// Stop has committed everything, so the next instance repeats nothing.
	must(t, b.Stop(background))
	must(t, serve(t, config, "profile", notes.handle).SendMessage(note("profile", "", "last")))
	notes.await(t, strings.Join(append(sent, "last"), " "))
}

func TestPayloadsAndIDs(t *testing.T) {
	t.Parallel()
	name, notes := newType("payloads"), &journal{}
	b := serve(t, broker.Config{}, name, notes.handle)
	reused := &broker.Message{Type: "note", To: name}
	for _, reused.Payload = range []any{map[string]int{"a": 1}, "text", nil, []byte("raw"), json.RawMessage("[1, 2]")} {
		must(t, b.SendMessage(reused))
	}
	must(t, differs(reused.ID, ""))
	for _, id := range []string{"same", "same", "other"} {
		must(t, b.SendMessage(&broker.Message{Type: "note", To: name, ID: id, Payload: []byte(id)}))
	}
	notes.await(t, `{"a":1} "text" null raw [1, 2] same other`)
}

func TestMessagesForAllInstancesAndForOne(t *testing.T) {
	t.Parallel()
	name, ofA, ofB := newType("cache"), &journal{}, &journal{}
	a := serve(t, broker.Config{InstanceID: "a"}, name, ofA.handle)
	b := serve(t, broker.Config{InstanceID: "b"}, name, ofB.handle)
	send := func(instance, text string) {
		must(t, a.SendMessage(&broker.Message{Type: "note", To: name, Instance: instance, Payload: []byte(text)}))
	}
	send("a", "for-a")
	send("b", "for-b")
	send(broker.AllInstances, "for-all")
	ofA.await(t, "for-a for-all")
	ofB.await(t, "for-b for-all")

	must(t, b.Stop(background))
	send("b", "while-down")
	send("a", "last")
	ofA.await(t, "for-a for-all last")
	serve(t, broker.Config{InstanceID: "b"}, name, ofB.handle)
	ofB.await(t, "for-b for-all while-down")
	reply, err := a.Call(background, &broker.Message{Type: "note", To: name, Instance: "b"})
	must(t, err)
	must(t, differs(reply.Instance, "b"))
}

func TestRebalancesKeepTheOrderAndRepeatNothing(t *testing.T) {
	t.Parallel()
	name := newType("workers")
	var byKey [16]journal
	var counts [2]atomic.Int32
	handler := func(instance int) broker.MessageHandler {
		return func(ctx context.Context, message *broker.Message) error {
			key, _ := strconv.Atoi(message.Key)
			counts[instance].Add(1)
			return byKey[key].handle(ctx, message)
		}
	}
	first, sender := serve(t, broker.Config{}, name, handler(0)), newBroker(t, broker.Config{})
	var sent []string
	sendRound := func() {
		sent = append(sent, strconv.Itoa(len(sent)))
		for key := range byKey {
			must(t, sender.SendMessage(note(name, strconv.Itoa(key), sent[len(sent)-1])))
		}
	}
	sendRound()
	serve(t, broker.Config{}, name, handler(1))
	eventually(t, func() error { sendRound(); return differs(counts[1].Load() > 0, true) })
	must(t, first.Stop(background))
	sendRound()
	for key := range byKey {
		byKey[key].await(t, strings.Join(sent, " "))
	}
}

func TestPartitionsThatReturnDuringTheirHandOverAreReadAgain(t *testing.T) {
	t.Parallel()
	name, gate := newType("returning"), make(chan struct{})
	var byKey [16]journal
	var begun atomic.Int32
	handler := func(ctx context.Context, message *broker.Message) error {
		begun.Add(1)
		<-gate
		key, _ := strconv.Atoi(message.Key)
		return byKey[key].handle(ctx, message)
	}
	first := serve(t, broker.Config{}, name, handler)
	sendRound := func(text string) {
		for key := range byKey {
			must(t, first.SendMessage(note(name, strconv.Itoa(key), text)))
		}
	}
	sendRound("before")
	eventually(t, func() error { return differs(begun.Load(), len(byKey)) })
	groups := pb.NewConsumerGroupsClient(connect(t))
	awaitHandOver := func(isRunning bool) {
		eventually(t, func() error {
			group, err := groups.DescribeGroup(background, &pb.DescribeGroupRequest{GroupId: "_flotilla.service." + string(name)})
			must(t, err)
			revoked := 0
			for _, member := range group.Members {
				revoked += len(member.GetAssignment().GetRevoked())
			}
			return differs(revoked > 0, isRunning)
		})
	}
	second := serve(t, broker.Config{}, name, handler)
	awaitHandOver(true)
	must(t, second.Stop(background))
	awaitHandOver(false)
	close(gate)
	sendRound("after")
	for key := range byKey {
		byKey[key].await(t, "before after")
	}
}

func TestAtMost1024MessagesAreInFlight(t *testing.T) {
	t.Parallel()
	const count = 1100
	name, release := newType("busy"), make(chan struct{})
	var started, isTooEarly atomic.Int32
	var isReleased atomic.Bool
	serve(t, broker.Config{}, name, func(context.Context, *broker.Message) error {
		if started.Add(1) > 1024 && !isReleased.Load() {
			isTooEarly.Add(1)
		}
		<-release
		return nil
	})
	request := &pb.SendServiceMessagesRequest{}
	for number := 0; number < count; number++ {
		id := strconv.Itoa(number)
		request.Messages = append(request.Messages, &pb.ServiceMessage{Id: id, Key: id, Type: "note", To: string(name)})
		if len(request.Messages) == count/2 {
			_, err := pb.NewServiceMessagesClient(connect(t)).SendServiceMessages(background, request)
			must(t, err)
			request.Messages = nil
		}
	}
	eventually(t, func() error { return differs(started.Load(), 1024) })
	isReleased.Store(true)
	close(release)
	eventually(t, func() error { return differs(started.Load(), count) })
	must(t, differs(isTooEarly.Load(), 0))
}

func TestStopWaitsForHandlersUntilItsLimit(t *testing.T) {
	t.Parallel()
	name, events := newType("slow"), &journal{}
	stuck := serve(t, broker.Config{DrainTimeout: 50 * time.Millisecond}, name, func(ctx context.Context, message *broker.Message) error {
		events.handle(ctx, message)
		<-ctx.Done()
		return ctx.Err()
	})
	must(t, stuck.SendMessage(note(name, "", "work")))
	events.await(t, "work")
	must(t, lacks(stuck.Stop(background), "handlers were still running"))

	b := newBroker(t, broker.Config{}, &service{name: name, stop: func() error { return events.add("stopped") }})
	release, stopped := make(chan struct{}), make(chan error)
	b.Handle(name, "note", func(ctx context.Context, message *broker.Message) error {
		events.handle(ctx, message)
		<-release
		return events.add("done")
	})
	must(t, b.Start(background))
	events.await(t, "work work")
	go func() { stopped <- b.Stop(background) }()
	eventually(t, func() error { return lacks(b.HealthCheck()[name], "stopping") })
	close(release)
	must(t, receive(t, stopped))
	must(t, differs(events, "work work done stopped"))
}

func TestFailingMessagesBecomeDeadLetters(t *testing.T) {
	t.Parallel()
	name, attempts := newType("failing"), &journal{}
	var once sync.Once
	b := serve(t, broker.Config{MaxAttempts: 2}, name, func(_ context.Context, message *broker.Message) (err error) {
		var text string
		if err := message.Decode(&text); err != nil {
			return err
		}
		attempts.add(text)
		switch text {
		case "fails":
			return errors.New("no database")
		case "panics":
			panic("broken")
		case "permanent":
			return fmt.Errorf("refused: %w", broker.Permanent(errors.New("no such user")))
		}
		once.Do(func() { err = errors.New("not yet") })
		return err
	})
	for _, payload := range []string{`"fails"`, `"panics"`, `"permanent"`, `{`} {
		must(t, b.SendMessage(note(name, "", payload)))
	}
	must(t, b.SendMessage(&broker.Message{Type: "other", From: "sender", To: name}))
	must(t, b.SendMessage(note(name, "", `"recovers"`)))
	attempts.await(t, "fails fails panics panics permanent recovers recovers")

	letters := deadLetters(t, name)
	must(t, differs(len(letters), 5))
	for index, expected := range []string{
		`"fails" 2 no database`, `"panics" 2 the handler panicked: broken`, `"permanent" 1 refused: no such user`,
		`{ 1 INVALID_PAYLOAD`, `null 1 UNKNOWN_MESSAGE_TYPE`,
	} {
		headers := map[string]string{}
		for _, header := range letters[index].Headers {
			headers[header.Key] = string(header.Value)
		}
		must(t, lacks(fmt.Errorf("%s %s %s", letters[index].Value, headers["dead-letter-attempts"], headers["dead-letter-reason"]), expected))
		must(t, differs([]string{headers["service-from"], headers["dead-letter-offset"]}, []any{"sender", index}))
	}
	messages := pb.NewServiceMessagesClient(connect(t))
	eventually(t, func() error {
		graph, err := messages.GetServiceGraph(background, &pb.GetServiceGraphRequest{})
		for _, traffic := range graph.GetTraffic() {
			if traffic.To == string(name) {
				return differs([]any{traffic.From, traffic.Count, traffic.Errors}, "[sender 6 5]")
			}
		}
		return fmt.Errorf("the graph has no traffic to %s: %v", name, err)
	})
}

func deadLetters(t *testing.T, name broker.ServiceType) (letters []*pb.FetchedRecord) {
	node := connect(t)
	inbox, err := pb.NewServiceMessagesClient(node).OpenInbox(background, &pb.OpenInboxRequest{Type: string(name), Instance: "test"})
	must(t, err)
	stream, err := pb.NewFetchClient(node).Fetch(background, &pb.FetchRequest{
		Topic: inbox.DeadLetterTopic, Start: &pb.OffsetSpec{Spec: &pb.OffsetSpec_Offset{}}, PlainRecords: true,
	})
	must(t, err)
	for response, err := stream.Recv(); err == nil; response, err = stream.Recv() {
		letters = append(letters, response.Records...)
	}
	return letters
}

func TestTraceContinuesThroughHandlers(t *testing.T) {
	t.Parallel()
	name, traces := newType("traced"), make(chan []string, 2)
	forwarder := newBroker(t, broker.Config{})
	b := serve(t, broker.Config{}, name, func(ctx context.Context, message *broker.Message) error {
		traces <- strings.Split(broker.Traceparent(ctx), "-")
		if message.Key == "first" {
			return forwarder.SendMessageContext(ctx, note(name, "second", ""))
		}
		return nil
	})
	const outer = "00-0af7651916cd43dd8448eb211c80319c-00ad6b7169203331-00"
	for _, parent := range []string{outer, "", strings.ToUpper(outer)} {
		must(t, b.SendMessageContext(broker.WithTraceparent(background, parent), note(name, "first", "")))
		first, second := receive(t, traces), receive(t, traces)
		if first[1] != second[1] || first[2] == second[2] || strings.Contains(outer, first[1]) != (parent == outer) {
			t.Errorf("after %q: %v, then %v", parent, first, second)
		}
	}
}
