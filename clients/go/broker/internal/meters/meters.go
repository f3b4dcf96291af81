// Package meters has the metrics of a process. Their names and labels are those of the Rust library.
package meters

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

var seconds = []float64{0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 0.25, 1, 2.5, 10, 30}

// Meters is safe for concurrent use. All label values must be UTF-8.
type Meters struct {
	Registry       *prometheus.Registry
	healthy        *prometheus.GaugeVec
	handlerSeconds *prometheus.HistogramVec
	callSeconds    *prometheus.HistogramVec
	sent           *prometheus.CounterVec
	deadLetters    *prometheus.CounterVec
}

// New returns meters with a registry of their own.
func New() *Meters {
	registry := prometheus.NewRegistry()
	add := promauto.With(registry)
	return &Meters{
		Registry: registry,
		healthy: add.NewGaugeVec(prometheus.GaugeOpts{
			Name: "flotilla_instance_healthy", Help: "1 if the service is healthy in this process",
		}, []string{"service"}),
		handlerSeconds: add.NewHistogramVec(prometheus.HistogramOpts{
			Name: "flotilla_instance_handler_seconds", Help: "Duration of the attempts to handle a message or a request", Buckets: seconds,
		}, []string{"service", "message_type", "result"}),
		callSeconds: add.NewHistogramVec(prometheus.HistogramOpts{
			Name: "flotilla_instance_call_seconds", Help: "Duration of the calls of other services, including retries", Buckets: seconds,
		}, []string{"service", "to", "kind", "result"}),
		sent: add.NewCounterVec(prometheus.CounterOpts{
			Name: "flotilla_instance_sent_messages_total", Help: "Messages that were sent",
		}, []string{"service", "to"}),
		deadLetters: add.NewCounterVec(prometheus.CounterOpts{
			Name: "flotilla_instance_dead_letters_total", Help: "Messages that could not be handled",
		}, []string{"service"}),
	}
}

// OnHealth sets the health of a service, which is healthy if problem is nil.
func (m *Meters) OnHealth(service string, problem error) {
	value := 0.0
	if problem == nil {
		value = 1
	}
	m.healthy.WithLabelValues(service).Set(value)
}

// OnHandled counts one attempt of a handler.
func (m *Meters) OnHandled(service, messageType string, err error, took time.Duration) {
	m.handlerSeconds.WithLabelValues(service, messageType, result(err)).Observe(took.Seconds())
}

// OnCalled counts a call with all of its attempts. The kind is "call" or "direct".
func (m *Meters) OnCalled(from, to, kind string, err error, took time.Duration) {
	m.callSeconds.WithLabelValues(from, to, kind, result(err)).Observe(took.Seconds())
}

// OnSent counts a message.
func (m *Meters) OnSent(from, to string) { m.sent.WithLabelValues(from, to).Inc() }

// OnDeadLetter counts a message that a service has given up.
func (m *Meters) OnDeadLetter(service string) { m.deadLetters.WithLabelValues(service).Inc() }

func result(err error) string {
	if err != nil {
		return "error"
	}
	return "ok"
}
