package kbpublisher

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	defaultURL = "http://127.0.0.1:7402"
	// A node that does not begin to answer within this time is asked again. The message id makes that safe.
	answerLimit = 10 * time.Second
	dialLimit   = 5 * time.Second
	// Connections to one node that are kept for the next publish. The default of net/http is 2, and a service that
	// publishes from many goroutines would open a connection for most events.
	idleConnectionsMax = 64
)

// urlVariables are the environment variables that have the address of a node. The first that is set counts.
var urlVariables = []string{"FLOTILLA_HTTP_URL", "KBROKER_URL"}

// Publisher sends events to a cluster. It may be used by many goroutines at once, and reuses its connections, so a
// program needs only one.
type Publisher struct {
	nodes      *nodes
	client     *http.Client
	needsToken bool
	sleep      func(context.Context, time.Duration) error
}

// Event is what is published.
type Event struct {
	// ID is the message id, with at most 256 bytes. Of all events of a topic with the same one, only the first is
	// stored. If it is empty, the event gets a random UUID.
	ID string
	// Payload is what consumers receive. []byte, json.RawMessage and string are sent as they are, anything else as
	// JSON.
	Payload any
	// Key is optional. Events with the same one are in the same partition, in order.
	Key string
	// Headers are optional. Consumers receive them under their names, in lower case. Content-Type replaces the media
	// type that is otherwise derived from the payload.
	Headers map[string]string
}

// Result says where an event is stored.
type Result struct {
	// MessageID is the id of the event: Event.ID, or the one that it was given.
	MessageID string
	// Partition and Offset are the place of the event in its topic. A scheduled event has none before it is due.
	Partition int32
	Offset    int64
	// Duplicate says that an event with this message id had been stored before. Partition and Offset are its place.
	Duplicate bool
	// ScheduledID identifies a scheduled event while it waits, for example in "flotilla scheduled cancel".
	ScheduledID string
}

// PublisherOption is an option of [NewPublisher].
type PublisherOption func(*publisherSettings)

type publisherSettings struct {
	url        string
	client     *http.Client
	configFile string
}

// URL sets the address of a node or of a load balancer, such as https://flotilla.example.com. Without it, the
// environment variables FLOTILLA_HTTP_URL and KBROKER_URL are looked at, and then http://127.0.0.1:7402 is used.
//
// Each can list several nodes of one cluster, separated by commas. The publisher uses the first one, and moves to the
// next one when a node fails.
func URL(address string) PublisherOption {
	return func(settings *publisherSettings) { settings.url = address }
}

// HTTPClient sets the client that sends the requests, for example one with certificates. Its Timeout limits one
// attempt, not all of them.
func HTTPClient(client *http.Client) PublisherOption {
	return func(settings *publisherSettings) { settings.client = client }
}

// ConfigFile sets the file that says whether publishes need a token. Without it, .kavak/config.yaml in the working
// directory is read if it exists.
func ConfigFile(path string) PublisherOption {
	return func(settings *publisherSettings) { settings.configFile = path }
}

// NewPublisher reads the configuration and returns a publisher. It does not connect: the first publish does.
func NewPublisher(options ...PublisherOption) (*Publisher, error) {
	var settings publisherSettings
	for _, option := range options {
		option(&settings)
	}
	urls, err := nodeURLs(settings.url)
	if err != nil {
		return nil, err
	}
	needsToken, err := readAuthEnabled(settings.configFile)
	if err != nil {
		return nil, err
	}
	return &Publisher{
		nodes:      &nodes{urls: urls},
		client:     withoutRedirects(settings.client),
		needsToken: needsToken,
		sleep:      sleep,
	}, nil
}

// Publish stores an event in a topic. When it returns without an error, a majority of the replicas have the event on
// disk.
//
// Where the node cannot be reached or is overloaded, the event is sent again until the deadline of the context, or for
// 30 seconds if it has none. A failure after the event was sent is an [*Error].
func (p *Publisher) Publish(ctx context.Context, topic string, event Event) (Result, error) {
	request, err := p.newRequest(ctx, "publish", topic, event)
	if err != nil {
		return Result{}, err
	}
	return p.send(ctx, request)
}

// URLs returns the addresses of the nodes, from the option or the environment.
func (p *Publisher) URLs() []string {
	return slices.Clone(p.nodes.urls)
}

