// Package flotilla publishes to Flotilla, runs workers for its queues, and verifies its webhooks.
//
//	client, err := flotilla.NewClient(flotilla.Config{})
//	...
//	err = client.Work(ctx, "thumbnails", func(ctx context.Context, job flotilla.Job) error {
//		return resize(ctx, job.Value)
//	}, flotilla.Concurrency(8))
package flotilla

import (
	"context"
	"net/http"
	"time"

	"flotilla.example/clients/go/kbpublisher"
)

type (
	// Event is a message to publish.
	Event = kbpublisher.Event
	// Result says where an event is stored.
	Result = kbpublisher.Result
	// PublishError is a publish that a node has refused, or that no node has confirmed.
	PublishError = kbpublisher.Error
	// Delivery is a message that a webhook has received.
	Delivery = kbpublisher.Message
)

// Client is a client of one cluster, for any number of goroutines.
type Client struct {
	config    Config
	publisher *kbpublisher.Publisher
	nodes     *nodes
}

// NewClient reads the configuration. It does not connect.
func NewClient(config Config) (*Client, error) {
	config = config.withDefaults()
	if _, err := config.token(); err != nil {
		return nil, err
	}
	httpClient, err := config.httpClient()
	if err != nil {
		return nil, err
	}
	publisher, err := kbpublisher.NewPublisher(kbpublisher.URL(config.URL), kbpublisher.HTTPClient(httpClient))
	if err != nil {
		return nil, err
	}
	return &Client{config: config, publisher: publisher, nodes: &nodes{urls: publisher.URLs(), client: httpClient, token: config.token}}, nil
}

// Publish stores an event once, even if a node fails. It retries until the deadline of ctx, or else for 30 seconds.
func (c *Client) Publish(ctx context.Context, topic string, event Event) (Result, error) {
	ctx, err := c.authenticate(ctx)
	if err != nil {
		return Result{}, err
	}
	return c.publisher.Publish(ctx, topic, event)
}

// PublishAfter is like [Client.Publish], but the event reaches the topic after a delay.
func (c *Client) PublishAfter(ctx context.Context, topic string, event Event, delay time.Duration) (Result, error) {
	ctx, err := c.authenticate(ctx)
	if err != nil {
		return Result{}, err
	}
	return c.publisher.PublishAfter(ctx, topic, event, delay)
}

// PublishAt is like [Client.Publish], but the event reaches the topic at a time in the future.
func (c *Client) PublishAt(ctx context.Context, topic string, event Event, due time.Time) (Result, error) {
	ctx, err := c.authenticate(ctx)
	if err != nil {
		return Result{}, err
	}
	return c.publisher.PublishAt(ctx, topic, event, due)
}

// Webhook returns the endpoint of a push subscription. It calls handle only for deliveries that were signed with one
// of the secrets within five minutes. handle returns nil, an error, [Reject] or [RetryAfter], as for a job.
// [kbpublisher.NewHandler] has more options.
func Webhook(handle func(context.Context, Delivery) error, secrets ...string) (http.Handler, error) {
	return kbpublisher.NewHandler(handle, kbpublisher.VerifySignature(secrets...))
}

func (c *Client) authenticate(ctx context.Context) (context.Context, error) {
	token, err := c.config.token()
	if token == "" {
		return ctx, err
	}
	return kbpublisher.CtxWithAuthToken(ctx, token), nil
}
