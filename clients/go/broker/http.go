package broker

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sort"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Metrics returns the registry that all services of the process share. It has the metrics flotilla_instance_*.
func (b *Broker) Metrics() *prometheus.Registry { return b.meters.Registry }

// HTTPHandler returns the handler that ServerConfig.HTTPPort serves, for a program with an HTTP server of its own:
//
//	GET /broker/services   the services of this process and of the cluster, with their instances
//	GET /broker/health     their health; 503 if one is down
//	GET /health            the health of the services in this process; 503 if one is unhealthy
//	GET /metrics           the registry of [Broker.Metrics]
func (b *Broker) HTTPHandler() http.Handler {
	mux := http.NewServeMux()
	for path, handler := range map[string]http.HandlerFunc{
		"/broker/services": b.serveServices,
		"/broker/health":   func(w http.ResponseWriter, _ *http.Request) { writeHealth(w, b.HealthCheck()) },
		"/health":          func(w http.ResponseWriter, _ *http.Request) { writeHealth(w, b.ownHealth()) },
		"/metrics":         promhttp.HandlerFor(b.meters.Registry, promhttp.HandlerOpts{}).ServeHTTP,
	} {
		mux.Handle(path, readOnly(handler))
	}
	return mux
}

type servicesBody struct {
	Services []serviceBody `json:"services"`
	// Error says why the services of other processes are missing.
	Error string `json:"error,omitempty"`
}

type serviceBody struct {
	Type      ServiceType    `json:"type"`
	Status    string         `json:"status"`
	Instances []instanceBody `json:"instances"`
}

type instanceBody struct {
	ID        string   `json:"id"`
	Version   string   `json:"version"`
	Endpoints []string `json:"endpoints"`
	Local     bool     `json:"local"`
	Healthy   bool     `json:"healthy"`
	Error     string   `json:"error,omitempty"`
}

type healthBody struct {
	Status   string                            `json:"status"`
	Services map[ServiceType]serviceHealthBody `json:"services"`
}

type serviceHealthBody struct {
	Status string `json:"status"`
	Error  string `json:"error,omitempty"`
}

func (b *Broker) serveServices(w http.ResponseWriter, request *http.Request) {
	byType, err := b.describeServices(request.Context())
	body, code := servicesBody{Services: []serviceBody{}}, http.StatusOK
	if err != nil {
		body.Error, code = fmt.Sprintf("cannot list the services of the cluster: %v", err), http.StatusServiceUnavailable
	}
	for service, instances := range byType {
		healthy := 0
		for _, one := range instances {
			if one.Healthy {
				healthy++
			}
		}
		body.Services = append(body.Services, serviceBody{service, statusOf(healthy, len(instances)), append([]instanceBody{}, instances...)})
	}
	sort.Slice(body.Services, func(a, b int) bool { return body.Services[a].Type < body.Services[b].Type })
	writeJSON(w, code, body)
}

// describeServices returns the instances of this process even if the cluster does not respond.
func (b *Broker) describeServices(ctx context.Context) (map[ServiceType][]instanceBody, error) {
	byType := map[ServiceType][]instanceBody{}
	own := b.ownHealth()
	for serviceType, problem := range own {
		service, _ := b.GetService(serviceType)
		version := strings.TrimPrefix(versionOf(service), "v")
		body := bodyOf(Instance{ID: b.instanceID, Version: version, Endpoints: b.messageTypes(serviceType), Health: problem})
		body.Local = true
		byType[serviceType] = []instanceBody{body}
	}
	services, err := b.listServices(ctx)
	for _, service := range services {
		serviceType := ServiceType(service.Type)
		bodies := byType[serviceType]
		for _, one := range instancesOf(service) {
			if _, isOwn := own[serviceType]; !isOwn || one.ID != b.instanceID {
				bodies = append(bodies, bodyOf(one))
			}
		}
		byType[serviceType] = bodies
	}
	return byType, err
}

func (b *Broker) messageTypes(service ServiceType) (types []string) {
	b.mutex.RLock()
	defer b.mutex.RUnlock()
	for key := range b.handlers {
		if key.service == service {
			types = append(types, key.messageType)
		}
	}
	sort.Strings(types)
	return types
}

func bodyOf(one Instance) instanceBody {
	body := instanceBody{ID: one.ID, Version: one.Version, Endpoints: append([]string{}, one.Endpoints...), Healthy: one.Health == nil}
	if one.Health != nil {
		body.Error = one.Health.Error()
	}
	return body
}

func statusOf(healthy, all int) string {
	switch healthy {
	case 0:
		return "down"
	case all:
		return "ok"
	}
	return "degraded"
}

func writeHealth(w http.ResponseWriter, health map[ServiceType]error) {
	body, code := healthBody{"ok", map[ServiceType]serviceHealthBody{}}, http.StatusOK
	for service, problem := range health {
		body.Services[service] = serviceHealthBody{Status: "ok"}
		if problem != nil {
			body.Services[service] = serviceHealthBody{"down", problem.Error()}
			body.Status, code = "down", http.StatusServiceUnavailable
		}
	}
	writeJSON(w, code, body)
}

func writeJSON(w http.ResponseWriter, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	// This fails only if the client has gone.
	_ = json.NewEncoder(w).Encode(body)
}

func readOnly(handler http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, request *http.Request) {
		if request.Method != http.MethodGet && request.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "this path accepts only GET", http.StatusMethodNotAllowed)
			return
		}
		handler(w, request)
	}
}
