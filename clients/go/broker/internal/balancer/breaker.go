package balancer

import (
	"math/bits"
	"time"
)

// breaker is the circuit breaker of one instance.
type breaker struct {
	// failures has one bit for each of the last 16 attempts, set if it has failed.
	failures uint16
	isOpen   bool
	// lastAttempt is only used while the breaker is open.
	lastAttempt time.Time
}

func (b *breaker) wouldAdmit(probeInterval time.Duration, now time.Time) bool {
	return !b.isOpen || now.Sub(b.lastAttempt) >= probeInterval
}

// admit reports whether the attempt is a probe. A probe that never ends delays the next one only by the interval.
func (b *breaker) admit(now time.Time) (isProbe bool) {
	b.lastAttempt = now
	return b.isOpen
}

// record takes the outcome of an attempt. Attempts that began before the breaker opened do not close it.
func (b *breaker) record(failuresMax int, isProbe, hasFailed bool, now time.Time) {
	if b.isOpen {
		if isProbe && !hasFailed {
			*b = breaker{}
		}
		return
	}
	b.failures <<= 1
	if hasFailed {
		b.failures |= 1
		b.isOpen, b.lastAttempt = bits.OnesCount16(b.failures) >= failuresMax, now
	}
}
