package meters

import (
	"sync"
	"time"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// edgesMax is the most that the cluster accepts in one report.
const edgesMax = 2000

// Traffic has the direct calls of one service that the cluster has not been told about. The zero value is ready for use.
type Traffic struct {
	mutex sync.Mutex
	byTo  map[string]*pb.ServiceTraffic
}

// Add counts a call.
func (t *Traffic) Add(from, to string, err error, took time.Duration) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if t.byTo == nil {
		t.byTo = map[string]*pb.ServiceTraffic{}
	}
	edge := t.byTo[to]
	if edge == nil {
		if len(t.byTo) >= edgesMax {
			return
		}
		edge = &pb.ServiceTraffic{From: from, To: to, Kind: pb.TrafficKind_TRAFFIC_KIND_DIRECT}
		t.byTo[to] = edge
	}
	edge.Count++
	edge.DurationUs += uint64(took.Microseconds())
	if err != nil {
		edge.Errors++
	}
}

// Take returns the counts since the last time.
func (t *Traffic) Take() (edges []*pb.ServiceTraffic) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	for _, edge := range t.byTo {
		edges = append(edges, edge)
	}
	t.byTo = nil
	return edges
}
