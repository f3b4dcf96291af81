//! The request and the response of a unary call.
//!
//! Only encoding and decoding know the types of the messages. Everything between them works on bytes, so it is compiled once.

use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use flotilla_protocol::{ApiError, Method, Rpc, WireMessage, call_unary};
use futures::future::BoxFuture;
use tonic::{Code, Request, Response, Status};

use crate::NodeChannel;

/// A request, or a [`Call`] with options.
pub(crate) trait IntoCall<'a> {
    type Response: WireMessage;

    fn into_call(self) -> EncodedCall<'a>;
}

/// A request of the type `R`, with options for sending it.
#[derive(Clone)]
pub(crate) struct Call<'a, R> {
    encoded: EncodedCall<'a>,
    request: PhantomData<fn() -> R>,
}

/// A call without its types.
#[derive(Clone)]
pub(crate) struct EncodedCall<'a> {
    method: Method,
    message: Message<'a>,
    sends_timeout: bool,
    is_optional: bool,
    explain: fn(Status) -> Status,
}

#[derive(Clone)]
enum Message<'a> {
    Fixed(Bytes),
    PerAttempt(Arc<dyn Fn(Duration) -> Bytes + Send + Sync + 'a>),
}

/// The encoded response. `None` only if the call is optional, and the node does not know it.
pub(super) type Encoded = Option<Bytes>;

/// Waits for a response, and decodes it as a `T`.
#[must_use = "the call is sent when it is awaited"]
pub(crate) struct ResponseFuture<'a, T, E> {
    encoded: BoxFuture<'a, Result<Encoded, E>>,
    response: PhantomData<fn() -> T>,
}

impl<'a, R: Rpc + WireMessage> Call<'a, R> {
    pub(crate) fn new(request: &R) -> Self {
        Self::with_message(Message::Fixed(request.to_bytes()))
    }

    /// Creates the request of each attempt from the timeout of that attempt.
    pub(crate) fn per_attempt(request: impl Fn(Duration) -> R + Send + Sync + 'a) -> Self {
        let encode = move |timeout| request(timeout).to_bytes();
        Self::with_message(Message::PerAttempt(Arc::new(encode)))
    }

    /// Does not tell the node how long the client waits.
    pub(crate) fn without_timeout_header(mut self) -> Self {
        self.encoded.sends_timeout = false;
        self
    }

    /// Replaces the error of each attempt, before the client decides whether to retry.
    pub(crate) fn map_error(mut self, explain: fn(Status) -> Status) -> Self {
        self.encoded.explain = explain;
        self
    }

    fn with_message(message: Message<'a>) -> Self {
        Self {
            encoded: EncodedCall::new(R::METHOD, message),
            request: PhantomData,
        }
    }
}

impl<'a, R: Rpc<Response: WireMessage> + WireMessage> IntoCall<'a> for R {
    type Response = R::Response;

    fn into_call(self) -> EncodedCall<'a> {
        EncodedCall::new(R::METHOD, Message::Fixed(self.to_bytes()))
    }
}

impl<'a, R: Rpc<Response: WireMessage>> IntoCall<'a> for Call<'a, R> {
    type Response = R::Response;

    fn into_call(self) -> EncodedCall<'a> {
        self.encoded
    }
}

impl<'a> EncodedCall<'a> {
    fn new(method: Method, message: Message<'a>) -> Self {
        Self {
            method,
            message,
            sends_timeout: true,
            is_optional: false,
            explain: |status| status,
        }
    }

    /// It is not an error if a node does not know the call.
    pub(super) fn optional(mut self) -> Self {
        self.is_optional = true;
        self
    }

    /// Sends one attempt.
    pub(super) fn send(
        &self,
        channel: NodeChannel,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Response<Encoded>, Status>> {
        let mut request = Request::new(match &self.message {
            Message::Fixed(bytes) => bytes.clone(),
            Message::PerAttempt(encode) => encode(timeout),
        });
        if self.sends_timeout {
            request.set_timeout(timeout);
        }
        let attempt = call_unary(channel, self.method, request);
        let is_optional = self.is_optional;
        let explain = self.explain;
        Box::pin(async move {
            match attempt.await {
                Ok(response) => Ok(response.map(Some)),
                Err(status) if is_optional && status.code() == Code::Unimplemented => {
                    Ok(Response::new(None))
                }
                Err(status) => Err(explain(status)),
            }
        })
    }
}

impl<'a, T, E> ResponseFuture<'a, T, E> {
    pub(super) fn new(encoded: BoxFuture<'a, Result<Encoded, E>>) -> Self {
        Self {
            encoded,
            response: PhantomData,
        }
    }
}

impl<T: WireMessage, E: From<ApiError>> Future for ResponseFuture<'_, T, E> {
    type Output = Result<T, E>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let encoded = ready!(self.encoded.as_mut().poll(context))?;
        Poll::Ready(decode(encoded.unwrap_or_default()))
    }
}

pub(super) fn decode<T: WireMessage, E: From<ApiError>>(bytes: Bytes) -> Result<T, E> {
    match T::from_bytes(bytes) {
        Ok(response) => Ok(response),
        Err(status) => Err(ApiError::from(status).into()),
    }
}
