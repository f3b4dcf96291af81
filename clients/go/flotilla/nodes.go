package flotilla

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
	"sync/atomic"
	"time"
)

const (
	// After this time without a response, the next node gets the request.
	attemptTimeout = 5 * time.Second
	// A response that has begun can contain leases, so a slow network gets more time.
	bodyTimeout = time.Minute
	// A record of 8 MiB, with each byte escaped in JSON, fits.
	responseBytesMax = 64 << 20
)

// QueueError is a call of a worker that a node has refused.
type QueueError struct {
	// Status is the HTTP status.
	Status int
	// Code is a word such as UNKNOWN_SUBSCRIPTION. It is empty if the response did not come from Flotilla.
	Code   string
	Detail string
}

func (e *QueueError) Error() string {
	if e.Code == "" {
		return e.Detail
	}
	return e.Code + ": " + e.Detail
}

// queueResponse is the response to a receive or a settlement.
type queueResponse struct {
	Messages    []message
	Detail      string
	LeaseMs     int64 `json:"lease_ms"`
	Settlements []struct{ Receipt, Outcome, Detail string }
}

// nodes sends the calls of workers, and moves to the next node when one fails.
type nodes struct {
	urls    []string
	current atomic.Int32
	client  *http.Client
	token   func() (string, error)
}

// post tries each node once. Its error is retryable if that of any node was, unless a node has refused the call.
func (n *nodes) post(ctx context.Context, path string, body any, timeout time.Duration) (*queueResponse, error) {
	content, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	var failure error
	index := n.current.Load()
	for range n.urls {
		response, err := n.postTo(ctx, n.urls[index]+path, content, timeout)
		var refusal *QueueError
		if err == nil || errors.As(err, &refusal) && refusal.Status < http.StatusInternalServerError {
			return response, err
		}
		if failure == nil || isRetryable(err) {
			failure = err
		}
		next := (index + 1) % int32(len(n.urls))
		n.current.CompareAndSwap(index, next)
		index = next
	}
	return nil, failure
}

func (n *nodes) postTo(ctx context.Context, url string, body []byte, timeout time.Duration) (*queueResponse, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	token, err := n.token()
	if err != nil {
		return nil, err
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := n.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	timer.Reset(bodyTimeout)
	content, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax))
	if err != nil {
		return nil, fmt.Errorf("the response of %s ended early: %w", request.Host, err)
	}
	var result queueResponse
	if response.StatusCode/100 == 2 && json.Unmarshal(content, &result) == nil && result.Settlements != nil {
		return &result, nil
	}
	var refusal QueueError
	if json.Unmarshal(content, &refusal) != nil || refusal.Detail == "" {
		refusal.Detail = fmt.Sprintf("unexpected response with status %d: is %s the HTTP port of a Flotilla node?", response.StatusCode, request.Host)
	}
	refusal.Status = response.StatusCode
	return nil, &refusal
}

func isRetryable(err error) bool {
	var refusal *QueueError
	if errors.As(err, &refusal) {
		status := refusal.Status
		return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
	}
	var untrusted *tls.CertificateVerificationError
	return !errors.As(err, &untrusted) && !errors.Is(err, http.ErrSchemeMismatch)
}

// backoff is random, so that workers which failed together do not return together.
func backoff(failures int) time.Duration {
	half := time.Duration(min(failures, 10)) * 50 * time.Millisecond
	return half + rand.N(half)
}
