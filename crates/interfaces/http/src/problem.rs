//! Errors as problem details (RFC 9457), with a code that never changes its meaning.

use std::borrow::Cow;
use std::time::Duration;

use axum::Json;
use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use flotilla_client::{
    ApiError, ClientError, ErrorCode, ErrorReason, Offset, QUOTA_EXCEEDED, QuotaKind,
};
use flotilla_ingress::{AuthenticationError, told_errors};
use flotilla_types::{ErrorChain, NameError};
use serde::Serialize;
use utoipa::ToSchema;

const MEDIA_TYPE: &str = "application/problem+json";
/// The value of `Retry-After` if no better one is known, in seconds.
const RETRY_AFTER: u64 = 1;
/// The encodings of request bodies that the port accepts, in the format of `Accept-Encoding`.
pub(crate) const ACCEPTED_ENCODINGS: &str = "gzip, deflate, zstd";

/// The codes of errors that only the HTTP port returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProblemCode {
    BodyTimeout,
    BodyTooLarge,
    HostNotAllowed,
    IdempotencyKeyReused,
    MethodNotAllowed,
    NodeStarting,
    OriginNotAllowed,
    RouteNotFound,
    TlsRequired,
    UnsupportedEncoding,
    UnsupportedMediaType,
}

/// A refused request.
#[derive(Debug)]
pub(crate) struct Problem {
    status: StatusCode,
    /// Whether the request had no token.
    is_first_challenge: bool,
    retry_after_seconds: u64,
    body: Box<ProblemBody>,
}

/// The message of a problem, as an extension of its response. An interface with another format of errors uses it.
#[derive(Clone, Debug)]
pub(crate) struct ProblemMessage(pub(crate) String);

/// The error code of a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outcome(pub(crate) &'static str);

/// An error as problem details (RFC 9457).
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ProblemBody {
    /// URI of the problem type. Use `code` to identify the error.
    #[serde(rename = "type")]
    #[schema(example = "about:blank")]
    kind: &'static str,
    /// Short description of the error.
    title: Cow<'static, str>,
    /// HTTP status of the response.
    #[schema(minimum = 400, maximum = 599)]
    status: u16,
    /// Error code. Its meaning never changes.
    #[schema(example = "UNKNOWN_TOPIC")]
    code: &'static str,
    /// Details of the error, for people.
    detail: String,
    /// If true, the request was definitely not applied. If false, it may have been applied.
    definite: bool,
    /// If true, the same request can succeed later. Repeat a publish request without a message id only if `definite` is
    /// also true.
    retryable: bool,
    /// The exact cause if `code` is only the nearest one, such as `QUOTA_EXCEEDED` or `NO_HEALTHY_INSTANCE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
    /// The key of that quota, such as `write_bytes_per_second`.
    #[serde(skip_serializing_if = "Option::is_none")]
    quota: Option<&'static str>,
    /// The end of the partition, if `If-Match` has another offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    end_offset: Option<u64>,
}

