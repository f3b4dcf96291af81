package kbpublisher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime/debug"
	"time"
)

const (
	// The largest record that Flotilla stores.
	defaultPayloadBytesMax = 8 << 20
	// How much of an error is in the answer.
	reasonBytesMax = 1024
	// When to ask again for a message that is being handled.
	busyPause = 5 * time.Second
)

// HandlerOption is an option of [Handler].
type HandlerOption func(*receiver) error

// receiver is the http.Handler of a subscription.
type receiver struct {
	handle          func(context.Context, Message) error
	secrets         [][]byte
	caller          *callerCheck
	authFile        string
	deliveries      *deliveries
	payloadBytesMax int64
	logger          *slog.Logger
}

// VerifySignature accepts only deliveries that are signed with one of the secrets, as in Standard Webhooks. A secret is
// written whsec_BASE64. The signature covers the payload, but not the X-KB headers, so use https as well.
//
// To rotate secrets without a failed delivery, give the old and the new one until the broker signs with the new one.
func VerifySignature(secrets ...string) HandlerOption {
	return func(r *receiver) error {
		if len(secrets) == 0 {
			return errors.New("VerifySignature has no secret")
		}
		for index, text := range secrets {
			secret, err := parseSecret(text)
			if err != nil {
				return fmt.Errorf("secret %d of VerifySignature: %w", index+1, err)
			}
			r.secrets = append(r.secrets, secret)
		}
		return nil
	}
}

// VerifyCaller accepts only deliveries with a bearer token of an allowed client.
//
// The function checks the token itself: signature, issuer, audience and expiry. It returns what the token says, or an
// error; one made by [RetryAfter] asks for a later attempt, for example while the keys of the issuer cannot be fetched.
// The client then needs the scope event-receive twice: in the token, where it may be written
// WORKLOAD.event-receive, and in allowed_clients of the auth file. See [AuthFile].
func VerifyCaller(workload string, verify func(ctx context.Context, token string) (Claims, error)) HandlerOption {
	return func(r *receiver) error {
		if verify == nil {
			return errors.New("VerifyCaller has no function")
		}
		r.caller = &callerCheck{workload: workload, verify: verify}
		return nil
	}
}

// AuthFile sets the file whose allowed_clients may deliver events, such as .kavak/auth/auth.production.yaml. Without
// it, [VerifyCaller] reads the file in .kavak/auth, if there is only one.
func AuthFile(path string) HandlerOption {
	return func(r *receiver) error {
		r.authFile = path
		return nil
	}
}

// Deduplicate remembers the last messages that were handled with success, and acknowledges them without the function
// when they are delivered again. A message that is being handled is refused until its function has returned.
//
// A repeated message has the same webhook-id, which the signature covers. Nodes of the first release can use one id for
// several messages, so with their ids the message id, the publish time and the payload count too. Only if the sender sets
// no webhook-id, as KBroker does, is a message recognized by its topic and its message id.
//
// The memory is that of this handler: it does not outlive the process, and other processes have their own. A
// subscription that is rewound delivers messages again on purpose, so restart its consumers first.
func Deduplicate(messages int) HandlerOption {
	return func(r *receiver) error {
		if messages < 1 {
			return fmt.Errorf("Deduplicate needs at least 1 message, not %d", messages)
		}
		r.deliveries = newDeliveries(messages)
		return nil
	}
}

// MaxPayloadBytes refuses larger payloads. Without it, 8 MiB are accepted, which is the largest record of Flotilla.
func MaxPayloadBytes(max int64) HandlerOption {
	return func(r *receiver) error {
		if max < 1 {
			return fmt.Errorf("MaxPayloadBytes needs at least 1 byte, not %d", max)
		}
		r.payloadBytesMax = max
		return nil
	}
}

// Logger sets where failed deliveries are logged. Without it, that is [slog.Default].
func Logger(logger *slog.Logger) HandlerOption {
	return func(r *receiver) error {
		r.logger = logger
		return nil
	}
}

// Handler returns an [http.Handler] that receives the messages of a subscription. The function is called for each
// message, by many goroutines at once. Messages may come more than once and in any order.
//
// If the function returns nil, the message is acknowledged. If it returns an error, the message is delivered again
// later, unless the error was made by [Drop], [DeadLetter] or [RetryAfter]. A panic counts as an error. The text of the
// error is sent to the broker, which keeps it as the reason.
//
// Handler panics if an option makes no sense or the auth file cannot be read. [NewHandler] returns an error instead.
func Handler(handle func(context.Context, Message) error, options ...HandlerOption) http.Handler {
	handler, err := NewHandler(handle, options...)
	if err != nil {
		panic(err)
	}
	return handler
}

