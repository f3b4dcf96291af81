package kbpublisher

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	// Time for all attempts of a publish whose context has no deadline.
	publishLimit = 30 * time.Second
	backoffMin   = 100 * time.Millisecond
	backoffMax   = 5 * time.Second
	// The answer of a node has less than 1 KiB. A longer one comes from another server.
	answerBytesMax = 64 << 10
)

// answer is the body of a 2xx answer.
type answer struct {
	ID          string `json:"id"`
	Partition   int32  `json:"partition"`
	Offset      int64  `json:"offset"`
	Duplicate   bool   `json:"duplicate"`
	ScheduledID string `json:"scheduled_id"`
}

// send sends a request until it succeeds, is refused for good, or has no time left.
func (p *Publisher) send(ctx context.Context, request *request) (Result, error) {
	if _, hasDeadline := ctx.Deadline(); !hasDeadline {
		limited, cancel := context.WithTimeout(ctx, publishLimit)
		defer cancel()
		ctx = limited
	}
	isDefinite, index := true, p.nodes.current.Load()
	for attempt := 1; ; attempt++ {
		attemptCtx, cancel := p.nodes.attemptContext(ctx, attempt)
		result, failure := p.try(attemptCtx, p.nodes.urls[index], request)
		cancel()
		if failure == nil {
			return result, nil
		}
		// If an earlier attempt may have stored the event, a later refusal does not change that.
		isDefinite = isDefinite && failure.Definite
		failure.Definite = isDefinite
		failure.Attempts = attempt
		// A failure without a response, such as an expired certificate, says nothing about the other nodes.
		isOfNode := failure.Retryable || failure.Status == 0 && attempt < len(p.nodes.urls)
		if isOfNode && !errors.Is(ctx.Err(), context.Canceled) {
			index = p.nodes.avoid(index)
		}
		if !isOfNode || ctx.Err() != nil {
			return Result{}, failure
		}
		if p.nodes.triesNextAtOnce(attempt, failure) {
			continue
		}
		round := (attempt-1)/len(p.nodes.urls) + 1
		pause := failure.retryAfter + backoff(round)
		if deadline, _ := ctx.Deadline(); time.Until(deadline) < pause {
			return Result{}, failure.outOfTime(context.DeadlineExceeded)
		}
		if err := p.sleep(ctx, pause); err != nil {
			return Result{}, failure.outOfTime(err)
		}
	}
}

// try sends a request once.
func (p *Publisher) try(ctx context.Context, node string, request *request) (Result, *Error) {
	failure := &Error{Topic: request.topic, MessageID: request.messageID}
	var isSent atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { isSent.Store(true) }})
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, node+request.path, bytes.NewReader(request.body))
	if err != nil {
		failure.Definite, failure.cause = true, err
		return Result{}, failure
	}
	post.Header = request.header.Clone()
	response, err := p.client.Do(post)
	if err != nil {
		var wrapped *url.Error
		if errors.As(err, &wrapped) {
			err = wrapped.Err // without the URL, which the text of the failure has
		}
		failure.Retryable = !isPermanent(err)
		failure.Definite = !isSent.Load()
		failure.cause = fmt.Errorf("no answer from %s: %w", node, err)
		return Result{}, failure
	}
	defer response.Body.Close()
	failure.Status = response.StatusCode
	body, err := io.ReadAll(io.LimitReader(response.Body, answerBytesMax))
	if err != nil {
		failure.Retryable = true
		failure.cause = fmt.Errorf("the answer of %s ended early: %w", node, err)
		return Result{}, failure
	}
	if response.StatusCode/100 != 2 {
		failure.explain(response, body)
		return Result{}, failure
	}
	var stored answer
	if err := json.Unmarshal(body, &stored); err != nil || stored.ID == "" {
		failure.Detail = fmt.Sprintf("the answer has no message id: is %s the HTTP port of a Flotilla node?", node)
		return Result{}, failure
	}
	return Result{
		MessageID:   stored.ID,
		Partition:   stored.Partition,
		Offset:      stored.Offset,
		Duplicate:   stored.Duplicate,
		ScheduledID: stored.ScheduledID,
	}, nil
}

// isPermanent says whether a connection fails in the same way however often it is tried.
func isPermanent(err error) bool {
	var certificate *tls.CertificateVerificationError
	return errors.As(err, &certificate) || errors.Is(err, http.ErrSchemeMismatch)
}

// backoff returns the pause after an attempt: exponential, and between half and all of it by chance, so that clients
// that failed together do not come back together.
func backoff(attempt int) time.Duration {
	pause := backoffMax
	if doublings := attempt - 1; doublings < 6 {
		pause = min(backoffMin<<doublings, backoffMax)
	}
	return pause/2 + rand.N(pause/2+1)
}

// readRetryAfter reads a Retry-After header: seconds or a date. Anything else is no pause.
func readRetryAfter(header http.Header, now time.Time) time.Duration {
	text := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if date, err := http.ParseTime(text); err == nil {
		return max(date.Sub(now), 0)
	}
	return 0
}

func sleep(ctx context.Context, pause time.Duration) error {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
