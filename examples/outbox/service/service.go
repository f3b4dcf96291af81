// Package service has what the programs of this example share: their settings, their database and their HTTP server.
package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	connectTimeout = 2 * time.Second
	requestTimeout = 5 * time.Second
	// How long a stop waits for open requests.
	stopTimeout     = 10 * time.Second
	requestBytesMax = 64 << 10
)

// Main runs a program until it is told to stop, and exits with 1 if it fails.
func Main(run func(context.Context) error) {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := run(ctx); err != nil {
		slog.Error("stopped", "error", err)
		os.Exit(1)
	}
}

// Setting returns an environment variable, or the value that it has by default.
func Setting(name, standard string) string {
	if value := os.Getenv(name); value != "" {
		return value
	}
	return standard
}

// OpenDatabase prepares connections to a database. They are opened when they are needed, also after the database was down.
func OpenDatabase(ctx context.Context, url string) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	config.ConnConfig.ConnectTimeout = connectTimeout
	return pgxpool.NewWithConfig(ctx, config)
}

// Serve answers requests until the context ends, and then completes the open ones. GET /health says whether the database
// can be used.
func Serve(ctx context.Context, address string, database *pgxpool.Pool, routes *http.ServeMux) error {
	routes.HandleFunc("GET /health", func(w http.ResponseWriter, request *http.Request) {
		if err := database.Ping(request.Context()); err != nil {
			WriteFailure(w, request, err)
			return
		}
		WriteJSON(w, http.StatusOK, map[string]string{"status": "ok"})
	})
	server := &http.Server{
		Handler:           limitRequests(routes),
		ReadHeaderTimeout: requestTimeout,
		ReadTimeout:       2 * requestTimeout,
		WriteTimeout:      4 * requestTimeout,
		IdleTimeout:       time.Minute,
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	slog.Info("ready", "address", "http://"+listener.Addr().String())
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	stopping, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	if err := server.Shutdown(stopping); err != nil {
		return fmt.Errorf("requests did not end within %s: %w", stopTimeout, err)
	}
	return nil
}

// limitRequests bounds the time and the size of each request.
func limitRequests(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		ctx, cancel := context.WithTimeout(request.Context(), requestTimeout)
		defer cancel()
		request.Body = http.MaxBytesReader(w, request.Body, requestBytesMax)
		next.ServeHTTP(w, request.WithContext(ctx))
	})
}

// ReadJSON reads the body of a request. Unknown fields are errors.
func ReadJSON(request *http.Request, value any) error {
	decoder := json.NewDecoder(request.Body)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(value); err != nil {
		return fmt.Errorf("the body is not the expected JSON: %w", err)
	}
	if _, err := decoder.Token(); err != io.EOF {
		return errors.New("the body has more than one JSON value")
	}
	return nil
}

// WriteJSON answers with a value.
func WriteJSON(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(value); err != nil {
		slog.Warn("answer not sent", "error", err)
	}
}

// WriteError answers with an error that the client can correct.
func WriteError(w http.ResponseWriter, status int, err error) {
	WriteJSON(w, status, map[string]string{"error": err.Error()})
}

// WriteFailure answers for an error of the database. It is logged, and the client only learns whether it can repeat the
// request.
func WriteFailure(w http.ResponseWriter, request *http.Request, err error) {
	slog.Error("request failed", "method", request.Method, "path", request.URL.Path, "error", err)
	if IsRefused(err) {
		WriteError(w, http.StatusBadRequest, errors.New("the request has a value that the database refuses"))
		return
	}
	WriteError(w, http.StatusServiceUnavailable, errors.New("the database is not available; repeat the request later"))
}

// IsRefused says whether the database refuses the data, such as a text with a zero byte. Another attempt would not help.
func IsRefused(err error) bool {
	const invalidData, violatedConstraint = "22", "23" // classes of error codes
	var refusal *pgconn.PgError
	return errors.As(err, &refusal) &&
		(strings.HasPrefix(refusal.Code, invalidData) || strings.HasPrefix(refusal.Code, violatedConstraint))
}
