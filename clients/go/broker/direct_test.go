package broker_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"flotilla.example/clients/go/broker"
	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

var directPort = broker.ServerConfig{GRPCPort: "0", AcceptsDirectCalls: true}

func TestDirectCallsAreSharedAmongHealthyInstances(t *testing.T) {
	t.Parallel()
	name, toNode := newType("direct"), newLink(t, sharedNode(t)[0])
	a := startPatient(t, broker.Config{InstanceID: "a", Server: directPort}, name, false)
	b := startPatient(t, broker.Config{InstanceID: "b", Server: directPort}, name, false)
	caller := newBroker(t, broker.Config{Bootstrap: []string{toNode.address}})
	count := func(instance string) map[string]int {
		counts := map[string]int{}
		for number := 0; number < 10; number++ {
			reply, err := caller.CallDirect(background, &broker.Message{Type: "note", From: "sender", To: name, Instance: instance})
			must(t, err)
			counts[reply.Instance]++
		}
		return counts
	}
	must(t, differs(count(""), "map[a:5 b:5]"))
	must(t, differs(count("b"), "map[b:10]"))
	_, err := caller.CallDirect(background, &broker.Message{Type: "other", To: name})
	must(t, differs(codeOf(err), broker.CodeUnknownMessageType))
	_, err = caller.CallDirect(background, note("nobody", "", ""))
	must(t, differs(errors.Is(err, broker.ErrUnavailable), true))

	// The caller cannot learn from the registry what happens next.
	toNode.setCut(true)
	b.isSick.Store(true)
	awaitReport(t, b.Broker, name, false)
	must(t, differs(count(""), "map[a:10]"))
	must(t, b.Stop(background))
	must(t, differs(count(""), "map[a:10]"))

	toNode.setCut(false)
	startPatient(t, broker.Config{InstanceID: "c", Server: directPort}, name, false)
	callUntil(t, caller.CallDirect, name, "c")
	must(t, a.Stop(background))
	must(t, differs(count(""), "map[c:10]"))
	must(t, caller.Stop(background))
	_, err = caller.CallDirect(background, note(name, "", ""))
	must(t, differs(errors.Is(err, broker.ErrStopped), true))
}

func TestDirectCallsAppearInTheGraph(t *testing.T) {
	t.Parallel()
	name := newType("graph")
	p := startPatient(t, broker.Config{Server: directPort}, name, false)
	for _, messageType := range []string{"note", "other"} {
		p.CallDirect(background, &broker.Message{Type: messageType, From: name, To: name})
	}
	must(t, p.Stop(background))
	messages := pb.NewServiceMessagesClient(connect(t))
	eventually(t, func() error {
		graph, err := messages.GetServiceGraph(background, &pb.GetServiceGraphRequest{})
		for _, traffic := range graph.GetTraffic() {
			if traffic.To == string(name) {
				return differs([]any{traffic.Kind, traffic.Count, traffic.Errors}, "[TRAFFIC_KIND_DIRECT 2 1]")
			}
		}
		return fmt.Errorf("the graph has no traffic to %s: %v", name, err)
	})
}

// echoTrace stands for a gRPC service of the program.
type echoTrace struct{ pb.UnimplementedServicesServer }

func (echoTrace) ListServices(ctx context.Context, _ *pb.ListServicesRequest) (*pb.ListServicesResponse, error) {
	return &pb.ListServicesResponse{Etag: broker.Traceparent(ctx)}, nil
}

func TestChannelReachesTheGRPCServicesOfAnInstance(t *testing.T) {
	t.Parallel()
	server := broker.Config{Server: broker.ServerConfig{GRPCPort: "0"}}
	for mode, config := range map[string]broker.Config{"with a cluster": server, "without one": alone(server)} {
		config := config
		t.Run(mode, func(t *testing.T) {
			name := newType("mounted")
			b := newBroker(t, config, &versioned{service{name: name}, "1.4.2"})
			pb.RegisterServicesServer(b.GRPCServer(), echoTrace{})
			must(t, b.Start(background))
			channel, err := b.Channel("", name, broker.CallOptions{VersionRange: "^1.4"})
			must(t, err)
			response, err := pb.NewServicesClient(channel).ListServices(broker.WithTraceparent(background, exampleTrace), &pb.ListServicesRequest{})
			must(t, err)
			must(t, differs(response.Etag[:35], exampleTrace[:35]))

			ctx, cancel := context.WithCancel(background)
			defer cancel()
			stream, err := healthpb.NewHealthClient(channel).Watch(ctx, &healthpb.HealthCheckRequest{Service: string(name)})
			must(t, err)
			health, err := stream.Recv()
			must(t, err)
			must(t, differs(health.Status, healthpb.HealthCheckResponse_SERVING))

			channel.Close()
			newer, err := b.Channel("", name, broker.CallOptions{VersionRange: "^2"})
			must(t, err)
			for _, unusable := range []*broker.ServiceChannel{channel, newer} {
				_, err = pb.NewServicesClient(unusable).ListServices(background, &pb.ListServicesRequest{})
				must(t, differs(status.Code(err), codes.Unavailable))
			}
			_, err = b.Channel("", name, broker.CallOptions{VersionRange: "newest"})
			must(t, lacks(err, "CallOptions.VersionRange"))
		})
	}
}
