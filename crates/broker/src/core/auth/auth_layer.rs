//! Middleware that authenticates calls. Every call passes it before it reaches a service, and gets its caller
//! attached.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use flotilla_net::RemoteCertificate;
use flotilla_protocol::ApiError;
use flotilla_types::kafka_acl::CallContext;
use flotilla_types::{CallerCredentials, ErrorCode, Principal, bearer};
use tonic::Status;
use tonic::codegen::{Service, http};
use tonic::metadata::MetadataMap;
use tonic::service::Routes;
use tower::Layer;

use super::authenticator::Authenticator;
use super::forwarded_caller::{self, HOPS};
use super::valid_until::ValidUntil;

/// This call requires no authentication, so that every user can find out why a token is refused.
pub(super) const OPEN_TO_ALL: &str = "/flotilla.v1.Access/ExplainToken";

/// Authenticates clients by token, API key or certificate.
pub(crate) fn authenticate_clients(routes: Routes, authenticator: &Authenticator) -> Routes {
    through(routes, AuthLayer::Public(authenticator.clone()))
}

/// Trusts the callers that other nodes specify. Only nodes may reach these services.
pub(crate) fn accept_forwarded_callers(routes: Routes) -> Routes {
    through(routes, AuthLayer::Peers)
}

fn through(routes: Routes, auth_layer: AuthLayer) -> Routes {
    Routes::from(routes.into_axum_router().layer(auth_layer))
}

#[derive(Clone)]
enum AuthLayer {
    Public(Authenticator),
    Peers,
}

impl AuthLayer {
    async fn identify(
        &self,
        head: &mut http::request::Parts,
    ) -> Result<(Principal, ValidUntil), ApiError> {
        match self {
            Self::Public(_) if head.uri.path() == OPEN_TO_ALL => {
                Ok((Principal::anonymous(), ValidUntil::FOREVER))
            }
            Self::Public(authenticator) => {
                // Only nodes forward calls. Forwarded calls pass fewer checks, so clients must not set this
                // header.
                head.headers.remove(HOPS);
                let certificate = head.extensions.get::<RemoteCertificate>();
                let credentials = CallerCredentials {
                    token: token(&head.headers)?,
                    certificate: certificate.and_then(RemoteCertificate::identity),
                };
                let identified = authenticator.identify(credentials).await;
                match (certificate.map(RemoteCertificate::admission), &identified) {
                    (Some(admission), Ok(_)) => admission.admit(),
                    (Some(admission), Err(_)) => admission.refuse(),
                    (None, _) => {}
                }
                let (caller, valid_until) = identified?;
                let caller = match certificate {
                    Some(certificate) => certificate.add_subject(caller),
                    None => caller,
                };
                let context = CallContext::of_other_interface(
                    certificate.and_then(RemoteCertificate::address),
                );
                Ok((caller.in_context(context), valid_until))
            }
            Self::Peers => {
                let metadata = MetadataMap::from_headers(std::mem::take(&mut head.headers));
                let caller = forwarded_caller::read(&metadata);
                head.headers = metadata.into_headers();
                caller
            }
        }
    }
}

/// The token in `authorization: Bearer …`.
fn token(headers: &http::HeaderMap) -> Result<Option<&str>, ApiError> {
    let Some(value) = headers.get(http::header::AUTHORIZATION) else {
        return Ok(None);
    };
    match value.to_str().ok().and_then(bearer) {
        Some(token) => Ok(Some(token)),
        None => Err(ApiError::new(
            ErrorCode::Unauthenticated,
            "invalid `authorization` metadata: the required form is `Bearer TOKEN`",
        )),
    }
}

impl<S> Layer<S> for AuthLayer {
    type Service = AuthService<S>;

    fn layer(&self, inner: S) -> AuthService<S> {
        AuthService {
            auth_layer: self.clone(),
            inner,
        }
    }
}

#[derive(Clone)]
struct AuthService<S> {
    auth_layer: AuthLayer,
    inner: S,
}

impl<S, B, R> Service<http::Request<B>> for AuthService<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>, Error = Infallible>
        + Clone
        + Send
        + 'static,
    S::Future: Send,
    B: Send + 'static,
    R: Default,
{
    type Response = http::Response<R>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        // The instance that is ready must be used for this request.
        let next = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, next);
        let auth_layer = self.auth_layer.clone();
        Box::pin(async move {
            let (mut head, body) = request.into_parts();
            match auth_layer.identify(&mut head).await {
                Ok((principal, valid_until)) => {
                    head.extensions.insert(principal);
                    head.extensions.insert(valid_until);
                    inner.call(http::Request::from_parts(head, body)).await
                }
                Err(error) => Ok(Status::from(error).into_http()),
            }
        })
    }
}