impl ProblemCode {
    const fn as_str(self) -> &'static str {
        match self {
            Self::BodyTimeout => "BODY_TIMEOUT",
            Self::BodyTooLarge => "BODY_TOO_LARGE",
            Self::HostNotAllowed => "HOST_NOT_ALLOWED",
            Self::IdempotencyKeyReused => "IDEMPOTENCY_KEY_REUSED",
            Self::MethodNotAllowed => "METHOD_NOT_ALLOWED",
            Self::NodeStarting => "NODE_STARTING",
            Self::OriginNotAllowed => "ORIGIN_NOT_ALLOWED",
            Self::RouteNotFound => "ROUTE_NOT_FOUND",
            Self::TlsRequired => "TLS_REQUIRED",
            Self::UnsupportedEncoding => "UNSUPPORTED_ENCODING",
            Self::UnsupportedMediaType => "UNSUPPORTED_MEDIA_TYPE",
        }
    }

    const fn status(self) -> StatusCode {
        match self {
            Self::BodyTimeout => StatusCode::REQUEST_TIMEOUT,
            Self::BodyTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::IdempotencyKeyReused => StatusCode::UNPROCESSABLE_ENTITY,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::NodeStarting => StatusCode::SERVICE_UNAVAILABLE,
            Self::HostNotAllowed | Self::OriginNotAllowed => StatusCode::FORBIDDEN,
            Self::RouteNotFound => StatusCode::NOT_FOUND,
            Self::TlsRequired => StatusCode::BAD_REQUEST,
            Self::UnsupportedEncoding | Self::UnsupportedMediaType => {
                StatusCode::UNSUPPORTED_MEDIA_TYPE
            }
        }
    }

    const fn title(self) -> &'static str {
        match self {
            Self::BodyTimeout => "the request body did not arrive in time",
            Self::BodyTooLarge => "the request body is too large",
            Self::HostNotAllowed => "the node does not accept requests for this host name",
            Self::IdempotencyKeyReused => "the idempotency key was used with another body",
            Self::MethodNotAllowed => "the path does not support this method",
            Self::NodeStarting => "the node is starting",
            Self::OriginNotAllowed => "the node does not allow requests from pages of this origin",
            Self::RouteNotFound => "the path does not exist",
            Self::TlsRequired => "the port accepts TLS connections only",
            Self::UnsupportedEncoding => {
                "the content encoding of the request body is not supported"
            }
            Self::UnsupportedMediaType => "the path does not support this media type",
        }
    }

    const fn is_retryable(self) -> bool {
        matches!(self, Self::BodyTimeout | Self::NodeStarting)
    }
}

impl Problem {
    pub(crate) fn new(code: ProblemCode, detail: impl Into<String>) -> Self {
        let status = code.status();
        Self {
            status,
            is_first_challenge: false,
            retry_after_seconds: RETRY_AFTER,
            body: Box::new(ProblemBody {
                kind: "about:blank",
                title: code.title().into(),
                status: status.as_u16(),
                code: code.as_str(),
                detail: detail.into(),
                definite: true,
                retryable: code.is_retryable(),
                reason: None,
                quota: None,
                end_offset: None,
            }),
        }
    }

    /// An invalid parameter, header or body.
    pub(crate) fn invalid(detail: impl Into<String>) -> Self {
        Self::of_code(ErrorCode::InvalidArgument, detail.into())
    }

    pub(crate) fn of_name(error: NameError) -> Self {
        Self::of_code(error.code(), error.to_string())
    }

    pub(crate) fn of_code(code: ErrorCode, detail: String) -> Self {
        let status = status_of(code);
        Self {
            status,
            is_first_challenge: false,
            retry_after_seconds: RETRY_AFTER,
            body: Box::new(ProblemBody {
                kind: "about:blank",
                title: title_of(code),
                status: status.as_u16(),
                code: code.as_str(),
                detail,
                definite: code.is_definite(),
                retryable: code.is_retryable(),
                reason: None,
                quota: None,
                end_offset: None,
            }),
        }
    }

    /// Marks that the request had no token.
    pub(crate) fn without_token(mut self) -> Self {
        self.is_first_challenge = true;
        self
    }

    pub(crate) fn detail(&self) -> &str {
        &self.body.detail
    }

    pub(crate) fn with_detail(mut self, detail: String) -> Self {
        self.body.detail = detail;
        self
    }

    pub(crate) fn has_code(&self, code: ErrorCode) -> bool {
        self.body.code == code.as_str()
    }

    pub(crate) fn is_retryable(&self) -> bool {
        self.body.retryable
    }

