package broker_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"flotilla.example/clients/go/broker"
)

// get returns the status and the body as an error, for lacks.
func get(t *testing.T, b *broker.Broker, path string) error {
	t.Helper()
	response, err := http.Get("http://" + b.HTTPAddress() + path)
	must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(t, err)
	return fmt.Errorf("%d %s", response.StatusCode, strings.TrimSpace(string(body)))
}

func TestHTTPPortShowsServicesHealthAndMetrics(t *testing.T) {
	t.Parallel()
	p := startPatient(t, alone(broker.Config{InstanceID: "one", Server: broker.ServerConfig{HTTPPort: "0"}}), "auth", false)
	p.Metrics().MustRegister(prometheus.NewCounter(prometheus.CounterOpts{Name: "logins_total"}))
	_, err := p.Call(background, note("auth", "", ""))
	must(t, err)
	must(t, differs(get(t, p.Broker, "/broker/services"), `200 {"services":[{"type":"auth","status":"ok","instances":`+
		`[{"id":"one","version":"0.0.0","endpoints":["note"],"local":true,"healthy":true}]}]}`))
	must(t, differs(get(t, p.Broker, "/health"), `200 {"status":"ok","services":{"auth":{"status":"ok"}}}`))
	for _, line := range []string{
		"logins_total 0", `flotilla_instance_healthy{service="auth"} 1`,
		`flotilla_instance_handler_seconds_count{message_type="note",result="ok",service="auth"} 1`,
		`flotilla_instance_call_seconds_count{kind="call",result="ok",service="sender",to="auth"} 1`,
	} {
		must(t, lacks(get(t, p.Broker, "/metrics"), line))
	}

	p.isSick.Store(true)
	for _, path := range []string{"/health", "/broker/health"} {
		eventually(t, func() error {
			return differs(get(t, p.Broker, path), `503 {"status":"down","services":{"auth":{"status":"down","error":"no database"}}}`)
		})
	}
	eventually(t, func() error {
		return lacks(get(t, p.Broker, "/metrics"), `flotilla_instance_healthy{service="auth"} 0`)
	})
}

func TestHTTPPortListsOtherProcessesOrSaysWhyNot(t *testing.T) {
	t.Parallel()
	name, toNode := newType("listed"), newLink(t, sharedNode(t)[0])
	startPatient(t, broker.Config{InstanceID: "other"}, name, true)
	p := startPatient(t, broker.Config{Bootstrap: []string{toNode.address}, Server: broker.ServerConfig{HTTPPort: "0"}}, name, false)
	listed := get(t, p.Broker, "/broker/services")
	must(t, lacks(listed, fmt.Sprintf(`{"type":"%s","status":"degraded"`, name)))
	must(t, lacks(listed, `{"id":"other","version":"0.0.0","endpoints":[],"local":false,"healthy":false,"error":"no database"}]`))

	toNode.setCut(true)
	must(t, lacks(get(t, p.Broker, "/broker/services"), "cannot list the services of the cluster"))
	must(t, lacks(get(t, p.Broker, "/health"), `200 {"status":"ok"`))
	toNode.setCut(false)
	awaitReport(t, p.Broker, name, true)
}

func TestPortInUseFailsTheStartAndFreesTheOther(t *testing.T) {
	t.Parallel()
	first := newBroker(t, alone(broker.Config{Server: broker.ServerConfig{HTTPPort: "0"}}))
	must(t, first.Start(background))
	_, taken, _ := net.SplitHostPort(first.HTTPAddress())
	b := newBroker(t, alone(broker.Config{Server: broker.ServerConfig{GRPCPort: "0", HTTPPort: taken}}),
		&service{name: "auth", start: func() error { return errors.New("must not start") }})
	must(t, lacks(b.Start(background), "cannot use server.http_port"))
	must(t, differs(b.GRPCAddress(), ""))
}
