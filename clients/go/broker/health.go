package broker

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	healthLimit = 2 * time.Second
	// healthWait is enough for a check to get a new result.
	healthWait = healthLimit + time.Second
	// recheckInterval limits the checks that failed handlers cause.
	recheckInterval = 50 * time.Millisecond
)

var errHealthHangs = fmt.Errorf("Health has not returned within %v", healthLimit)

// health calls the Health of one service, never twice at the same time.
type health struct {
	ask func() error

	mutex sync.Mutex
	// forced replaces the result while the service starts or stops.
	forced error
	last   error
	// running is closed when the current call returns or reaches its time limit. It is nil between calls.
	running chan struct{}
	began   time.Time
	// healthy ends with the first check that fails. The next one that passes replaces it.
	healthy    context.Context
	endHealthy context.CancelFunc
	changed    chan struct{}
}

// healthState is the health of a service at one moment.
type healthState struct {
	// problem is nil if the service is healthy, and neither starting nor stopping.
	problem error
	// healthy has ended if the last check has failed, or if there was none. It continues while the service stops.
	healthy context.Context
	// changed is closed when healthy ends or is replaced, and after the first check.
	changed <-chan struct{}
}

func newHealth(ask func() error) *health {
	h := &health{ask: ask, forced: errStarting, last: errStarting, changed: make(chan struct{})}
	h.healthy, h.endHealthy = context.WithCancel(context.Background())
	h.endHealthy()
	return h
}

func (h *health) state() healthState {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if h.forced != nil {
		return healthState{h.forced, h.healthy, h.changed}
	}
	return healthState{h.last, h.healthy, h.changed}
}

// awaitHealthy returns a context that lasts while the service is healthy. It returns nil if it has to wait and ctx ends.
func (h *health) awaitHealthy(ctx context.Context) context.Context {
	for {
		state := h.state()
		if state.healthy.Err() == nil {
			return state.healthy
		}
		select {
		case <-state.changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// endPeriod interrupts everything that lasts while the service is healthy.
func (h *health) endPeriod() {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.endHealthy()
}

// checkAnew waits for a call that begins after now.
func (h *health) checkAnew() {
	h.mutex.Lock()
	isRunning := h.running != nil
	h.mutex.Unlock()
	if isRunning {
		h.check(healthWait)
	}
	h.check(healthWait)
}

// checkSoon does not wait for the result.
func (h *health) checkSoon() {
	h.mutex.Lock()
	isDue := time.Since(h.began) >= recheckInterval
	h.mutex.Unlock()
	if isDue {
		h.check(0)
	}
}

func (h *health) override(err error) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.forced = err
}

// check returns the previous result if there is no new one within the wait.
func (h *health) check(wait time.Duration) error {
	h.mutex.Lock()
	if forced := h.forced; forced != nil {
		h.mutex.Unlock()
		return forced
	}
	if h.running == nil {
		h.running, h.began = make(chan struct{}), time.Now()
		go h.call(h.running)
	}
	running := h.running
	h.mutex.Unlock()

	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-running:
	case <-timer.C:
	}
	h.mutex.Lock()
	defer h.mutex.Unlock()
	return h.last
}

func (h *health) call(running chan struct{}) {
	result := make(chan error, 1)
	go func() { result <- h.ask() }()
	timer := time.NewTimer(healthLimit)
	defer timer.Stop()
	select {
	case err := <-result:
		h.set(err, nil)
		close(running)
	case <-timer.C:
		h.set(errHealthHangs, running)
		close(running)
		<-result
		h.set(errHealthHangs, nil)
	}
}

func (h *health) set(last error, running chan struct{}) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if h.last == errStarting || (h.last == nil) != (last == nil) {
		h.endHealthy()
		if last == nil {
			h.healthy, h.endHealthy = context.WithCancel(context.Background())
		}
		close(h.changed)
		h.changed = make(chan struct{})
	}
	h.last, h.running = last, running
}
