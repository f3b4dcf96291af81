package broker

import (
	"fmt"
	"sync"
	"time"
)

const healthLimit = 2 * time.Second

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
}

func newHealth(ask func() error) *health {
	return &health{ask: ask, forced: errStarting, last: errStarting}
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
		h.running = make(chan struct{})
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
	h.last, h.running = last, running
}
