package balancer

import (
	"testing"
	"testing/quick"
	"time"
)

func TestBreakerOpensAt8Of16FailuresAndOnlyAProbeClosesIt(t *testing.T) {
	const interval = 5 * time.Second
	agreesWithModel := func(outcomes [200]bool) bool {
		var b breaker
		var sinceClosed []bool
		now := time.Now()
		for _, hasFailed := range outcomes {
			failures := 0
			for index, failed := range sinceClosed {
				if failed && index >= len(sinceClosed)-16 {
					failures++
				}
			}
			isOpen := failures >= 8
			if isOpen {
				// The success of an attempt that began earlier.
				b.record(8, false, false, now)
				if b.wouldAdmit(interval, now.Add(interval-1)) {
					return false
				}
				now = now.Add(interval)
			}
			if !b.wouldAdmit(interval, now) || b.admit(now) != isOpen || b.wouldAdmit(interval, now) == isOpen {
				return false
			}
			b.record(8, isOpen, hasFailed, now)
			if !isOpen {
				sinceClosed = append(sinceClosed, hasFailed)
			} else if !hasFailed {
				sinceClosed = nil
			}
		}
		return true
	}
	if err := quick.Check(agreesWithModel, nil); err != nil {
		t.Error(err)
	}
}

func TestBudgetAllowsAShareOfTheRecentCalls(t *testing.T) {
	b, now := budget{ratio: 0.25}, time.Now()
	allowed := func() (retries int) {
		for b.withdraw(now) {
			retries++
		}
		return retries
	}
	for call := 0; call < 400; call++ {
		b.deposit(now)
	}
	for _, step := range []struct {
		after    time.Duration
		expected int
	}{{0, 200}, {9 * time.Second, 0}, {2 * time.Second, 100}} {
		now = now.Add(step.after)
		if retries := allowed(); retries != step.expected {
			t.Errorf("%+v: %d retries", step, retries)
		}
	}
}
