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

// Config configures a [Broker]. Only Bootstrap is required.
type Config struct {
	// Bootstrap has the gRPC addresses of the nodes, as host:port. The broker uses no other nodes.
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
	// Address tells other services where to reach this process, see [Broker.Discover].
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
}

// Logger is the part of *slog.Logger that the broker uses. The arguments alternate between keys and values.
type Logger interface {
	Warn(message string, arguments ...any)
	Error(message string, arguments ...any)
}

// resolved validates the configuration and fills in the defaults.
func (c Config) resolved() (Config, error) {
	if len(c.Bootstrap) == 0 {
		return c, errors.New("Config.Bootstrap is empty: set it to the gRPC addresses of the nodes")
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
	return c, nil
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
