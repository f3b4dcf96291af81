//! Middleware that completes the errors of all services.
//!
//! Each error gets details in a format that the client supports. It is counted on the node that returns it to
//! the client, not on a node that the call was forwarded to. Calls that exceed their deadline end with an error
//! here. A response that was read from a copy without a majority gets its header here, too.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use flotilla_protocol::{
    ApiError, ReadMode, expects_bare_detail, map_status, public_method, read_timeout,
    with_bare_detail,
};
use flotilla_types::ErrorCode;
use tokio::time::{Instant, timeout_at};
use tonic::codegen::{Body, Bytes, Service, StdError, http};
use tonic::service::Routes;
use tonic::{Code, Status};
use tower::Layer;

use crate::core::copy_note::CopyNote;
use crate::core::meters::{count_call, count_error};
use crate::core::unreadable::explain_refusal;

/// The callers of the services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Callers {
    Clients,
    /// The gateway of this node. It retries, and counts the errors that it returns to its clients.
    Gateway,
    /// Other nodes. They enforce the deadline and count the errors themselves.
    Nodes,
}

impl Callers {
    /// Whether an error of this request is counted here. Every request has its `Callers` attached.
    pub(crate) fn count_errors_of(extensions: &http::Extensions) -> bool {
        extensions.get() == Some(&Self::Clients)
    }
}

pub(crate) fn through(routes: Routes, callers: Callers) -> Routes {
    Routes::from(routes.into_axum_router().layer(StatusLayer(callers)))
}

#[derive(Clone)]
struct StatusLayer(Callers);

impl<S> Layer<S> for StatusLayer {
    type Service = WithStatus<S>;

    fn layer(&self, inner: S) -> WithStatus<S> {
        let callers = self.0;
        WithStatus { callers, inner }
    }
}

#[derive(Clone)]
struct WithStatus<S> {
    callers: Callers,
    inner: S,
}

impl<S, B, R> Service<http::Request<B>> for WithStatus<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>, Error = Infallible>,
    S::Future: Send + 'static,
    R: Body<Data = Bytes> + Default + Send + 'static,
    R::Error: Into<StdError>,
{
    type Response = http::Response<tonic::body::Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: http::Request<B>) -> Self::Future {
        request.extensions_mut().insert(self.callers);
        let is_counted = Callers::count_errors_of(request.extensions());
        let is_client = self.callers != Callers::Nodes;
        let mode = ReadMode::read(request.headers());
        let accepts_copy = mode.map_or(is_client, |mode| mode == ReadMode::Copy);
        let copy_note = accepts_copy.then(CopyNote::default);
        if let Some(note) = &copy_note {
            request.extensions_mut().insert(note.clone());
        }
        let is_bare = expects_bare_detail(request.headers());
        // This timer starts before that of the gRPC library, which would end the call with the status
        // "cancelled".
        let timeout = read_timeout(request.headers()).filter(|_| is_client);
        let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        let (began, method) = (
            Instant::now(),
            public_method(request.uri().path()).filter(|_| is_counted),
        );
        let responding = self.inner.call(request);
        Box::pin(async move {
            let Ok(mut response) = match deadline {
                None => responding.await,
                Some(deadline) => {
                    let responding = timeout_at(deadline, responding).await;
                    responding.unwrap_or_else(|_| Ok(too_late()))
                }
            };
            if let Some(missing) = copy_note.and_then(|note| note.get()) {
                missing.write(response.headers_mut());
            }
            if let Some(method) = method {
                let status = response.headers().get("grpc-status");
                count_call(
                    method,
                    status.map_or(Code::Ok, |status| Code::from_bytes(status.as_bytes())),
                    began.elapsed(),
                );
            }
            let response = map_status(explain_refusal(response), move |status| {
                // Errors without details come from services of other libraries.
                let has_details = !status.details().is_empty();
                if has_details && is_counted {
                    count_error(&ApiError::from_status(&status));
                }
                if has_details && is_bare {
                    with_bare_detail(&status)
                } else {
                    status
                }
            });
            Ok(response.map(tonic::body::Body::new))
        })
    }
}

fn too_late<R: Default>() -> http::Response<R> {
    let message = "the deadline of the call has passed: the request may still \
                   be applied";
    Status::from(ApiError::new(ErrorCode::Timeout, message)).into_http()
}

#[cfg(test)]
mod tests {
    use tower::ServiceExt;
    use tower::service_fn;

    use super::*;

    /// The status of a call whose service returns an error, or does not respond.
    async fn call(responds: bool, headers: &[(&'static str, &'static str)]) -> Status {
        let service = service_fn(move |_: http::Request<()>| async move {
            if !responds {
                std::future::pending::<()>().await;
            }
            let error = ApiError::new(ErrorCode::UnknownTopic, "there is none");
            Ok(Status::from(error).into_http::<tonic::body::Body>())
        });
        let mut request = http::Request::new(());
        for (name, value) in headers {
            let value = http::HeaderValue::from_static(value);
            request.headers_mut().insert(*name, value);
        }
        let service = StatusLayer(Callers::Clients).layer(service);
        let Ok(response) = service.oneshot(request).await;
        Status::from_header_map(response.headers()).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_ends_with_its_deadline() {
        let status = call(false, &[("grpc-timeout", "300m")]).await;
        assert_eq!(status.code(), Code::DeadlineExceeded);
        assert_eq!(ApiError::from_status(&status).code, ErrorCode::Timeout);
        let status = call(true, &[("grpc-timeout", "300m")]).await;
        assert_eq!(status.code(), Code::NotFound);
    }

    #[tokio::test]
    async fn error_details_use_format_of_client() {
        let expected = Status::from(ApiError::new(ErrorCode::UnknownTopic, "there is none"));
        let status = call(true, &[("user-agent", "grpc-go/1.80.0")]).await;
        assert_eq!(status.details(), expected.details());
        let status = call(true, &[("user-agent", "tonic/0.14.9")]).await;
        assert_eq!(status.details(), with_bare_detail(&expected).details());
    }
}
