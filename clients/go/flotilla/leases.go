package flotilla

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const callsPerActionMax = 4

type lease struct {
	jobID      string
	cancel     context.CancelCauseFunc
	isLost     bool
	isSettling bool
}

type settlement struct {
	receipt, action string
	item            any
}

// leases renews each lease of a worker until its settlement is confirmed.
type leases struct {
	nodes    *nodes
	path     string
	logger   *slog.Logger
	leaseMs  atomic.Int64
	renewals *time.Ticker
	// unsent has a channel for each action.
	unsent    map[string]chan settlement
	onRefusal func(error)
	// changed wakes the only caller of waitUntil.
	changed chan struct{}

	mutex sync.Mutex
	// held has receipts as its keys.
	held        map[string]*lease
	unconfirmed int
}

// startLeases renews and settles until ctx ends. Each action has its own goroutine, because a settlement can wait long
// for its dead letter.
func startLeases(ctx context.Context, nodes *nodes, path string, logger *slog.Logger, onRefusal func(error)) *leases {
	l := &leases{
		nodes:     nodes,
		path:      path,
		logger:    logger,
		renewals:  time.NewTicker(time.Second),
		unsent:    map[string]chan settlement{},
		onRefusal: onRefusal,
		changed:   make(chan struct{}, 1),
		held:      map[string]*lease{},
	}
	go l.keepRenewing(ctx)
	for _, action := range []string{"accept", "release", "reject", "defer"} {
		l.unsent[action] = make(chan settlement, concurrencyMax)
		go l.keepSettling(ctx, action, l.unsent[action])
	}
	return l
}

func (l *leases) count() int {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return len(l.held)
}

// usedSlots leaves out the jobs whose settlement is being sent, so that the next receive need not wait for the
// confirmation.
func (l *leases) usedSlots() int {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return len(l.held) - l.unconfirmed
}

func (l *leases) isEmpty() bool { return l.count() == 0 }

// waitUntil also returns when ctx ends.
func (l *leases) waitUntil(ctx context.Context, condition func() bool) {
	for !condition() && ctx.Err() == nil {
		select {
		case <-l.changed:
		case <-ctx.Done():
		}
	}
}

func (l *leases) setDuration(leaseMs int64) {
	if leaseMs > 0 && l.leaseMs.Swap(leaseMs) != leaseMs {
		// The leases that are held still have the old duration.
		l.renewals.Reset(time.Millisecond)
	}
}

func (l *leases) hold(receipt string, lease *lease) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.held[receipt] = lease
}

func (l *leases) settle(settlement settlement) {
	l.mutex.Lock()
	l.held[settlement.receipt].isSettling = true
	l.mutex.Unlock()
	l.unsent[settlement.action] <- settlement
}

func (l *leases) keepRenewing(ctx context.Context) {
	defer l.renewals.Stop()
	rounds := 1
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.renewals.C:
		}
		duration := time.Duration(l.leaseMs.Load()) * time.Millisecond
		if duration == 0 {
			continue
		}
		l.renewals.Reset(duration / 3)
		// If all nodes are slow, a fixed timeout would never be enough.
		if err := l.renew(ctx, min(time.Duration(rounds)*duration/4, attemptTimeout)); err == nil {
			rounds = 1
		} else if ctx.Err() == nil {
			rounds++
			l.logger.Warn("cannot renew leases, retrying", "error", err)
			l.renewals.Reset(min(duration/10, time.Second))
		}
	}
}

func (l *leases) renew(ctx context.Context, timeout time.Duration) error {
	var receipts []string
	l.mutex.Lock()
	for receipt, lease := range l.held {
		if !lease.isLost {
			receipts = append(receipts, receipt)
		}
	}
	l.mutex.Unlock()
	if len(receipts) == 0 {
		return nil
	}
	response, err := l.nodes.post(ctx, l.path, map[string]any{"renew": receipts}, timeout)
	if err != nil {
		return err
	}
	l.setDuration(response.LeaseMs)
	l.mutex.Lock()
	defer l.mutex.Unlock()
	for _, result := range response.Settlements {
		if lease := l.held[result.Receipt]; lease != nil && !lease.isSettling && result.Outcome != "settled" {
			l.logger.Warn("job has lost its lease", "job", lease.jobID, "detail", result.Detail)
			lease.isLost = true
			lease.cancel(ErrLeaseLost)
		}
	}
	return nil
}

func (l *leases) keepSettling(ctx context.Context, action string, unsent <-chan settlement) {
	calls := make(chan struct{}, callsPerActionMax)
	for {
		calls <- struct{}{}
		var batch []settlement
		select {
		case <-ctx.Done():
			return
		case first := <-unsent:
			batch = append(batch, first)
		}
		for len(unsent) > 0 {
			batch = append(batch, <-unsent)
		}
		go func() {
			l.send(ctx, action, batch)
			<-calls
		}()
	}
}

func (l *leases) send(ctx context.Context, action string, batch []settlement) {
	var items []any
	for _, settlement := range batch {
		items = append(items, settlement.item)
	}
	l.update(func() { l.unconfirmed += len(batch) })
	l.confirm(ctx, action, items)
	if ctx.Err() != nil {
		return
	}
	l.update(func() {
		l.unconfirmed -= len(batch)
		for _, settlement := range batch {
			delete(l.held, settlement.receipt)
		}
	})
}

func (l *leases) confirm(ctx context.Context, action string, items []any) {
	for failures := 1; ctx.Err() == nil; failures++ {
		response, err := l.nodes.post(ctx, l.path, map[string]any{action: items}, attemptTimeout)
		var refusal *QueueError
		switch {
		case err == nil:
			l.logRefusals(action, response)
			return
		case action == "defer" && errors.As(err, &refusal) && refusal.Status == http.StatusBadRequest:
			l.logger.Warn("releasing jobs, because the cluster cannot defer them", "error", err)
			action = "release"
		case isRetryable(err):
			l.logger.Warn("cannot settle jobs, retrying", "action", action, "error", err)
			time.Sleep(backoff(failures))
		default:
			l.logger.Error("cannot settle jobs, so they will run again", "action", action, "error", err)
			l.onRefusal(err)
			return
		}
	}
}

func (l *leases) logRefusals(action string, response *queueResponse) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	for _, result := range response.Settlements {
		if lease := l.held[result.Receipt]; lease != nil && result.Outcome != "settled" && result.Outcome != "already-finished" {
			l.logger.Warn("cannot settle job", "job", lease.jobID, "action", action, "detail", result.Detail)
		}
	}
}

func (l *leases) update(change func()) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	change()
	select {
	case l.changed <- struct{}{}:
	default:
	}
}
