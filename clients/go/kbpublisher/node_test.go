package kbpublisher

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// node is a Flotilla node that accepts a key.
type node struct {
	binary  string
	dir     string
	port    int
	key     string
	process *exec.Cmd
	// ended is closed when the process has ended.
	ended chan struct{}
}

// newNode starts a node of FLOTILLA_BINARY, or skips the test.
func newNode(t *testing.T) *node {
	t.Helper()
	binary := os.Getenv("FLOTILLA_BINARY")
	if binary == "" {
		t.Skip("FLOTILLA_BINARY is not set, so nothing is tested against a real node")
	}
	n := &node{binary: binary, dir: t.TempDir(), port: freePorts(t)}
	n.key = strings.TrimSpace(n.run(t, "key", "generate"))
	writeFile(t, n.keyFile(), n.key)
	t.Cleanup(n.stop)
	n.start(t)
	return n
}

// freePorts returns the first of four neighbouring ports that nobody listens on.
func freePorts(t *testing.T) int {
	t.Helper()
	for first := 21000; first < 21100; first += 4 {
		isFree := true
		for port := first; port < first+4; port++ {
			listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
			if isFree = isFree && err == nil; err == nil {
				listener.Close()
			}
		}
		if isFree {
			return first
		}
	}
	t.Fatal("no four neighbouring ports from 21000 to 21099 are free")
	return 0
}

func (n *node) keyFile() string { return filepath.Join(n.dir, "key") }
func (n *node) url() string     { return fmt.Sprintf("http://127.0.0.1:%d", n.port+2) }

