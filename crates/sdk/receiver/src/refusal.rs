//! Responses that do not acknowledge a message.

use std::iter::successors;
use std::time::Duration;

use axum::BoxError;
use axum::http::header::{RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};

/// The header that says what happens to the message.
pub(crate) const DISPOSITION: HeaderName = HeaderName::from_static("x-kb-disposition");
/// The broker stores this much of a response with a dead letter.
const REASON_BYTES_MAX: usize = 1_024;

/// Why a message is not acknowledged, and what happens to it. The reason is the body of the response. The broker stores
/// it with a dead letter.
///
/// The operator `?` converts every error to [`Refusal::retry`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    status: StatusCode,
    header: Option<(HeaderName, HeaderValue)>,
    reason: String,
}

/// The reason of a refusal, as an extension of its response. The receiver logs it.
#[derive(Clone, Debug)]
pub(crate) struct Reason(pub(crate) String);

impl Refusal {
    /// The message is delivered again, as the retry policy of the subscription specifies.
    pub fn retry(reason: impl Into<BoxError>) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, reason)
    }

    /// The message is delivered again after this pause, rounded up to seconds. The broker takes this as a sign that the
    /// service is overloaded, and sends fewer messages at once.
    pub fn retry_after(pause: Duration, reason: impl Into<BoxError>) -> Self {
        let seconds = pause.as_secs() + u64::from(pause.subsec_nanos() > 0);
        Self::new(StatusCode::SERVICE_UNAVAILABLE, reason).with(RETRY_AFTER, seconds.into())
    }

    /// The message is discarded: it is neither delivered again nor stored as a dead letter.
    pub fn drop(reason: impl Into<BoxError>) -> Self {
        Self::disposed("drop", reason)
    }

    /// The message goes to the dead-letter topic, without further attempts.
    pub fn dead_letter(reason: impl Into<BoxError>) -> Self {
        Self::disposed("dead-letter", reason)
    }

    /// The request has no valid token. The challenge is that of RFC 6750.
    pub(crate) fn unauthorized(challenge: &'static str, reason: impl Into<BoxError>) -> Self {
        let challenge = HeaderValue::from_static(challenge);
        Self::new(StatusCode::UNAUTHORIZED, reason).with(WWW_AUTHENTICATE, challenge)
    }

    pub(crate) fn new(status: StatusCode, reason: impl Into<BoxError>) -> Self {
        let reason = reason.into();
        let mut text = reason.to_string();
        for source in successors(reason.source(), |&error| error.source()) {
            text = format!("{text}: {source}");
        }
        text.truncate(text.floor_char_boundary(REASON_BYTES_MAX));
        Self {
            status,
            header: None,
            reason: text,
        }
    }

    fn disposed(disposition: &'static str, reason: impl Into<BoxError>) -> Self {
        let disposition = HeaderValue::from_static(disposition);
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, reason).with(DISPOSITION, disposition)
    }

    fn with(self, name: HeaderName, value: HeaderValue) -> Self {
        Self {
            header: Some((name, value)),
            ..self
        }
    }
}

impl<E: Into<BoxError>> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self::retry(error)
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let mut response = (self.status, self.reason.clone()).into_response();
        response.headers_mut().extend(self.header);
        response.extensions_mut().insert(Reason(self.reason));
        response
    }
}
