package broker_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"flotilla.example/clients/go/broker"
)

func TestCallReturnsTheReplyOrTheErrorOfTheService(t *testing.T) {
	t.Parallel()
	name, attempts := newType("users"), &journal{}
	b := newBroker(t, broker.Config{}, &service{name: name})
	b.HandleCall(name, "user.get", func(ctx context.Context, request *broker.Message) (any, error) {
		var id int
		if err := request.Decode(&id); err != nil {
			return nil, err
		}
		attempts.add(fmt.Sprint(id))
		switch id {
		case 1:
			return map[string]string{"name": "Ada"}, nil
		case 2:
			return nil, fmt.Errorf("wrapped: %w", &broker.ServiceError{Code: "USER_NOT_FOUND", Message: "no user 2"})
		case 3:
			return nil, errors.New("no database \xff")
		case 4:
			return make(chan int), nil
		case 5:
			return make([]byte, 2<<20), nil
		case 6:
			return b.Call(ctx, &broker.Message{Type: "missing", To: name})
		}
		panic("broken")
	})
	must(t, b.Start(background))

	reply, err := b.Call(background, &broker.Message{Type: "user.get", To: name, Payload: 1})
	must(t, err)
	var user struct{ Name string }
	must(t, reply.Decode(&user))
	must(t, differs([]string{user.Name, reply.Instance}, []string{"Ada", b.InstanceID()}))
	for _, test := range []struct {
		payload  any
		expected string
	}{
		{2, "USER_NOT_FOUND: no user 2"}, {3, "INTERNAL: no database"}, {4, "INTERNAL: cannot encode the reply"},
		{5, "INTERNAL: the reply has 2097152 bytes"}, {6, "INTERNAL: UNKNOWN_MESSAGE_TYPE"},
		{7, "INTERNAL: the handler panicked: broken"}, {"one", "INVALID_PAYLOAD"},
	} {
		_, err := b.Call(background, &broker.Message{Type: "user.get", To: name, Payload: test.payload})
		must(t, lacks(err, test.expected))
	}
	_, err = b.Call(background, &broker.Message{Type: "user.delete", To: name})
	must(t, differs(codeOf(err), broker.CodeUnknownMessageType))
	must(t, differs(attempts, "1 2 3 4 5 6 7"))
	must(t, differs(len(deadLetters(t, name)), 0))
}

func TestDeadlineTravelsWithTheRequest(t *testing.T) {
	t.Parallel()
	name, handled, deadlines := newType("late"), &journal{}, make(chan time.Time, 1)
	handler := func(ctx context.Context, message *broker.Message) error {
		handled.handle(ctx, message)
		if string(message.Payload.([]byte)) == "waits" {
			deadline, _ := ctx.Deadline()
			deadlines <- deadline
			<-ctx.Done()
		}
		return ctx.Err()
	}
	b, caller := serve(t, broker.Config{InstanceID: "one"}, name, handler), newBroker(t, broker.Config{})
	call := func(text string, limit time.Duration) error {
		ctx, cancel := context.WithTimeout(background, limit)
		defer cancel()
		// Requests for one instance share a partition, so the last one is read after the others.
		_, err := caller.Call(ctx, &broker.Message{Type: "note", To: name, Instance: "one", Payload: []byte(text)})
		return err
	}
	must(t, call("first", patience))
	expected := time.Now().Add(time.Second)
	if err := call("waits", time.Second); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("returned %v", err)
	}
	if difference := receive(t, deadlines).Sub(expected).Abs(); difference > 500*time.Millisecond {
		t.Errorf("the deadline of the handler differs by %v", difference)
	}

	must(t, b.Stop(background))
	if err := call("expired", time.Second); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("returned %v", err)
	}
	b = serve(t, broker.Config{InstanceID: "one"}, name, handler)
	must(t, call("last", patience))
	must(t, b.Stop(background))
	must(t, differs(handled, "first waits last"))
}

func TestCallIsRepeatedOnAnotherNodeAndHandledOnce(t *testing.T) {
	t.Parallel()
	name, handled, release := newType("once"), &journal{}, make(chan struct{})
	serve(t, broker.Config{}, name, func(ctx context.Context, message *broker.Message) error {
		handled.handle(ctx, message)
		<-release
		return nil
	})
	first, second := newLink(t, sharedNode(t)[0]), newLink(t, sharedNode(t)[0])
	second.setCut(true)
	caller, result := newBroker(t, broker.Config{Bootstrap: []string{first.address, second.address}}), make(chan error)
	go func() {
		_, err := caller.Call(background, note(name, "", "work"))
		result <- err
	}()
	handled.await(t, "work")
	first.setCut(true)
	close(release)
	second.setCut(false)
	must(t, receive(t, result))
	must(t, differs(handled, "work"))
}

func TestSilentNodeEndsAnOperationAtItsLimit(t *testing.T) {
	t.Parallel()
	silent := listen(t).Addr().String()
	b := newBroker(t, broker.Config{Bootstrap: []string{silent}, Timeout: 100 * time.Millisecond})
	err := b.SendMessage(note("profile", "", ""))
	must(t, lacks(err, silent))
	must(t, differs(errors.Is(err, context.DeadlineExceeded), true))
}