    /// The value of `WWW-Authenticate` (RFC 6750, section 3). The body has the reason as text.
    fn challenge(&self) -> Option<&'static str> {
        match self.status {
            StatusCode::UNAUTHORIZED if self.is_first_challenge => {
                Some("Bearer realm=\"flotilla\"")
            }
            StatusCode::UNAUTHORIZED => Some("Bearer realm=\"flotilla\", error=\"invalid_token\""),
            _ if self.body.code == ErrorCode::PermissionDenied.as_str() => {
                Some("Bearer realm=\"flotilla\", error=\"insufficient_scope\"")
            }
            _ => None,
        }
    }

    fn blame_quota(&mut self, kind: QuotaKind, retry_after: Option<Duration>) {
        (self.body.reason, self.body.quota) = (Some(QUOTA_EXCEEDED), Some(kind.as_str()));
        if self.body.retryable && self.body.definite {
            self.status = StatusCode::TOO_MANY_REQUESTS;
            self.body.status = self.status.as_u16();
            self.body.title = "quota exceeded".into();
        }
        if let Some(delay) = retry_after {
            self.retry_after_seconds = delay.as_secs_f64().ceil() as u64;
        }
    }

    fn give_reason(&mut self, reason: ErrorReason) {
        self.body.reason = Some(reason.as_str());
        let (status, title) = match reason {
            ErrorReason::NoHealthyInstance => {
                self.body.retryable = true;
                (StatusCode::SERVICE_UNAVAILABLE, "no healthy instance")
            }
            ErrorReason::UnexpectedOffset => (StatusCode::PRECONDITION_FAILED, "unexpected offset"),
            ErrorReason::UnknownTransactionalId => {
                (StatusCode::NOT_FOUND, "unknown transactional id")
            }
            _ => return,
        };
        self.status = status;
        self.body.status = status.as_u16();
        self.body.title = title.into();
    }

    /// Marks that a part of the request was applied before the error.
    pub(crate) fn partly_applied(mut self) -> Self {
        self.body.definite = false;
        self
    }

    pub(crate) fn into_json(self) -> String {
        serde_json::to_string(&self.body).expect("invariant: a problem is JSON")
    }

    /// Returns the problem as a part of a response, and counts it.
    pub(crate) fn into_body(self) -> ProblemBody {
        self.count();
        *self.body
    }

    /// Counts an error that is returned to a client. Errors with codes that only the HTTP port has are not counted, and
    /// refusals by quotas have their own metric.
    fn count(&self) {
        if let Some(code) = ErrorCode::parse(self.body.code).filter(|_| self.body.quota.is_none()) {
            told_errors::count(code);
        }
    }
}

impl From<flotilla_compute::Panicked> for Problem {
    fn from(error: flotilla_compute::Panicked) -> Self {
        Self::of_code(ErrorCode::Internal, error.to_string())
    }
}

