package broker

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"strings"
	"time"
)

// Config configures a [Broker]. All fields are optional. [LoadConfig] reads them from a file.
type Config struct {
	// Bootstrap has the gRPC addresses of the nodes, as host:port. The broker uses no other nodes.
	// Without any, services reach only those in their own process, and messages are only in memory.
	Bootstrap []string
	// Token is an API key or an OpenID Connect token. Without TLS, it is sent unencrypted.
	Token string
	// TLS enables TLS if it is not nil.
	TLS *tls.Config
	// Logger gets the failures that no call returns. Default: the standard logger of package log.
	Logger Logger
	// InstanceID identifies this process among the instances of its services. With a fixed id, an instance also gets the
	// messages that were addressed to it while it was down. Default: a random id.
	InstanceID string
	// Address tells other services where to reach this process, see [Broker.Discover]. Default: that of the gRPC port.
	Address string
	// Lease is the time after which the cluster removes an instance that has crashed, and gives its messages to other
	// instances. 1 second to 30 minutes. Default: 10 seconds.
	Lease time.Duration
	// MaxAttempts is how often a handler is tried before its message becomes a dead letter. Default: 5.
	MaxAttempts int
	// Timeout limits each operation on the cluster with all its retries, except for [Broker.Call]. At most 90 seconds,
	// because the cluster recognizes a repeated message for 2 minutes. Default: 30 seconds.
	Timeout time.Duration
	// DrainTimeout is how long handlers can continue when their service stops, or when their messages move to another
	// instance. Then their contexts are canceled. Default: 10 seconds.
	DrainTimeout time.Duration
	// BackoffMin is the pause after the first failed attempt of a handler. It doubles up to BackoffMax. Default: 100 milliseconds.
	BackoffMin time.Duration
	// BackoffMax is the longest pause between two attempts. Default: 10 seconds, or BackoffMin if that is longer.
	BackoffMax time.Duration
	// HandlerTimeout ends the context of one attempt of a handler. Default: none.
	HandlerTimeout time.Duration
	// CallTimeout limits a call whose context has no deadline. At most 60 seconds. Default: 10 seconds.
	CallTimeout time.Duration
	// StartTimeout ends the context of the Start of a service that has not returned by then. Default: none.
	StartTimeout time.Duration
	// HealthInterval is the time between two calls of Health. A failed handler causes an earlier one. Default: 500 milliseconds.
	HealthInterval time.Duration
	// FailoverTimeout is how long the handlers of an instance can continue when it has become unhealthy. Then their contexts are
	// canceled, and other instances get its messages. It is not used without a cluster. Default: 500 milliseconds.
	FailoverTimeout time.Duration
	// Metadata is shown with the instances in the registry.
	Metadata map[string]string
	// Server has the ports of this process.
	Server ServerConfig
	// DirectCalls configures [Broker.CallDirect].
	DirectCalls CallOptions
	// Postgres is for the services. It is nil if the file has no section repositories.postgres.
	Postgres *PostgresConfig

	// decode reads the file. As a function, it keeps the secrets of the file out of printed values.
	decode func(target any) error
}

// Logger is the part of *slog.Logger that the broker uses. The arguments alternate between keys and values.
type Logger interface {
	Warn(message string, arguments ...any)
	Error(message string, arguments ...any)
}

