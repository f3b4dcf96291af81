package broker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"flotilla.example/clients/go/broker"
	"flotilla.example/clients/go/broker/internal/devcluster"
)

const patience = 20 * time.Second

var background = context.Background()

// shared is the node of all tests that neither kill nor configure one.
var shared struct {
	once    sync.Once
	cluster *devcluster.Cluster
	err     error
}

func TestMain(m *testing.M) {
	code := m.Run()
	if shared.cluster != nil {
		shared.cluster.Stop()
	}
	os.Exit(code)
}

func sharedNode(t *testing.T) []string {
	t.Helper()
	binary := devcluster.Binary(t)
	shared.once.Do(func() { shared.cluster, shared.err = devcluster.Start(binary, 31000, 1) })
	must(t, shared.err)
	return shared.cluster.Bootstrap
}

func connect(t *testing.T) *grpc.ClientConn {
	connection, err := grpc.Dial(sharedNode(t)[0], grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { connection.Close() })
	return connection
}

var typeCount atomic.Int32

// newType keeps the tests on the shared node apart.
func newType(name string) broker.ServiceType {
	return broker.ServiceType(fmt.Sprintf("%s-%d", name, typeCount.Add(1)))
}

type service struct {
	name         broker.ServiceType
	dependencies []broker.ServiceType
	start, stop  func() error
	health       func() error
}

func (s *service) Start(context.Context) error        { return callIfSet(s.start) }
func (s *service) Stop(context.Context) error         { return callIfSet(s.stop) }
func (s *service) Health() error                      { return callIfSet(s.health) }
func (s *service) Type() broker.ServiceType           { return s.name }
func (s *service) Dependencies() []broker.ServiceType { return s.dependencies }

func callIfSet(function func() error) error {
	if function == nil {
		return nil
	}
	return function()
}

type versioned struct {
	service
	version string
}

func (v *versioned) Version() string { return v.version }

// journal is a list of texts for concurrent use. As a logger, it outlives its test safely.
type journal struct {
	mutex   sync.Mutex
	entries []string
}

func (j *journal) add(entry string) error {
	j.mutex.Lock()
	defer j.mutex.Unlock()
	j.entries = append(j.entries, entry)
	return nil
}

func (j *journal) list() []string {
	j.mutex.Lock()
	defer j.mutex.Unlock()
	return append([]string{}, j.entries...)
}

func (j *journal) String() string                         { return strings.Join(j.list(), " ") }
func (j *journal) Warn(message string, arguments ...any)  { j.add(fmt.Sprintln(message, arguments)) }
func (j *journal) Error(message string, arguments ...any) { j.Warn(message, arguments...) }

func (j *journal) handle(_ context.Context, message *broker.Message) error {
	return j.add(string(message.Payload.([]byte)))
}

func (j *journal) await(t *testing.T, expected string) {
	t.Helper()
	eventually(t, func() error { return differs(j.String(), expected) })
}

// newBroker uses the shared node unless the configuration names others.
func newBroker(t *testing.T, config broker.Config, services ...broker.Service) *broker.Broker {
	t.Helper()
	if config.Bootstrap == nil {
		config.Bootstrap = sharedNode(t)
	}
	log := &journal{}
	config.Logger = log
	b, err := broker.New(config)
	must(t, err)
	for _, one := range services {
		b.RegisterService(one)
	}
	t.Cleanup(func() {
		if err := b.Stop(background); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Logf("log of %s:\n%s", b.InstanceID(), log)
		}
	})
	return b
}

// serve starts an instance with a handler for the message type "note".
func serve(t *testing.T, config broker.Config, name broker.ServiceType, handler broker.MessageHandler) *broker.Broker {
	t.Helper()
	b := newBroker(t, config, &service{name: name})
	must(t, b.Handle(name, "note", handler))
	must(t, b.Start(background))
	return b
}

func note(to broker.ServiceType, key, text string) *broker.Message {
	return &broker.Message{Type: "note", From: "sender", To: to, Key: key, Payload: []byte(text)}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func differs(actual, expected any) error {
	if fmt.Sprint(actual) != fmt.Sprint(expected) {
		return fmt.Errorf("got %v, expected %v", actual, expected)
	}
	return nil
}

func lacks(err error, part string) error {
	if err == nil || !strings.Contains(err.Error(), part) {
		return fmt.Errorf("got the error %v, expected one with %q", err, part)
	}
	return nil
}

func codeOf(err error) string {
	var ofCluster *broker.ClusterError
	var ofService *broker.ServiceError
	switch {
	case errors.As(err, &ofCluster):
		return ofCluster.Code
	case errors.As(err, &ofService):
		return ofService.Code
	}
	return fmt.Sprint(err)
}

func eventually(t *testing.T, check func() error) {
	t.Helper()
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for end := time.Now().Add(patience); ; <-ticker.C {
		if err := check(); err == nil || time.Now().After(end) {
			must(t, err)
			return
		}
	}
}

func receive[T any](t *testing.T, channel <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-channel:
	case <-time.After(patience):
		t.Fatalf("nothing has arrived within %v", patience)
	}
	return value
}

// link forwards connections to a node, and can be cut.
type link struct {
	address string
	mutex   sync.Mutex
	isCut   bool
	open    []net.Conn
}

func newLink(t *testing.T, node string) *link {
	listener := listen(t)
	l := &link{address: listener.Addr().String()}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			l.forward(client, node)
		}
	}()
	t.Cleanup(func() { l.setCut(true) })
	return l
}

func (l *link) forward(client net.Conn, node string) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.isCut {
		client.Close()
		return
	}
	server, err := net.Dial("tcp", node)
	if err != nil {
		client.Close()
		return
	}
	l.open = append(l.open, client, server)
	go io.Copy(client, server)
	go io.Copy(server, client)
}

func (l *link) setCut(isCut bool) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.isCut = isCut
	for _, connection := range l.open {
		connection.Close()
	}
	l.open = nil
}

// listen returns a port that accepts connections, and does not answer by itself.
func listen(t *testing.T) net.Listener {
	t.Helper()
	for port := 31800; port < 31900; port++ {
		if listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			t.Cleanup(func() { listener.Close() })
			return listener
		}
	}
	t.Fatal("no port from 31800 to 31899 is free")
	return nil
}
