package broker

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
	"flotilla.example/clients/go/broker/internal/versions"
)

// A process without a cluster has the limits of the nodes, so that a program can move to a cluster unchanged.
const (
	nameBytesMax        = 200
	messageBytesMax     = 1 << 20
	messageNameBytesMax = 256
)

const settleInterval = 2 * time.Millisecond

var nameSyntax = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// localRouter takes the place of the cluster for the services of one process.
type localRouter struct {
	broker *Broker

	// mutex also guards the inboxes, so that settle sees all of them at one moment.
	mutex    sync.Mutex
	inboxes  map[ServiceType]*localInbox
	isClosed bool
}

func (r *localRouter) add(service ServiceType) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.inboxes[service] = newLocalInbox(service, &r.mutex)
}

// checkInstance refuses what the registry would refuse.
func (r *localRouter) checkInstance(service Service) error {
	if err := checkNames(string(service.Type())); err != nil {
		return err
	}
	if id := r.broker.instanceID; checkNames(strings.ReplaceAll(id, ":", "-")) != nil {
		return localError(pb.ErrorCode_ERROR_CODE_INVALID_ARGUMENT, "the instance id %q is invalid: use 1 to %d characters of A-Z a-z 0-9 . _ - :", id, nameBytesMax)
	}
	if _, err := versions.Parse(versionOf(service)); err != nil {
		return localError(pb.ErrorCode_ERROR_CODE_INVALID_ARGUMENT, "%v", err)
	}
	return nil
}

func (r *localRouter) send(ctx context.Context, message *pb.ServiceMessage, hasOwnID bool) error {
	in, err := r.route(message)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, r.broker.config.Timeout)
	defer cancel()
	return in.enqueue(ctx, message, hasOwnID)
}

func (r *localRouter) call(ctx context.Context, request *pb.ServiceMessage, limit time.Duration) (*pb.ServiceReply, error) {
	if request.Instance == AllInstances {
		return nil, errRequestToAll()
	}
	in, err := r.route(request)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return in.call(ctx, request)
}

// route also copies the payload, which the sender may use again.
func (r *localRouter) route(message *pb.ServiceMessage) (*localInbox, error) {
	if err := checkMessage(message); err != nil {
		return nil, err
	}
	in, err := r.inbox(ServiceType(message.To))
	if err != nil {
		return nil, err
	}
	if id := message.Instance; id != "" && id != AllInstances && id != r.broker.instanceID {
		return nil, fmt.Errorf("%w: without a cluster, its only instance is %s, not %s", ErrUnavailable, r.broker.instanceID, id)
	}
	message.Payload = append([]byte{}, message.Payload...)
	return in, nil
}

func (r *localRouter) inbox(service ServiceType) (*localInbox, error) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	in := r.inboxes[service]
	switch {
	case r.isClosed:
		return nil, ErrStopped
	case in == nil:
		return nil, localError(pb.ErrorCode_ERROR_CODE_UNKNOWN_SERVICE,
			"this process has no service %s, and no cluster: call RegisterService, or set Config.Bootstrap", service)
	}
	return in, nil
}

func (r *localRouter) discover(service ServiceType, versionRange string) ([]Instance, error) {
	wanted, err := versions.ParseRange(versionRange)
	if err != nil {
		return nil, localError(pb.ErrorCode_ERROR_CODE_INVALID_ARGUMENT, "%v", err)
	}
	if _, err := r.inbox(service); err != nil {
		return nil, err
	}
	b := r.broker
	i := b.running(service)
	if i == nil {
		return nil, nil
	}
	text := versionOf(i.service)
	if version, err := versions.Parse(text); err != nil || !wanted.Contains(version) {
		return nil, err
	}
	return []Instance{{
		ID: b.instanceID, Version: strings.TrimPrefix(text, "v"), Address: b.ports.advertisedAddress(),
		Metadata: copyOf(b.config.Metadata), Health: i.health.state().problem,
	}}, nil
}

// settle waits until no healthy service has a message. Handlers could otherwise send to a service that has stopped before theirs.
func (r *localRouter) settle(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.broker.config.DrainTimeout)
	defer cancel()
	for r.isBusy() && sleep(ctx, settleInterval) {
	}
}

func (r *localRouter) isBusy() bool {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	for _, in := range r.inboxes {
		if in.isBusy() {
			return true
		}
	}
	return false
}

// close ends the inboxes of the services that have never started. It fails if they had messages.
func (r *localRouter) close(ctx context.Context) (err error) {
	r.mutex.Lock()
	inboxes := r.inboxes
	r.inboxes, r.isClosed = map[ServiceType]*localInbox{}, true
	r.mutex.Unlock()
	for service, in := range inboxes {
		if in.stopping.Err() != nil {
			continue
		}
		if stopErr := in.stop(ctx); stopErr != nil {
			err = fmt.Errorf("service %s has not started: %w", service, stopErr)
		}
	}
	return err
}

func checkMessage(message *pb.ServiceMessage) error {
	if err := checkParties(ServiceType(message.From), ServiceType(message.To)); err != nil {
		return err
	}
	for _, text := range []string{message.Type, message.Id, message.Key} {
		if message.Type == "" || len(text) > messageNameBytesMax || !utf8.ValidString(text) {
			return localError(pb.ErrorCode_ERROR_CODE_INVALID_ARGUMENT,
				"a message needs a type, and its type, id and key can each have %d bytes of UTF-8", messageNameBytesMax)
		}
	}
	if size := proto.Size(message); size > messageBytesMax {
		return localError(pb.ErrorCode_ERROR_CODE_BATCH_TOO_LARGE, "the message has %d bytes, but can have at most %d", size, messageBytesMax)
	}
	return nil
}

func checkParties(from, to ServiceType) error {
	if from == "" {
		return checkNames(string(to))
	}
	return checkNames(string(from), string(to))
}

func checkNames(names ...string) error {
	for _, name := range names {
		if len(name) > nameBytesMax || !nameSyntax.MatchString(name) || name == "." || name == ".." {
			return localError(pb.ErrorCode_ERROR_CODE_INVALID_ARGUMENT, "the name %q is invalid: use 1 to %d characters of A-Z a-z 0-9 . _ -", name, nameBytesMax)
		}
	}
	return nil
}

func errRequestToAll() error {
	return localError(pb.ErrorCode_ERROR_CODE_INVALID_ARGUMENT, "a request cannot go to all instances")
}

// localError has the code that a node would send.
func localError(code pb.ErrorCode, format string, values ...any) *ClusterError {
	return &ClusterError{Code: codeName(code), Message: fmt.Sprintf(format, values...), Definite: true}
}