impl From<&ClientError> for Problem {
    fn from(error: &ClientError) -> Self {
        let mut problem = Self::of_code(error.code(), ErrorChain(error).to_string());
        problem.body.definite = error.is_definite();
        problem.body.retryable = error.is_retryable();
        problem.body.end_offset = error.actual_end().map(Offset::get);
        if let Some(reason) = error.reason() {
            problem.give_reason(reason);
        }
        if let Some(kind) = error.exceeded_quota() {
            problem.blame_quota(kind, error.api_error().and_then(ApiError::retry_after));
        }
        problem
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Self {
        Self::from(&error)
    }
}

impl From<AuthenticationError> for Problem {
    fn from(error: AuthenticationError) -> Self {
        match error {
            AuthenticationError::Starting => Self::new(
                ProblemCode::NodeStarting,
                "the node opens its data and joins its cluster: /health shows the progress",
            ),
            AuthenticationError::Refused(error) => error.into(),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let (status, code) = (self.status, self.body.code);
        let challenge = self.challenge();
        let is_surplus = self.body.quota == Some(QuotaKind::Connections.as_str());
        self.count();
        let message = ProblemMessage(self.body.detail.clone());
        let tag = self.body.end_offset.map(entity_tag);
        let mut response = (status, Json(self.body)).into_response();
        response.extensions_mut().insert(Outcome(code));
        response.extensions_mut().insert(message);
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
        if matches!(
            status,
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
        ) {
            headers.insert(header::RETRY_AFTER, self.retry_after_seconds.into());
        }
        if let Some(tag) = tag {
            headers.insert(header::ETAG, tag);
        }
        if let Some(challenge) = challenge {
            let challenge = HeaderValue::from_static(challenge);
            headers.insert(header::WWW_AUTHENTICATE, challenge);
        }
        if code == ProblemCode::UnsupportedEncoding.as_str() {
            let accepted = HeaderValue::from_static(ACCEPTED_ENCODINGS);
            headers.insert(header::ACCEPT_ENCODING, accepted);
        }
        if is_surplus {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        if code == ProblemCode::BodyTimeout.as_str() || code == ProblemCode::BodyTooLarge.as_str() {
            // The rest of the body is not read.
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }
}

/// The `ETag` of a partition that ends at this offset.
pub(crate) fn entity_tag(end: u64) -> HeaderValue {
    let tag = HeaderValue::from_str(&format!("\"{end}\""));
    tag.expect("invariant: a number is valid in a header")
}

/// The HTTP status of this error code.
const fn status_of(code: ErrorCode) -> StatusCode {
    match code {
        ErrorCode::BatchMalformed
        | ErrorCode::ChecksumMismatch
        | ErrorCode::ConfigInvalid
        | ErrorCode::InvalidArgument
        | ErrorCode::InvalidGroupId
        | ErrorCode::InvalidJobName
        | ErrorCode::InvalidTopicName
        | ErrorCode::SchemaInvalid
        | ErrorCode::UnknownCodec => StatusCode::BAD_REQUEST,
        ErrorCode::Unauthenticated => StatusCode::UNAUTHORIZED,
        ErrorCode::PermissionDenied => StatusCode::FORBIDDEN,
        ErrorCode::UnknownConnector
        | ErrorCode::UnknownGroup
        | ErrorCode::UnknownKey
        | ErrorCode::UnknownMember
        | ErrorCode::UnknownInstance
        | ErrorCode::UnknownNode
        | ErrorCode::UnknownPartition
        | ErrorCode::UnknownSchema
        | ErrorCode::UnknownScheduledMessage
        | ErrorCode::UnknownService
        | ErrorCode::UnknownSubscription
        | ErrorCode::UnknownTopic => StatusCode::NOT_FOUND,
        ErrorCode::ClusterMismatch
        | ErrorCode::ConnectorExists
        | ErrorCode::CoordinatorFull
        | ErrorCode::GroupFull
        | ErrorCode::GroupNotEmpty
        | ErrorCode::JobHeld
        | ErrorCode::InstanceExists
        | ErrorCode::KeyExists
        | ErrorCode::NotEnoughNodes
        | ErrorCode::OutOfOrderSequence
        | ErrorCode::ProducerFenced
        | ErrorCode::SchemaIncompatible
        | ErrorCode::SchemaRequired
        | ErrorCode::StaleGeneration
        | ErrorCode::StaleToken
        | ErrorCode::SubscriptionExists
        | ErrorCode::TopicExists
        | ErrorCode::TopicProtected
        | ErrorCode::UnknownProducer
        | ErrorCode::VersionConflict => StatusCode::CONFLICT,
        ErrorCode::BatchTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        ErrorCode::OffsetOutOfRange => StatusCode::RANGE_NOT_SATISFIABLE,
        ErrorCode::RecordInvalid => StatusCode::UNPROCESSABLE_ENTITY,
        ErrorCode::CorruptData | ErrorCode::Internal => StatusCode::INTERNAL_SERVER_ERROR,
        ErrorCode::DiskFull
        | ErrorCode::IdentityUnavailable
        | ErrorCode::LeaderNotAvailable
        | ErrorCode::NotLeader
        | ErrorCode::Overloaded
        | ErrorCode::ShuttingDown => StatusCode::SERVICE_UNAVAILABLE,
        ErrorCode::ResultUnknown | ErrorCode::Timeout => StatusCode::GATEWAY_TIMEOUT,
    }
}

/// The code as text: `UNKNOWN_TOPIC` is "unknown topic".
fn title_of(code: ErrorCode) -> Cow<'static, str> {
    code.as_str().replace('_', " ").to_ascii_lowercase().into()
}

/// The response for unknown paths.
pub(crate) async fn route_not_found(request: Request) -> Problem {
    let detail = format!(
        "{} {}: /openapi.json lists all paths",
        request.method(),
        request.uri().path()
    );
    Problem::new(ProblemCode::RouteNotFound, detail)
}

/// The response for known paths with another method. The router adds `Allow`.
pub(crate) async fn method_not_allowed(request: Request) -> Problem {
    let detail = format!("{} {}", request.method(), request.uri().path());
    Problem::new(ProblemCode::MethodNotAllowed, detail)
}
