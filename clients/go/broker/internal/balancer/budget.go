package balancer

import (
	"sync"
	"time"
)

const (
	budgetSeconds       = 10
	retriesPerSecondMin = 10
)

// budget limits the retries to a share of the recent calls, so that they do not multiply the load of a failing service.
type budget struct {
	ratio float64

	mutex   sync.Mutex
	seconds [budgetSeconds]tally
}

// tally has the counts of one second.
type tally struct {
	second         int64
	calls, retries int
}

func (b *budget) deposit(now time.Time) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.tallyAt(now).calls++
}

// withdraw reports whether a retry is allowed, and counts it.
func (b *budget) withdraw(now time.Time) bool {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	current, left := b.tallyAt(now), float64(budgetSeconds*retriesPerSecondMin)
	for _, one := range b.seconds {
		if current.second-one.second < budgetSeconds {
			left += b.ratio*float64(one.calls) - float64(one.retries)
		}
	}
	if left < 1 {
		return false
	}
	current.retries++
	return true
}

func (b *budget) tallyAt(now time.Time) *tally {
	second := now.Unix()
	one := &b.seconds[uint64(second)%budgetSeconds]
	if one.second != second {
		*one = tally{second: second}
	}
	return one
}
