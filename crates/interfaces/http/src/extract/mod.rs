//! Extracts the parts of a request for handlers. Invalid parts are refused with problem details.

mod at_most;
mod conditions;
mod due;
mod from_object;
mod page;
mod quotas;
mod settings;
mod values;

use std::sync::Arc;

use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use flotilla_client::{ErrorCode, bearer};
use flotilla_ingress::{BorrowedCredentials, CallerClient, OwnedCredentials, Rate};
use flotilla_net::RemoteCertificate;
use serde::de::DeserializeOwned;

use crate::body::ReadBody;
use crate::problem::{Problem, ProblemCode};
use crate::state::HttpState;

pub(crate) use self::at_most::AtMost;
pub(crate) use self::conditions::ConditionalCaller;
pub(crate) use self::due::{NoDelay, read_call_id, read_due};
pub(crate) use self::from_object::FromObject;
pub(crate) use self::page::PageQuery;
pub(crate) use self::quotas::{UncountedCaller, admit};
pub(crate) use self::settings::SettingsBody;
pub(crate) use self::values::{read_number, read_time, topic_name, work_name};

/// The default `Content-Type` of curl. It is treated as missing.
const CURL_DEFAULT_TYPE: &str = "application/x-www-form-urlencoded";

/// The authenticated caller. The request counts against its quota.
pub(crate) struct Caller(pub(crate) Arc<CallerClient>);

/// Parts of the path.
pub(crate) struct InPath<T>(pub(crate) T);

/// Query parameters.
pub(crate) struct InQuery<T>(pub(crate) T);

/// A JSON body.
pub(crate) struct InBody<T>(pub(crate) T);

/// A JSON body, or the default if there is none.
pub(crate) struct InBodyIfAny<T>(pub(crate) T);

/// The token in `Authorization: Bearer …`.
pub(crate) fn token(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
    let Some(value) = headers.get(header::AUTHORIZATION) else {
        return Ok(None);
    };
    match value.to_str().ok().and_then(bearer) {
        Some(token) => Ok(Some(token)),
        None => Err(Problem::of_code(
            ErrorCode::Unauthenticated,
            "the Authorization header is not of the form `Bearer TOKEN`".to_owned(),
        )
        .without_token()),
    }
}

impl Caller {
    pub(crate) async fn authenticate(
        state: &HttpState,
        credentials: BorrowedCredentials<'_>,
    ) -> Result<Self, Problem> {
        let has_token = credentials.token.is_some();
        match state.callers.enter(credentials).await {
            Ok(caller) => Ok(Self(caller)),
            Err(error) if has_token => Err(error.into()),
            Err(error) => Err(Problem::from(error).without_token()),
        }
    }
}

impl Caller {
    /// Also counts the connection against the caller.
    async fn of_request(parts: &Parts, state: &HttpState) -> Result<Self, Problem> {
        let certificate = parts.extensions.get::<RemoteCertificate>();
        let credentials = BorrowedCredentials {
            token: token(&parts.headers)?,
            certificate,
        };
        let caller = Self::authenticate(state, credentials).await;
        match (certificate.map(RemoteCertificate::admission), &caller) {
            (Some(admission), Ok(_)) => admission.admit(),
            (Some(admission), Err(_)) => admission.refuse(),
            (None, _) => {}
        }
        let caller = caller?;
        if let Some(seat) = parts.extensions.get() {
            state.callers.allowance(&caller.0.principal).seat(seat)?;
        }
        Ok(caller)
    }
}

impl FromRequestParts<HttpState> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &HttpState) -> Result<Self, Problem> {
        conditions::refuse_all(parts)?;
        let caller = Self::of_request(parts, state).await?;
        admit(state, &caller.0, Rate::Requests, 1).await?;
        Ok(caller)
    }
}

/// For responses that can last longer than the credentials are valid.
impl FromRequestParts<HttpState> for OwnedCredentials {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &HttpState) -> Result<Self, Problem> {
        let certificate = parts.extensions.get::<RemoteCertificate>();
        Ok(Self {
            token: token(&parts.headers)?.map(Arc::from),
            certificate: certificate.cloned().unwrap_or_default(),
        })
    }
}

