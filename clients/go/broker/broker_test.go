package broker_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoregistry"

	"flotilla.example/clients/go/broker"
	"flotilla.example/clients/go/broker/internal/devcluster"
)

func TestInvalidConfigIsRefused(t *testing.T) {
	node := []string{listen(t).Addr().String()}
	for field, config := range map[string]broker.Config{
		"Bootstrap is empty": {Token: "key"},
		"Bootstrap has":      {Bootstrap: []string{"http://" + node[0]}},
		"Token":              {Bootstrap: node, Token: "key\n"},
		"Lease":              {Bootstrap: node, Lease: time.Millisecond},
		"MaxAttempts":        {Bootstrap: node, MaxAttempts: -1},
		"Timeout":            {Bootstrap: node, Timeout: time.Hour},
		"DrainTimeout":       {Bootstrap: node, DrainTimeout: -1},
	} {
		_, err := broker.New(config)
		must(t, lacks(err, "Config."+field))
	}
}

func TestMistakesInTheSetupFailTheStart(t *testing.T) {
	config := broker.Config{Bootstrap: []string{listen(t).Addr().String()}}
	needs := func(name, dependency broker.ServiceType) broker.Service {
		return &service{name: name, dependencies: []broker.ServiceType{dependency}}
	}
	handler := (&journal{}).handle
	for expected, setUp := range map[string]func(*broker.Broker){
		"cycle: b -> c -> b": func(b *broker.Broker) {
			b.RegisterService(needs("b", "c"))
			b.RegisterService(needs("c", "b"))
		},
		"service a is already registered": func(b *broker.Broker) { b.RegisterService(&service{name: "a"}) },
		"service that is nil":             func(b *broker.Broker) { b.RegisterService(nil) },
		"service typo is not registered":  func(b *broker.Broker) { b.Handle("typo", "note", handler) },
		"for note is nil":                 func(b *broker.Broker) { b.Handle("a", "note", nil) },
		"already has a handler for note": func(b *broker.Broker) {
			b.Handle("a", "note", handler)
			b.Handle("a", "note", handler)
		},
	} {
		b := newBroker(t, config, needs("a", "b"))
		setUp(b)
		must(t, lacks(b.Start(background), expected))
	}
}

func TestProgramsCanHaveTheirOwnGeneratedCode(t *testing.T) {
	must(t, differs(protoregistry.GlobalFiles.NumFilesByPackage("flotilla.v1"), 0))
	_, err := protoregistry.GlobalTypes.FindMessageByName("flotilla.v1.ErrorDetail")
	must(t, differs(err, protoregistry.NotFound))
}

func TestServicesStartInTheOrderOfTheirDependencies(t *testing.T) {
	t.Parallel()
	events, b := &journal{}, newBroker(t, broker.Config{Address: "127.0.0.1:9000"})
	web, store := newType("web"), newType("store")
	b.RegisterService(&service{
		name: web, dependencies: []broker.ServiceType{store, "elsewhere"},
		start: func() error {
			_, err := b.Call(background, note(store, "", "called"))
			events.add("web+")
			return err
		},
		stop: func() error { return events.add("web-") },
	})
	b.RegisterService(&versioned{version: "v1.4.2", service: service{
		name: store,
		start: func() error {
			instances, err := b.Discover(background, web, "=0.0.0")
			must(t, err)
			return events.add(fmt.Sprint("store+ ", instances[0].Health))
		},
		stop: func() error { return events.add("store-") },
	}})
	b.Handle(store, "note", events.handle)
	must(t, b.Start(background))

	other := newBroker(t, broker.Config{})
	found, err := other.Discover(background, store, "^1.4")
	must(t, err)
	must(t, differs(found, []broker.Instance{{ID: b.InstanceID(), Version: "1.4.2", Address: "127.0.0.1:9000"}}))
	found, err = other.Discover(background, store, "^2")
	must(t, differs([]any{len(found), err}, "[0 <nil>]"))
	health, isListed := other.HealthCheck()[web]
	must(t, differs([]any{health, isListed}, "[<nil> true]"))
	must(t, lacks(b.Start(background), "already started"))
	must(t, lacks(b.RegisterService(&service{name: "late"}), "before Start"))

	must(t, b.Stop(background))
	must(t, differs(events, "store+ starting called web+ web- store-"))
	must(t, lacks(other.HealthCheck()[web], "no instance is running"))
	must(t, differs(errors.Is(b.SendMessage(note(store, "", "")), broker.ErrStopped), true))
}

func TestFailedStartStopsTheStartedServices(t *testing.T) {
	t.Parallel()
	events, first := &journal{}, newType("first")
	b := newBroker(t, broker.Config{},
		&service{name: first, stop: func() error { return events.add("first-") }},
		&service{name: newType("second"), start: func() error { return errors.New("no database") }, stop: func() error { return events.add("second-") }})
	must(t, lacks(b.Start(background), "no database"))
	must(t, differs(events, "first-"))
	must(t, lacks(newBroker(t, broker.Config{}).HealthCheck()[first], "no instance is running"))
}

