//! The layer around the handler of a subscription.

use std::convert::Infallible;
use std::fmt;
use std::future::poll_fn;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use http_body_util::LengthLimitError;
use tower::{Layer, Service};

use crate::bearer::BearerTokens;
use crate::clock::now;
use crate::handled::Store;
use crate::identity::identity;
use crate::keyed_lock::KeyedLock;
#[cfg(feature = "oidc")]
use crate::oidc::AccessTokens;
use crate::refusal::{DISPOSITION, Reason};
use crate::signature::SigningSecrets;
use crate::{Message, Refusal};

/// When to try again if the store of handled messages fails.
const STORE_RETRY_DELAY: Duration = Duration::from_secs(5);

/// A layer that verifies requests of subscriptions, and gives their [`Message`] to the handler. Cheap to clone. Clones
/// share the memory of handled messages.
#[derive(Clone, Debug)]
pub struct Receiver {
    shared: Arc<Shared>,
}

/// A handler with a [`Receiver`] around it.
#[derive(Clone, Debug)]
pub struct ReceiverService<S> {
    inner: S,
    receiver: Receiver,
}

struct Shared {
    checks: Checks,
    /// The messages that were handled, and those that are being handled.
    repeats: Option<(Arc<dyn Store>, KeyedLock)>,
}

/// What a request must fulfil.
#[derive(Debug)]
pub(crate) struct Checks {
    pub(crate) signature: Option<SigningSecrets>,
    pub(crate) bearer: Option<BearerTokens>,
    #[cfg(feature = "oidc")]
    pub(crate) issuer: Option<AccessTokens>,
    pub(crate) body_bytes_max: usize,
}

impl Receiver {
    pub(crate) fn new(checks: Checks, repeats: Option<(Arc<dyn Store>, KeyedLock)>) -> Self {
        let shared = Shared { checks, repeats };
        Self {
            shared: Arc::new(shared),
        }
    }
}

impl<S> Layer<S> for Receiver {
    type Service = ReceiverService<S>;

    fn layer(&self, inner: S) -> ReceiverService<S> {
        let receiver = self.clone();
        ReceiverService { inner, receiver }
    }
}

impl<S> Service<Request> for ReceiverService<S>
where
    S: Service<Request, Response = Response, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
{
    type Response = Response;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        // The service that is ready handles the request, and a new one the next request.
        let new = self.inner.clone();
        let ready = mem::replace(&mut self.inner, new);
        let shared = Arc::clone(&self.receiver.shared);
        Box::pin(async move { Ok(shared.receive(request, ready).await) })
    }
}

impl Shared {
    async fn receive<S>(&self, request: Request, handler: S) -> Response
    where
        S: Service<Request, Response = Response, Error = Infallible>,
    {
        let (mut parts, body) = request.into_parts();
        let message = match self.checks.accept(&parts, body).await {
            Ok(message) => message,
            Err(refusal) => {
                let response = refusal.into_response();
                log(&response, None);
                return response;
            }
        };
        parts.extensions.insert(message.clone());
        let request = Request::from_parts(parts, Body::from(message.body.clone()));
        let response = self.handle_once(&message, request, handler).await;
        if !is_acknowledged(&response) {
            log(&response, Some(&message));
        }
        response
    }

    /// Calls the handler, unless the message was handled before.
    async fn handle_once<S>(&self, message: &Message, request: Request, handler: S) -> Response
    where
        S: Service<Request, Response = Response, Error = Infallible>,
    {
        let Some((handled, lock)) = &self.repeats else {
            return handle(request, handler).await;
        };
        // One receiver can serve several routes, each with the same topic.
        let identity = format!(
            "{} {}",
            request.uri().path(),
            identity(request.headers(), message)
        );
        let _guard = lock.wait(&identity).await;
        match handled.contains(&identity).await {
            Ok(true) => return StatusCode::OK.into_response(),
            Ok(false) => {}
            Err(error) => return Refusal::retry_after(STORE_RETRY_DELAY, error).into_response(),
        }
        let response = handle(request, handler).await;
        if is_acknowledged(&response)
            && let Err(error) = handled.insert(&identity).await
        {
            tracing::warn!(identity, %error, "a handled message is not remembered");
        }
        response
    }
}

impl Checks {
    pub(crate) fn verify_the_sender(&self) -> bool {
        #[cfg(feature = "oidc")]
        let has_issuer = self.issuer.is_some();
        #[cfg(not(feature = "oidc"))]
        let has_issuer = false;
        self.signature.is_some() || self.bearer.is_some() || has_issuer
    }

    async fn accept(&self, parts: &Parts, body: Body) -> Result<Message, Refusal> {
        if let Some(bearer) = &self.bearer {
            bearer.verify(&parts.headers)?;
        }
        #[cfg(feature = "oidc")]
        if let Some(issuer) = &self.issuer {
            issuer.verify(&parts.headers).await?;
        }
        let body = self.read(body).await?;
        if let Some(signature) = &self.signature {
            let verified = signature.verify(&parts.headers, &body, now());
            verified.map_err(|error| Refusal::new(StatusCode::FORBIDDEN, error))?;
        }
        Message::read(&parts.headers, body)
    }

    async fn read(&self, body: Body) -> Result<Bytes, Refusal> {
        to_bytes(body, self.body_bytes_max).await.map_err(|error| {
            let source = std::error::Error::source(&error);
            if source.is_some_and(|source| source.is::<LengthLimitError>()) {
                let reason = format!("the body is larger than {} bytes", self.body_bytes_max);
                return Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, reason);
            }
            Refusal::new(StatusCode::BAD_REQUEST, error)
        })
    }
}

/// Calls the handler. After a panic, the message is retried.
async fn handle<S>(request: Request, mut handler: S) -> Response
where
    S: Service<Request, Response = Response, Error = Infallible>,
{
    let mut handling = pin!(async move { handler.call(request).await });
    let response = poll_fn(|context| {
        let polled = catch_unwind(AssertUnwindSafe(|| handling.as_mut().poll(context)));
        polled.map_or(Poll::Ready(None), |polled| polled.map(Some))
    });
    match response.await {
        Some(Ok(response)) => response,
        None => Refusal::retry("the handler panicked").into_response(),
    }
}

fn is_acknowledged(response: &Response) -> bool {
    response.status().is_success() && !response.headers().contains_key(DISPOSITION)
}

fn log(response: &Response, message: Option<&Message>) {
    let reason = response.extensions().get::<Reason>();
    tracing::warn!(
        status = response.status().as_u16(),
        reason = reason.map(|reason| reason.0.as_str()),
        topic = message.map(|message| message.topic.as_str()),
        message_id = message.map(|message| message.id.as_str()),
        attempt = message.map(|message| message.attempt),
        "message refused"
    );
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Receiver")
            .field("checks", &self.checks)
            .field("deduplicates", &self.repeats.is_some())
            .finish()
    }
}