// resolved validates the configuration and fills in the defaults.
func (c Config) resolved() (Config, error) {
	if len(c.Bootstrap) == 0 && (c.Token != "" || c.TLS != nil) {
		return c, errors.New("Config.Bootstrap is empty, but Token or TLS is set: add the gRPC addresses of the nodes")
	}
	for _, address := range c.Bootstrap {
		if _, port, err := net.SplitHostPort(address); err != nil || port == "" || strings.ContainsAny(address, "/, ") {
			return c, fmt.Errorf("Config.Bootstrap has the address %q: expected one host:port", address)
		}
	}
	if strings.IndexFunc(c.Token, func(r rune) bool { return r <= ' ' || r > '~' }) >= 0 {
		return c, errors.New("Config.Token has white space or a character that is not ASCII: remove it")
	}
	if c.Logger == nil {
		c.Logger = standardLogger{}
	}
	setDefault(&c.Lease, 10*time.Second)
	setDefault(&c.MaxAttempts, 5)
	setDefault(&c.Timeout, 30*time.Second)
	setDefault(&c.DrainTimeout, 10*time.Second)
	switch {
	case c.Lease < time.Second || c.Lease > 30*time.Minute:
		return c, fmt.Errorf("Config.Lease is %v: expected 1 second to 30 minutes", c.Lease)
	case c.MaxAttempts < 0:
		return c, fmt.Errorf("Config.MaxAttempts is %d: expected at least 1", c.MaxAttempts)
	case c.Timeout < 0 || c.Timeout > 90*time.Second:
		return c, fmt.Errorf("Config.Timeout is %v: expected a positive duration of at most 90 seconds", c.Timeout)
	case c.DrainTimeout < 0:
		return c, fmt.Errorf("Config.DrainTimeout is %v: expected a positive duration", c.DrainTimeout)
	}
	c.Metadata = copyOf(c.Metadata)
	if err := c.resolveDurations(); err != nil {
		return c, err
	}
	if err := c.resolveServer(); err != nil {
		return c, err
	}
	return c, c.DirectCalls.check("Config.DirectCalls")
}

func (c *Config) resolveDurations() error {
	for name, duration := range map[string]time.Duration{
		"BackoffMin": c.BackoffMin, "BackoffMax": c.BackoffMax, "HandlerTimeout": c.HandlerTimeout, "CallTimeout": c.CallTimeout,
		"StartTimeout": c.StartTimeout, "HealthInterval": c.HealthInterval, "FailoverTimeout": c.FailoverTimeout,
	} {
		if duration < 0 {
			return fmt.Errorf("Config.%s is %v: expected a positive duration", name, duration)
		}
	}
	defaults := failureBackoff()
	if c.BackoffMin > defaults.max {
		defaults.max = c.BackoffMin
	}
	setDefault(&c.BackoffMax, defaults.max)
	setDefault(&c.BackoffMin, shorter(defaults.next, c.BackoffMax))
	setDefault(&c.CallTimeout, callDefault)
	setDefault(&c.HealthInterval, 500*time.Millisecond)
	setDefault(&c.FailoverTimeout, 500*time.Millisecond)
	switch {
	case c.BackoffMin > c.BackoffMax:
		return fmt.Errorf("Config.BackoffMin is %v: expected at most BackoffMax, which is %v", c.BackoffMin, c.BackoffMax)
	case c.CallTimeout > callMax:
		return fmt.Errorf("Config.CallTimeout is %v: expected at most 60 seconds", c.CallTimeout)
	}
	return nil
}

func (c *Config) resolveServer() (err error) {
	server := &c.Server
	setDefault(&server.Host, "127.0.0.1")
	if server.GRPCPort, err = parsePort("Config.Server.GRPCPort", server.GRPCPort); err != nil {
		return err
	}
	if server.HTTPPort, err = parsePort("Config.Server.HTTPPort", server.HTTPPort); err != nil {
		return err
	}
	needsHost := len(c.Bootstrap) > 0 && server.GRPCPort != "" && c.Address == "" && server.AdvertisedHost == ""
	switch {
	case needsHost && net.ParseIP(server.Host).IsUnspecified():
		return fmt.Errorf("Config.Server.Host is %s, which other processes cannot call: set AdvertisedHost (server.advertised_host)", server.Host)
	case server.AcceptsDirectCalls && server.GRPCPort == "":
		return errors.New("Config.Server.AcceptsDirectCalls needs a port: set GRPCPort (server.grpc_port)")
	}
	return nil
}

func copyOf(metadata map[string]string) map[string]string {
	if len(metadata) == 0 {
		return nil
	}
	copied := make(map[string]string, len(metadata))
	for key, value := range metadata {
		copied[key] = value
	}
	return copied
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

type standardLogger struct{}

func (standardLogger) Warn(message string, arguments ...any)  { logLine("WARN", message, arguments) }
func (standardLogger) Error(message string, arguments ...any) { logLine("ERROR", message, arguments) }

func logLine(level, message string, arguments []any) {
	for ; len(arguments) >= 2; arguments = arguments[2:] {
		message += fmt.Sprintf(" %v=%q", arguments[0], fmt.Sprint(arguments[1]))
	}
	log.Println(level, message)
}