impl<T: DeserializeOwned + Send> FromRequestParts<HttpState> for InPath<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &HttpState) -> Result<Self, Problem> {
        let path = Path::from_request_parts(parts, state).await;
        let path: Result<Path<T>, PathRejection> = path;
        match path {
            Ok(Path(path)) => Ok(Self(path)),
            Err(rejection) => Err(Problem::invalid(format!("path: {}", rejection.body_text()))),
        }
    }
}

impl<T: DeserializeOwned> FromRequestParts<HttpState> for InQuery<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &HttpState) -> Result<Self, Problem> {
        let query = Query::from_request_parts(parts, state).await;
        let query: Result<Query<T>, QueryRejection> = query;
        match query {
            Ok(Query(query)) => Ok(Self(query)),
            Err(rejection) => Err(Problem::invalid(rejection.body_text())),
        }
    }
}

impl<T: DeserializeOwned> FromRequest<HttpState> for InBody<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &HttpState) -> Result<Self, Problem> {
        let body = read_json(request, state).await?;
        Ok(Self(read_body(&body.bytes)?))
    }
}

impl<T: Default + DeserializeOwned> FromRequest<HttpState> for InBodyIfAny<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &HttpState) -> Result<Self, Problem> {
        let body = read_json(request, state).await?;
        if body.bytes.trim_ascii().is_empty() {
            return Ok(Self(T::default()));
        }
        Ok(Self(read_body(&body.bytes)?))
    }
}

pub(crate) async fn read_json(request: Request, state: &HttpState) -> Result<ReadBody, Problem> {
    let (parts, body) = request.into_parts();
    if !is_json(&parts.headers) {
        return Err(Problem::new(
            ProblemCode::UnsupportedMediaType,
            "send JSON with Content-Type: application/json",
        ));
    }
    let (max, reason) = (
        state.config.body_bytes_max,
        "http.body_bytes_max of the node",
    );
    state.bodies.read(&parts.headers, body, max, reason).await
}

/// Serde refuses a repeated field, but keeps the last value of a repeated key of a map.
fn read_body<T: DeserializeOwned>(text: &[u8]) -> Result<T, Problem> {
    let body = read_object("body", text)?;
    let json = String::from_utf8_lossy(text);
    // This limits the depth of raw values, and so the memory of the search.
    flotilla_json::check_readable(&json).map_err(|error| invalid_json("body", text, &error))?;
    match flotilla_json::find_duplicate(&json) {
        Some(duplicate) => Err(Problem::invalid(format!("body: {duplicate}"))),
        None => Ok(body),
    }
}

/// Reads a JSON object. Arrays are refused, because serde would accept them as the values of the fields.
pub(crate) fn read_object<T: DeserializeOwned>(what: &str, text: &[u8]) -> Result<T, Problem> {
    if text.trim_ascii_start().first() == Some(&b'[') {
        return Err(Problem::invalid(format!("{what}: expected a JSON object")));
    }
    let parsed = serde_json::from_slice(text);
    parsed.map_err(|error| invalid_json(what, text, &error))
}

fn invalid_json(what: &str, text: &[u8], error: &serde_json::Error) -> Problem {
    let mut detail = format!("{what}: {}", flotilla_json::with_cause(text, error));
    if error.is_data() {
        let path = flotilla_json::path_of(text, error);
        if !path.is_empty() {
            detail.push_str(&format!(", in {path}"));
        }
    }
    Problem::invalid(detail)
}

/// Whether the media type of the body is JSON or missing.
fn is_json(headers: &HeaderMap) -> bool {
    media_type(headers).is_none_or(|kind| {
        kind == "application/json" || (kind.starts_with("application/") && kind.ends_with("+json"))
    })
}

/// The media type of the body, without parameters and in lower case. `None` if it is missing or the default of curl.
pub(crate) fn media_type(headers: &HeaderMap) -> Option<String> {
    let value = headers.get(header::CONTENT_TYPE)?;
    let text = String::from_utf8_lossy(value.as_bytes());
    let kind = text.split(';').next().unwrap_or_default();
    let kind = kind.trim().to_ascii_lowercase();
    (kind != CURL_DEFAULT_TYPE).then_some(kind)
}
