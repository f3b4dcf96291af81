// Package kbpublisher is [flotilla.example/clients/go/kbpublisher] under the import path of KBroker's SDK.
//
// Go does not let one module have two paths in a program, so this module forwards to the other one. The types are
// aliases: values and options pass freely between both import paths and the package debezium.
package kbpublisher

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	flotilla "flotilla.example/clients/go/kbpublisher"
)

// The types of the package.
type (
	Claims          = flotilla.Claims
	Error           = flotilla.Error
	Event           = flotilla.Event
	HandlerOption   = flotilla.HandlerOption
	Message         = flotilla.Message
	Publisher       = flotilla.Publisher
	PublisherOption = flotilla.PublisherOption
	Result          = flotilla.Result
)

// ErrNoAuthToken is [flotilla.ErrNoAuthToken].
var ErrNoAuthToken = flotilla.ErrNoAuthToken

// NewPublisher is [flotilla.NewPublisher].
func NewPublisher(options ...PublisherOption) (*Publisher, error) {
	return flotilla.NewPublisher(options...)
}

// URL is [flotilla.URL].
func URL(address string) PublisherOption { return flotilla.URL(address) }

// HTTPClient is [flotilla.HTTPClient].
func HTTPClient(client *http.Client) PublisherOption { return flotilla.HTTPClient(client) }

// ConfigFile is [flotilla.ConfigFile].
func ConfigFile(path string) PublisherOption { return flotilla.ConfigFile(path) }

// CtxWithAuthToken is [flotilla.CtxWithAuthToken].
func CtxWithAuthToken(ctx context.Context, token string) context.Context {
	return flotilla.CtxWithAuthToken(ctx, token)
}

// Handler is [flotilla.Handler].
func Handler(handle func(context.Context, Message) error, options ...HandlerOption) http.Handler {
	return flotilla.Handler(handle, options...)
}

// NewHandler is [flotilla.NewHandler].
func NewHandler(handle func(context.Context, Message) error, options ...HandlerOption) (http.Handler, error) {
	return flotilla.NewHandler(handle, options...)
}

// VerifySignature is [flotilla.VerifySignature].
func VerifySignature(secrets ...string) HandlerOption {
	return flotilla.VerifySignature(secrets...)
}

// VerifyCaller is [flotilla.VerifyCaller].
func VerifyCaller(workload string, verify func(ctx context.Context, token string) (Claims, error)) HandlerOption {
	return flotilla.VerifyCaller(workload, verify)
}

// AuthFile is [flotilla.AuthFile].
func AuthFile(path string) HandlerOption { return flotilla.AuthFile(path) }

// Deduplicate is [flotilla.Deduplicate].
func Deduplicate(messages int) HandlerOption { return flotilla.Deduplicate(messages) }

// MaxPayloadBytes is [flotilla.MaxPayloadBytes].
func MaxPayloadBytes(max int64) HandlerOption { return flotilla.MaxPayloadBytes(max) }

// Logger is [flotilla.Logger].
func Logger(logger *slog.Logger) HandlerOption { return flotilla.Logger(logger) }

// Drop is [flotilla.Drop].
func Drop(err error) error { return flotilla.Drop(err) }

// DeadLetter is [flotilla.DeadLetter].
func DeadLetter(err error) error { return flotilla.DeadLetter(err) }

// RetryAfter is [flotilla.RetryAfter].
func RetryAfter(pause time.Duration, err error) error { return flotilla.RetryAfter(pause, err) }
