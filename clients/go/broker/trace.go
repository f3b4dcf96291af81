package broker

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"regexp"
	"strings"
)

type traceparentKey struct{}

var traceparentSyntax = regexp.MustCompile(`^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$`)

// WithTraceparent returns a context whose messages continue a W3C trace, for example that of an HTTP request. An invalid
// value is ignored. The context of a handler already has the trace of its message.
func WithTraceparent(ctx context.Context, traceparent string) context.Context {
	fields := traceparentSyntax.FindStringSubmatch(traceparent)
	if fields == nil {
		return ctx
	}
	version, traceID, spanID, rest := fields[1], fields[2], fields[3], fields[5]
	// Only later versions may have more fields.
	if version == "ff" || version == "00" && rest != "" || strings.Trim(traceID, "0") == "" || strings.Trim(spanID, "0") == "" {
		return ctx
	}
	return context.WithValue(ctx, traceparentKey{}, "00-"+traceID+"-"+spanID+"-"+fields[4])
}

// Traceparent returns the W3C trace context of ctx, or "" if it has none.
func Traceparent(ctx context.Context) string {
	traceparent, _ := ctx.Value(traceparentKey{}).(string)
	return traceparent
}

// nextTraceparent is a new span in the trace of ctx, or in a new trace.
func nextTraceparent(ctx context.Context) string {
	spanID := hex.EncodeToString(randomBytes(8))
	if fields := strings.Split(Traceparent(ctx), "-"); len(fields) == 4 {
		return "00-" + fields[1] + "-" + spanID + "-" + fields[3]
	}
	return "00-" + randomID() + "-" + spanID + "-01"
}

func randomID() string { return hex.EncodeToString(randomBytes(16)) }

func randomBytes(count int) []byte {
	bytes := make([]byte, count)
	if _, err := rand.Read(bytes); err != nil {
		panic("the operating system provides no random numbers: " + err.Error())
	}
	return bytes
}