// NewHandler is [Handler] with an error instead of a panic.
func NewHandler(handle func(context.Context, Message) error, options ...HandlerOption) (http.Handler, error) {
	if handle == nil {
		return nil, errors.New("kbpublisher: the handler has no function")
	}
	r := &receiver{handle: handle, payloadBytesMax: defaultPayloadBytesMax}
	for _, option := range options {
		if err := option(r); err != nil {
			return nil, fmt.Errorf("kbpublisher: %w", err)
		}
	}
	if r.caller != nil {
		allowed, err := readAllowedClients(r.authFile)
		if err != nil {
			return nil, err
		}
		r.caller.allowed = allowed
	} else if r.authFile != "" {
		return nil, errors.New("kbpublisher: AuthFile needs VerifyCaller, which checks the tokens")
	}
	return r, nil
}

// ServeHTTP answers one delivery.
func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	defer r.answerPanic(w, request)
	if request.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		http.Error(w, "deliveries are sent with POST", http.StatusMethodNotAllowed)
		return
	}
	if r.caller != nil {
		if err := r.caller.check(request); err != nil {
			r.refuseCaller(w, request, err)
			return
		}
	}
	payload, err := io.ReadAll(http.MaxBytesReader(w, request.Body, r.payloadBytesMax))
	if err != nil {
		status := http.StatusBadRequest
		var tooLarge *http.MaxBytesError
		if errors.As(err, &tooLarge) {
			status = http.StatusRequestEntityTooLarge
			err = fmt.Errorf("the payload has more than %d bytes (MaxPayloadBytes)", tooLarge.Limit)
		}
		r.refuse(w, request, err, status)
		return
	}
	if r.secrets != nil {
		if err := verifySignature(r.secrets, request.Header, payload, time.Now()); err != nil {
			r.refuse(w, request, err, http.StatusForbidden)
			return
		}
	}
	message, err := readMessage(request.Header, payload)
	if err != nil {
		r.refuse(w, request, err, http.StatusBadRequest)
		return
	}
	r.deliver(w, request, message)
}

// deliver calls the function, unless it need not handle the message.
func (r *receiver) deliver(w http.ResponseWriter, request *http.Request, message Message) {
	isSuccess := false
	if r.deliveries != nil && (message.WebhookID != "" || message.ID != "") {
		key := deliveryKey(message)
		switch r.deliveries.begin(key) {
		case deliveryHandled:
			w.WriteHeader(http.StatusOK)
			return
		case deliveryBusy:
			setRetryAfter(w, busyPause)
			http.Error(w, "the message is being handled", http.StatusConflict)
			return
		}
		defer func() { r.deliveries.end(key, isSuccess) }()
	}
	if err := r.handle(request.Context(), message); err != nil {
		r.refuse(w, request, err, http.StatusInternalServerError)
		return
	}
	isSuccess = true
	w.WriteHeader(http.StatusOK)
}

func (r *receiver) refuseCaller(w http.ResponseWriter, request *http.Request, err error) {
	status := http.StatusInternalServerError
	var caller *callerError
	if errors.As(err, &caller) {
		status = caller.status
		w.Header().Set("WWW-Authenticate", caller.challenge)
	}
	r.refuse(w, request, err, status)
}

// refuse logs why a delivery failed, and answers with the status or with the outcome in the error.
func (r *receiver) refuse(w http.ResponseWriter, request *http.Request, err error, status int) {
	r.log(request, slog.LevelWarn, "delivery failed", "error", err)
	writeError(w, err, status)
}

// answerPanic answers for a function that panicked.
func (r *receiver) answerPanic(w http.ResponseWriter, request *http.Request) {
	cause := recover()
	if cause == nil {
		return
	}
	if cause == http.ErrAbortHandler {
		// The function wants the connection closed, which counts as a failed delivery too.
		panic(cause)
	}
	r.log(request, slog.LevelError, "delivery panicked", "panic", cause, "stack", string(debug.Stack()))
	http.Error(w, "the handler panicked", http.StatusInternalServerError)
}

func (r *receiver) log(request *http.Request, level slog.Level, text string, facts ...any) {
	logger := r.logger
	if logger == nil {
		logger = slog.Default()
	}
	header := request.Header
	facts = append(facts, "topic", header.Get("X-KB-Topic"), "message_id", header.Get("X-KB-MessageID"),
		"attempt", header.Get("X-KB-Attempt"))
	logger.Log(request.Context(), level, text, facts...)
}
