package kbpublisher

import (
	"context"
	"net/http"
	"regexp"
	"sync/atomic"
	"time"
)

// urlSeparator matches only a comma in front of another URL, because a path can contain commas.
var urlSeparator = regexp.MustCompile(`(?i)\s*,\s*(https?://)`)

// nodes has the addresses of a publisher.
type nodes struct {
	urls []string
	// current is the index of the node that gets all publishes until one fails.
	current atomic.Int32
}

func splitURLs(list string) []string {
	var urls []string
	start := 0
	for _, match := range urlSeparator.FindAllStringSubmatchIndex(list, -1) {
		urls = append(urls, list[start:match[0]])
		start = match[2]
	}
	return append(urls, list[start:])
}

// avoid returns the node after one that has failed. Other publishes move on by one node, however many have failed.
func (n *nodes) avoid(index int32) int32 {
	next := (index + 1) % int32(len(n.urls))
	n.current.CompareAndSwap(index, next)
	return next
}

// attemptContext leaves time for the nodes that the publish has not tried yet, because this one may hang.
func (n *nodes) attemptContext(ctx context.Context, attempt int) (context.Context, context.CancelFunc) {
	if attempt >= len(n.urls) {
		return context.WithCancel(ctx)
	}
	deadline, _ := ctx.Deadline()
	return context.WithTimeout(ctx, min(time.Until(deadline)/2, answerLimit))
}

// triesNextAtOnce reports whether the next attempt needs no pause. There is one after each round through the nodes, and
// after 429, which asks the caller to slow down.
func (n *nodes) triesNextAtOnce(attempt int, failure *Error) bool {
	return attempt%len(n.urls) != 0 && failure.Status != http.StatusTooManyRequests
}
