package balancer

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
)

// verdict is what an attempt says about its instance.
type verdict int

const (
	// verdictNone: the caller has canceled the attempt.
	verdictNone verdict = iota
	// verdictWorks: the instance works, even if its response is an error.
	verdictWorks
	// verdictUnavailable: it has not handled the call.
	verdictUnavailable
	// verdictSilent: it may have handled the call.
	verdictSilent
	// verdictFaulty: it has responded with an internal error.
	verdictFaulty
)

// progress tells apart the three causes of UNAVAILABLE: no connection, a broken one, and a response with this status.
type progress struct{ isSent, hasResponse atomic.Bool }

type progressKey struct{}

func withProgress(ctx context.Context) (context.Context, *progress) {
	p := &progress{}
	return context.WithValue(ctx, progressKey{}, p), p
}

// judge takes the context and the result of the attempt.
func (p *progress) judge(ctx context.Context, err error) verdict {
	deadline, hasDeadline := ctx.Deadline()
	// The server knows the deadline too, and may report it in a way of its own.
	isLate := hasDeadline && !time.Now().Before(deadline)
	code := status.Code(err)
	switch {
	case code == codes.OK:
		return verdictWorks
	case !isLate && errors.Is(ctx.Err(), context.Canceled):
		return verdictNone
	case !p.isSent.Load() && (isLate || code == codes.Unavailable):
		return verdictUnavailable
	case isLate || code == codes.Unavailable && !p.hasResponse.Load():
		return verdictSilent
	case code == codes.Unavailable:
		return verdictUnavailable
	case code == codes.Unknown || code == codes.Internal || code == codes.DataLoss || code == codes.DeadlineExceeded:
		return verdictFaulty
	}
	return verdictWorks
}

// progressHandler updates the progress in the context of a call.
type progressHandler struct{}

func (progressHandler) HandleRPC(ctx context.Context, event stats.RPCStats) {
	p, isTracked := ctx.Value(progressKey{}).(*progress)
	if !isTracked {
		return
	}
	switch event.(type) {
	case *stats.Begin:
		// gRPC begins again by itself if the server has certainly not seen the call.
		p.isSent.Store(false)
	case *stats.OutHeader:
		p.isSent.Store(true)
	case *stats.InTrailer:
		p.hasResponse.Store(true)
	}
}

func (progressHandler) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (progressHandler) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (progressHandler) HandleConn(context.Context, stats.ConnStats)                       {}
