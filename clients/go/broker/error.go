package broker

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "flotilla.example/clients/go/broker/internal/flotillav1"
)

// ErrStopped is the error of operations after [Broker.Stop].
var ErrStopped = errors.New("the broker has stopped")

// ErrUnavailable is the error of a direct call that no instance has answered, and of a call to a service whose instances are all
// unhealthy. Without a cluster, it is also that of anything that is sent to a stopped service.
var ErrUnavailable = errors.New("the service is unavailable")

// The codes of a [ServiceError] that the libraries use.
const (
	CodeUnknownMessageType = "UNKNOWN_MESSAGE_TYPE"
	CodeInvalidPayload     = "INVALID_PAYLOAD"
	CodeDeadlineExceeded   = "DEADLINE_EXCEEDED"
	CodeInternal           = "INTERNAL"
)

// ServiceError is an error of a service. A handler returns it to choose the code, and [Broker.Call] returns it to the caller.
type ServiceError struct {
	// Code is chosen by the service, for example USER_NOT_FOUND.
	Code    string
	Message string
	// Instance is set by [Broker.Call] to the id of the instance that has answered.
	Instance string
}

func (e *ServiceError) Error() string { return e.Code + ": " + e.Message }

// Permanent marks an error of a handler that another attempt cannot fix. The message becomes a dead letter at once.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return permanentError{err}
}

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// ClusterError is an error of the cluster, or of the connection to it. Without a cluster, the broker uses the same codes.
type ClusterError struct {
	// Code is a code of errors.proto without its prefix, for example UNKNOWN_SERVICE. It is empty if no node has sent one.
	Code    string
	Message string
	// Node is the address of the last node that was tried.
	Node string
	// Retryable tells whether the operation may succeed later. The broker has already retried until its time limit.
	Retryable bool
	// Definite is true if the operation was certainly not applied.
	Definite bool
	// cause is the error of the context that has ended the retries, or ErrUnavailable.
	cause error
}

func (e *ClusterError) Error() string {
	if e.Code == "" {
		return fmt.Sprintf("node %s: %s", e.Node, e.Message)
	}
	return e.Code + ": " + e.Message
}

// Unwrap returns the error of the context if it has ended the retries, context.DeadlineExceeded for a TIMEOUT, and
// [ErrUnavailable] if no instance is healthy.
func (e *ClusterError) Unwrap() error {
	if e.cause == nil && e.Code == codeName(pb.ErrorCode_ERROR_CODE_TIMEOUT) {
		return context.DeadlineExceeded
	}
	return e.cause
}

// clusterError converts the error of a gRPC call.
func clusterError(node string, err error) *ClusterError {
	failure := status.Convert(err)
	result := &ClusterError{Message: failure.Message(), Node: node}
	for _, packed := range failure.Proto().GetDetails() {
		var detail pb.ErrorDetail
		if packed.UnmarshalTo(&detail) == nil {
			result.Code, result.Retryable, result.Definite = codeName(detail.Code), detail.Retryable, detail.Definite
			if detail.GetReason() == "NO_HEALTHY_INSTANCE" {
				result.cause = ErrUnavailable
			}
			return result
		}
	}
	switch failure.Code() {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Unknown:
		result.Retryable = true
	case codes.Internal:
		// gRPC has this code for a broken stream, and also for a request with a text that is not UTF-8.
		result.Definite = strings.Contains(failure.Message(), "error while marshaling")
		result.Retryable = !result.Definite
	}
	return result
}

func codeName(code pb.ErrorCode) string { return strings.TrimPrefix(code.String(), "ERROR_CODE_") }

func hasCode(err error, code pb.ErrorCode) bool {
	var failure *ClusterError
	return errors.As(err, &failure) && failure.Code == codeName(code)
}

// wireText shortens the text of an error, and makes it valid UTF-8, which protobuf requires.
func wireText(text string) string {
	const bytesMax = 4096
	if len(text) > bytesMax {
		text = text[:bytesMax]
	}
	return strings.ToValidUTF8(text, "?")
}