// PublishScheduled stores an event that consumers receive after a delay in minutes. The node says which delays it
// accepts: KBroker's shortest is 5 minutes. Everything else is as with [Publisher.Publish].
func (p *Publisher) PublishScheduled(ctx context.Context, topic string, event Event, minutes int) (Result, error) {
	return p.schedule(ctx, topic, event, "X-KB-ScheduledMinutes", strconv.Itoa(minutes))
}

// PublishAfter is [Publisher.PublishScheduled] with any delay. Nodes of 0.3.0 and earlier refuse it.
func (p *Publisher) PublishAfter(ctx context.Context, topic string, event Event, delay time.Duration) (Result, error) {
	return p.schedule(ctx, topic, event, "Flotilla-Scheduled-After", fmt.Sprintf("%dms", delay.Milliseconds()))
}

// PublishAt is [Publisher.PublishScheduled] with a time, which must be in the future.
func (p *Publisher) PublishAt(ctx context.Context, topic string, event Event, due time.Time) (Result, error) {
	return p.schedule(ctx, topic, event, "Flotilla-Scheduled-At", strconv.FormatInt(due.UnixMilli(), 10))
}

func (p *Publisher) schedule(ctx context.Context, topic string, event Event, dueHeader, due string) (Result, error) {
	request, err := p.newRequest(ctx, "scheduled", topic, event)
	if err != nil {
		return Result{}, err
	}
	request.header.Set(dueHeader, due)
	// Without it, a retry would schedule the event again if it was canceled after the first attempt.
	request.header.Set("Flotilla-Call-ID", newUUID())
	return p.send(ctx, request)
}

// nodeURLs returns the addresses from the option or, if that is empty, from the environment.
func nodeURLs(address string) ([]string, error) {
	source := "the option URL"
	if address == "" {
		address, source = defaultURL, "the default"
		for _, variable := range urlVariables {
			if value := os.Getenv(variable); value != "" {
				address, source = value, variable
				break
			}
		}
	}
	urls := splitURLs(address)
	for index, text := range urls {
		name := source
		if len(urls) > 1 {
			name = fmt.Sprintf("address %d of %s", index+1, source)
		}
		var err error
		if urls[index], err = nodeURL(text, name); err != nil {
			return nil, err
		}
	}
	return urls, nil
}

// nodeURL returns the address of the node without a slash at its end.
func nodeURL(address, source string) (string, error) {
	parsed, err := url.Parse(address)
	if err != nil {
		// The text of the error repeats the address, which may have a password in it.
		return "", fmt.Errorf("kbpublisher: %s is not a URL: write it like %s", source, defaultURL)
	}
	var wrong string
	switch {
	case parsed.Scheme != "http" && parsed.Scheme != "https":
		wrong = "does not begin with http:// or https://"
	case parsed.Hostname() == "":
		wrong = "has no host"
	case parsed.User != nil:
		wrong = "has a user or a password: use CtxWithAuthToken instead"
	case strings.Contains(parsed.Host, ","):
		wrong = "has a comma in its host: begin each address with http:// or https://"
	case parsed.RawQuery != "" || parsed.Fragment != "":
		wrong = "has a query or a fragment"
	default:
		return strings.TrimRight(parsed.String(), "/"), nil
	}
	return "", fmt.Errorf("kbpublisher: the node's address %q (%s) %s", parsed.Redacted(), source, wrong)
}

// withoutRedirects returns a client that reports redirects instead of following them: a POST that is redirected
// often becomes a GET, which publishes nothing.
func withoutRedirects(given *http.Client) *http.Client {
	client := http.Client{}
	if given != nil {
		client = *given
	} else {
		client.Transport = newTransport()
	}
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &client
}

func newTransport() http.RoundTripper {
	standard, isStandard := http.DefaultTransport.(*http.Transport)
	if !isStandard {
		// The program has replaced it, for tests or for tracing, and wants to see these requests too.
		return http.DefaultTransport
	}
	transport := standard.Clone()
	transport.DialContext = (&net.Dialer{Timeout: dialLimit, KeepAlive: 30 * time.Second}).DialContext
	transport.MaxIdleConnsPerHost = idleConnectionsMax
	transport.ResponseHeaderTimeout = answerLimit
	return transport
}

func checkTopic(topic string) error {
	if topic == "" {
		return errors.New("kbpublisher: the name of the topic is empty")
	}
	if topic == "." || topic == ".." {
		// In a URL these would name another route.
		return fmt.Errorf("kbpublisher: %q is not the name of a topic", topic)
	}
	return nil
}