func TestInvalidInputIsRefused(t *testing.T) {
	t.Parallel()
	for _, invalid := range []broker.Service{&service{name: "two words"}, &versioned{service{name: "old"}, "one"}} {
		must(t, differs(codeOf(newBroker(t, broker.Config{}, invalid).Start(background)), "INVALID_ARGUMENT"))
	}
	name := newType("strict")
	b := serve(t, broker.Config{}, name, (&journal{}).handle)
	for expected, message := range map[string]*broker.Message{
		"is nil":           nil,
		"cannot encode":    {Type: "note", To: name, Payload: make(chan int)},
		"UNKNOWN_SERVICE":  {Type: "note", To: "nobody"},
		"INVALID_ARGUMENT": {To: name},
		"invalid UTF-8":    {Type: "\xff", To: name},
		"BATCH_TOO_LARGE":  {Type: "note", To: name, Payload: make([]byte, 2<<20)},
	} {
		must(t, lacks(b.SendMessage(message), expected))
		_, err := b.Call(background, message)
		must(t, lacks(err, expected))
	}
	_, err := b.Call(background, &broker.Message{Type: "note", To: name, Instance: broker.AllInstances})
	must(t, differs(codeOf(err), "INVALID_ARGUMENT"))
	_, err = b.Discover(background, name, "newest")
	must(t, differs(codeOf(err), "INVALID_ARGUMENT"))
}

func TestBrokenHealthAffectsOnlyItsService(t *testing.T) {
	t.Parallel()
	var calls atomic.Int32
	release := make(chan struct{})
	hangs, panics, fine := newType("hangs"), newType("panics"), newType("fine")
	b := newBroker(t, broker.Config{Lease: 1500 * time.Millisecond},
		&service{name: hangs, health: func() error { calls.Add(1); <-release; return nil }},
		&service{name: panics, health: func() error { panic("broken \xff") }},
		&service{name: fine})
	must(t, b.Start(background))
	for _, observer := range []*broker.Broker{b, newBroker(t, broker.Config{})} {
		eventually(t, func() error { return lacks(observer.HealthCheck()[hangs], "has not returned within 2s") })
		must(t, lacks(observer.HealthCheck()[panics], "Health panicked: broken"))
		must(t, observer.HealthCheck()[fine])
	}
	must(t, differs(calls.Load(), 1))
	close(release)
	eventually(t, func() error { return b.HealthCheck()[hangs] })
}

func TestLiveInstanceKeepsItsID(t *testing.T) {
	t.Parallel()
	name, config := newType("single"), broker.Config{InstanceID: "one", Lease: time.Second}
	serve(t, broker.Config{InstanceID: "one"}, name, (&journal{}).handle)
	began := time.Now()
	err := newBroker(t, config, &service{name: name}).Start(background)
	must(t, lacks(err, "another process still has the instance id one after 3s"))
	must(t, differs(codeOf(err), "INSTANCE_EXISTS"))
	must(t, differs(time.Since(began) >= 3*time.Second, true))
}

func TestInstanceReturnsAfterItsLeaseHasEnded(t *testing.T) {
	t.Parallel()
	name, events, toNode := newType("returns"), &journal{}, newLink(t, sharedNode(t)[0])
	var isFirst atomic.Bool
	config := broker.Config{Bootstrap: []string{toNode.address}, Lease: time.Second}
	b := serve(t, config, name, func(ctx context.Context, message *broker.Message) error {
		events.handle(ctx, message)
		if isFirst.CompareAndSwap(false, true) {
			<-ctx.Done()
			events.add("canceled")
		}
		return ctx.Err()
	})
	other := newBroker(t, broker.Config{})
	must(t, other.SendMessage(note(name, "", "1")))
	must(t, other.SendMessage(note(name, "", "2")))
	events.await(t, "1")

	toNode.setCut(true)
	must(t, lacks(b.HealthCheck()[broker.Cluster], toNode.address))
	eventually(t, func() error { return lacks(other.HealthCheck()[name], "no instance is running") })
	events.await(t, "1 canceled")

	toNode.setCut(false)
	eventually(t, func() error { return other.HealthCheck()[name] })
	events.await(t, "1 canceled 1 2")
}

func TestTokenAndTLS(t *testing.T) {
	t.Parallel()
	key, err := devcluster.Command(devcluster.Binary(t), "key", "generate").Output()
	must(t, err)
	keyFile := filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(keyFile, key, 0o600))
	cluster := devcluster.ForTest(t, 31400, 1, "--tls", "--set", "auth.enabled=on", "--set", "auth.bootstrap_key_file="+keyFile)
	caFile := filepath.Join(cluster.Directory, "certs", "ca.pem")
	authority, err := os.ReadFile(caFile)
	must(t, err)
	config := broker.Config{Bootstrap: cluster.Bootstrap, TLS: &tls.Config{RootCAs: x509.NewCertPool()}}
	config.TLS.RootCAs.AppendCertsFromPEM(authority)
	must(t, differs(codeOf(newBroker(t, config).SendMessage(note("secure", "", ""))), "UNAUTHENTICATED"))

	config.Token = strings.TrimSpace(string(key))
	notes := &journal{}
	must(t, serve(t, config, "secure", notes.handle).SendMessage(note("secure", "", "secret")))
	notes.await(t, "secret")
}
