package broker_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"flotilla.example/clients/go/broker"
)

const exampleTrace = "00-0af7651916cd43dd8448eb211c80319c-00ad6b7169203331-01"

// patient is an instance whose Health and handler for "note" fail while it is sick.
type patient struct {
	*broker.Broker
	isSick   atomic.Bool
	attempts atomic.Int32
	handled  journal
}

func startPatient(t *testing.T, config broker.Config, name broker.ServiceType, isSick bool) *patient {
	t.Helper()
	p := &patient{}
	p.isSick.Store(isSick)
	health := func() error {
		if p.isSick.Load() {
			return errors.New("no database")
		}
		return nil
	}
	if config.HealthInterval == 0 {
		config.HealthInterval = 20 * time.Millisecond
	}
	p.Broker = newBroker(t, config, &service{name: name, health: health})
	p.Handle(name, "note", func(ctx context.Context, message *broker.Message) error {
		p.attempts.Add(1)
		if err := health(); err != nil {
			return err
		}
		return p.handled.handle(ctx, message)
	})
	must(t, p.Start(background))
	return p
}

// awaitReport waits until the registry has the health of an instance.
func awaitReport(t *testing.T, b *broker.Broker, name broker.ServiceType, isHealthy bool) {
	t.Helper()
	eventually(t, func() error {
		instances, err := b.Discover(background, name, "")
		for _, one := range instances {
			if one.ID == b.InstanceID() {
				return differs(one.Health == nil, isHealthy)
			}
		}
		return lacks(err, "the instance")
	})
}

// callUntil calls the service until an instance responds, and fails at the first error.
func callUntil(t *testing.T, call func(context.Context, *broker.Message) (*broker.Reply, error), name broker.ServiceType, instance string) {
	t.Helper()
	eventually(t, func() error {
		reply, err := call(background, note(name, "", "call"))
		must(t, err)
		return differs(reply.Instance, instance)
	})
}

func TestUnhealthyInstanceGetsNothingUntilItRecovers(t *testing.T) {
	t.Parallel()
	name, caller := newType("failover"), newBroker(t, broker.Config{})
	// With this lease, the registry learns of a change in time only if it is reported at once.
	config := broker.Config{Lease: 10 * time.Minute, MaxAttempts: 1}
	well, sick := startPatient(t, config, name, false), startPatient(t, config, name, true)
	for round := 0; round < 2; round++ {
		awaitReport(t, sick.Broker, name, false)
		before, mark := sick.attempts.Load(), "round"+strconv.Itoa(round)
		for key := 0; key < 20; key++ {
			must(t, caller.SendMessage(note(name, strconv.Itoa(key), mark)))
			reply, err := caller.Call(background, note(name, "", "call"))
			must(t, err)
			must(t, differs(reply.Instance, well.InstanceID()))
		}
		must(t, caller.SendMessage(&broker.Message{Type: "note", To: name, Instance: broker.AllInstances, Payload: []byte("all-" + mark)}))
		eventually(t, func() error { return differs(strings.Count(well.handled.String(), mark), 21) })
		must(t, differs(sick.attempts.Load(), before))

		sick.isSick.Store(false)
		eventually(t, func() error { return differs(strings.Count(sick.handled.String(), "all-"), round+1) })
		callUntil(t, caller.Call, name, sick.InstanceID())
		sick.isSick.Store(true)
	}
	must(t, differs(len(deadLetters(t, name)), 0))
}

func TestMessagesOfAFailingInstanceMoveInOrderWithoutDeadLetters(t *testing.T) {
	t.Parallel()
	// Only the failed handlers can cause a check.
	name, config := newType("moves"), broker.Config{MaxAttempts: 1, HealthInterval: time.Hour}
	first := startPatient(t, config, name, false)
	first.isSick.Store(true)
	for _, text := range []string{"1", "2", "3"} {
		must(t, first.SendMessage(note(name, "", text)))
	}
	awaitReport(t, first.Broker, name, false)
	startPatient(t, config, name, false).handled.await(t, "1 2 3")
	must(t, differs([]any{first.attempts.Load(), len(deadLetters(t, name))}, "[1 0]"))
}

func TestRequestThatHangsOnAnUnhealthyInstanceGoesToAnother(t *testing.T) {
	t.Parallel()
	name, events := newType("hanging"), &journal{}
	config := broker.Config{DrainTimeout: time.Hour, FailoverTimeout: 10 * time.Millisecond, HealthInterval: 20 * time.Millisecond}
	b := newBroker(t, config, &service{name: name, health: func() error { return differs(len(events.list()), 0) }})
	b.Handle(name, "note", func(ctx context.Context, message *broker.Message) error {
		events.handle(ctx, message)
		<-ctx.Done()
		events.add("canceled")
		return ctx.Err()
	})
	must(t, b.Start(background))
	result := make(chan error, 1)
	go func() {
		_, err := b.Call(background, note(name, "", "work"))
		result <- err
	}()
	events.await(t, "work canceled")
	startPatient(t, broker.Config{}, name, false).handled.await(t, "work")
	must(t, receive(t, result))
}

func TestRequestThatFailsOnAnInstanceKnownToBeUnhealthyGoesToAnother(t *testing.T) {
	t.Parallel()
	name, events, release := newType("doomed"), &journal{}, make(chan struct{})
	config := broker.Config{FailoverTimeout: time.Hour, HealthInterval: 20 * time.Millisecond}
	b := newBroker(t, config, &service{name: name, health: func() error { return differs(len(events.list()), 0) }})
	b.Handle(name, "note", func(ctx context.Context, message *broker.Message) error {
		events.handle(ctx, message)
		<-release
		return errors.New("no database")
	})
	must(t, b.Start(background))
	result := make(chan error, 1)
	go func() {
		_, err := b.Call(background, note(name, "", "work"))
		result <- err
	}()
	awaitReport(t, b, name, false)
	close(release)
	startPatient(t, broker.Config{}, name, false).handled.await(t, "work")
	must(t, receive(t, result))
}

func TestCallFailsAtOnceWithoutAHealthyInstance(t *testing.T) {
	t.Parallel()
	name := newType("down")
	sick := startPatient(t, broker.Config{}, name, true)
	if _, err := sick.Call(background, note(name, "", "call")); !errors.Is(err, broker.ErrUnavailable) {
		t.Errorf("returned %v", err)
	}
}
