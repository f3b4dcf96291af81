package broker

import (
	"context"
	"time"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// failover keeps an instance in the consumer group of its service only while it is healthy. Otherwise the other instances get
// its partitions, and the messages that are addressed to this instance wait.
type failover struct {
	inbox *inbox
	// receiver is nil while the instance is unhealthy. It belongs to the task switching until that has stopped.
	receiver           *receiver
	switching, reports task
}

func startFailover(ctx context.Context, i *instance) (*failover, error) {
	in, err := openInbox(ctx, i)
	if err != nil {
		return nil, err
	}
	f := &failover{inbox: in}
	if healthy := i.health.state().healthy; healthy.Err() == nil {
		if f.receiver, err = startReceiver(ctx, healthy, in); err != nil {
			return nil, err
		}
	}
	f.switching = startTask(f.run)
	f.reports = startTask(func(ctx context.Context) {
		for sleep(ctx, reportInterval) {
			f.reportDirectCalls()
		}
	})
	return f, nil
}

func (f *failover) stop(ctx context.Context) (err error) {
	f.switching.stop()
	if f.receiver != nil {
		err = f.receiver.stop(ctx)
	}
	f.reports.stop()
	f.reportDirectCalls()
	return err
}

func (f *failover) run(ctx context.Context) {
	for f.receiver != nil || f.resume(ctx) {
		select {
		case <-ctx.Done():
			return
		case <-f.receiver.member.healthy.Done():
			f.suspend()
		}
	}
}

// suspend hands the partitions over. The readers have already stopped, when the check failed.
func (f *failover) suspend() {
	ctx, cancel := context.WithTimeout(context.Background(), f.inbox.broker.config.FailoverTimeout)
	defer cancel()
	if err := f.receiver.stop(ctx); err != nil {
		f.inbox.warn("the unhealthy instance has not handed over cleanly", err)
	}
	// The offset of the group would skip what is addressed to this instance meanwhile.
	f.inbox.ownStart, _ = f.receiver.member.own.position()
	f.receiver = nil
}

// resume joins the group when the instance is healthy. It returns false if ctx ends first.
func (f *failover) resume(ctx context.Context) bool {
	in := f.inbox
	for pause := (backoff{100 * time.Millisecond, time.Second}); ; {
		healthy := in.instance.health.awaitHealthy(ctx)
		if healthy == nil {
			return false
		}
		// The clocks may have drifted apart while no receiver compared them.
		_, err := in.open(ctx)
		if err == nil {
			if f.receiver, err = startReceiver(ctx, healthy, in); err == nil {
				return true
			}
			// The cluster may have added the member nevertheless.
			farewell, cancel := context.WithTimeout(context.Background(), farewellLimit)
			leaveGroup(farewell, in)
			cancel()
		}
		if ctx.Err() == nil {
			in.warn("the instance is healthy, but cannot receive messages yet", err)
		}
		if !pause.wait(ctx) {
			return false
		}
	}
}

// reportDirectCalls adds them to the graph of the services. A failed report is dropped rather than counted twice, and is not
// logged, because direct calls are meant to continue while the cluster is down.
func (f *failover) reportDirectCalls() {
	in := f.inbox
	request := &pb.ReportServiceTrafficRequest{Type: string(in.service), Traffic: in.instance.directCalls.Take()}
	if len(request.Traffic) > 0 {
		retry := retryIf{allows: func(failure *ClusterError) bool { return failure.Definite }}
		_, _ = pb.NewServiceMessagesClient(in.broker.cluster).ReportServiceTraffic(context.Background(), request, limits{total: farewellLimit}, retry)
	}
}