func (n *node) start(t *testing.T) {
	t.Helper()
	log, err := os.OpenFile(filepath.Join(n.dir, "log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	n.process = exec.Command(n.binary, "server", "--data-dir", filepath.Join(n.dir, "data"))
	for index, listener := range []string{"client", "peer", "http", "text"} {
		n.process.Args = append(n.process.Args, "--set", fmt.Sprintf("listen.%s=127.0.0.1:%d", listener, n.port+index))
	}
	n.process.Args = append(n.process.Args, "--set", "auth.enabled=on", "--set", "auth.bootstrap_key_file="+n.keyFile(),
		"--set", "outbound.allowed_networks=127.0.0.0/8")
	n.process.Dir, n.process.Env, n.process.Stdout, n.process.Stderr = n.dir, environment(), log, log
	if err := n.process.Start(); err != nil {
		t.Fatal(err)
	}
	n.ended = make(chan struct{})
	go func(process *exec.Cmd, ended chan struct{}) {
		process.Wait()
		close(ended)
	}(n.process, n.ended)
}

// environment leaves out variables such as FLOTILLA_BINARY: a node refuses those that are no settings.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "FLOTILLA_") })
}

// stop ends the node, if it runs.
func (n *node) stop() {
	if n.process != nil {
		n.process.Process.Kill()
		<-n.ended
		n.process = nil
	}
}

// run returns what a command of the binary prints.
func (n *node) run(t *testing.T, arguments ...string) string {
	t.Helper()
	return n.runWithExit(t, 0, arguments...)
}

func (n *node) runWithExit(t *testing.T, exit int, arguments ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	command := exec.CommandContext(ctx, n.binary, arguments...)
	command.Env = append(environment(), fmt.Sprintf("FLOTILLA_BOOTSTRAP=127.0.0.1:%d", n.port), "FLOTILLA_TOKEN_FILE="+n.keyFile())
	var errorText strings.Builder
	command.Stderr = &errorText
	output, err := command.Output()
	if command.ProcessState.ExitCode() != exit {
		log, _ := os.ReadFile(filepath.Join(n.dir, "log"))
		t.Fatalf("flotilla %s: %v: %s\nlog of the node: %s", strings.Join(arguments, " "), err, errorText.String(), log)
	}
	return string(output)
}

func (n *node) waitUntilReady(t *testing.T) {
	t.Helper()
	deadline := time.After(time.Minute)
	for isWaiting := true; isWaiting; {
		answer, err := http.Get(n.url() + "/health")
		if err == nil {
			answer.Body.Close()
			if answer.StatusCode == http.StatusOK {
				return
			}
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-n.ended:
			isWaiting = false
		case <-deadline:
			isWaiting = false
		}
	}
	log, _ := os.ReadFile(filepath.Join(n.dir, "log"))
	t.Fatalf("the node has ended, or is not ready after a minute: %s", log)
}

func TestPublishToRealNode(t *testing.T) {
	n := newNode(t)
	n.waitUntilReady(t)
	n.run(t, "topic", "create", "orders", "--profile", "kbroker")
	publisher, err := NewPublisher(URL(n.url()))
	if err != nil {
		t.Fatal(err)
	}
	ctx := CtxWithAuthToken(context.Background(), n.key)

	event := Event{ID: "order-17", Payload: map[string]int{"total": 5}, Key: "customer-4", Headers: map[string]string{"Tenant": "blue"}}
	for _, isDuplicate := range []bool{false, true} {
		result, err := publisher.Publish(ctx, "orders", event)
		if expected := (Result{MessageID: "order-17", Duplicate: isDuplicate}); err != nil || result != expected {
			t.Errorf("returned %+v, %v", result, err)
		}
	}
	record := n.run(t, "consume", "orders", "--format", `%o %k %v %h\n`)
	for _, part := range []string{`0 customer-4 {"total":5}`, "order-17", "application/json", "tenant", "blue"} {
		if !strings.Contains(record, part) || strings.Count(record, "\n") != 1 {
			t.Errorf("the topic has no %q: %s", part, record)
		}
	}

	for name, test := range map[string]struct {
		ctx     context.Context
		topic   string
		payload string
		status  int
		code    string
	}{
		"no token":            {context.Background(), "orders", "x", 401, "UNAUTHENTICATED"},
		"an unknown topic":    {ctx, "payments", "x", 404, "UNKNOWN_TOPIC"},
		"a topic with spaces": {ctx, "my orders/?", "x", 400, "INVALID_TOPIC_NAME"},
		"a large payload":     {ctx, "orders", strings.Repeat("x", 100<<10), 413, ""},
	} {
		_, err := publisher.Publish(test.ctx, test.topic, Event{Payload: test.payload})
		var failure *Error
		if !errors.As(err, &failure) || failure.Status != test.status || !strings.Contains(failure.Code, test.code) ||
			!failure.Definite || failure.Retryable || failure.Attempts != 1 {
			t.Errorf("%s: %v: %+v", name, err, failure)
		}
		t.Logf("%s: %v", name, err)
	}

	result, err := publisher.PublishScheduled(ctx, "orders", Event{ID: "order-18", Payload: "x"}, 10)
	if err != nil || result.MessageID != "order-18" {
		t.Errorf("scheduled %+v, %v", result, err)
	}
	n.run(t, "scheduled", "cancel", result.ScheduledID)
	_, err = publisher.PublishScheduled(ctx, "orders", Event{Payload: "x"}, 4)
	var failure *Error
	if !errors.As(err, &failure) || failure.Status != 400 {
		t.Errorf("scheduled too soon: %v", err)
	}
}

func TestPublishOutlivesRestartOfNode(t *testing.T) {
	n := newNode(t)
	n.waitUntilReady(t)
	n.run(t, "topic", "create", "orders")
	publisher, err := NewPublisher(URL(n.url()))
	if err != nil {
		t.Fatal(err)
	}
	ctx := CtxWithAuthToken(context.Background(), n.key)
	if _, err := publisher.Publish(ctx, "orders", Event{Payload: "before"}); err != nil {
		t.Fatal(err)
	}
	n.stop()
	// The first attempt finds no node. Only then the node starts again.
	publisher.sleep = func(ctx context.Context, pause time.Duration) error {
		if n.process == nil {
			n.start(t)
		}
		return sleep(ctx, pause)
	}
	result, err := publisher.Publish(ctx, "orders", Event{Payload: "after"})
	if err != nil || result.Offset != 1 || result.Duplicate {
		t.Errorf("returned %+v, %v", result, err)
	}
}
