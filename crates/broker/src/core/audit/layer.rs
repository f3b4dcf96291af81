//! Middleware that records the change which the dispatcher has noted, with the outcome of the call.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use flotilla_protocol::ApiError;
use flotilla_types::{ErrorCode, Principal, PrincipalKind};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tonic::codegen::{Service, http};
use tonic::service::Routes;
use tonic::{Code, Status};
use tower::layer::layer_fn;

use super::change::Change;
use super::log::AuditLog;
use crate::core::status_layer::Callers;

/// The change of one call, and its caller. The layer and the dispatcher share it.
#[derive(Clone, Default)]
pub(crate) struct Noted(Arc<Mutex<Option<(Principal, Change)>>>);

/// A call in progress. If it is cancelled, its change may still be made.
struct Call {
    log: Arc<AuditLog>,
    noted: Noted,
}

#[derive(Clone)]
struct Auditing<S> {
    log: Arc<AuditLog>,
    inner: S,
}

pub(crate) fn through(routes: Routes, log: Option<&Arc<AuditLog>>) -> Routes {
    let Some(log) = log.cloned() else {
        return routes;
    };
    let layer = layer_fn(move |inner| Auditing {
        log: Arc::clone(&log),
        inner,
    });
    Routes::from(routes.into_axum_router().layer(layer))
}

impl Noted {
    /// The change is recorded when the outcome of the call is known.
    pub(crate) fn set(&self, change: Change, extensions: &http::Extensions) {
        let caller = match extensions.get::<Principal>() {
            Some(caller) => Some(caller.clone()).filter(|one| one.kind() != PrincipalKind::Node),
            // Authentication is off, or the node does its own work.
            None => (extensions.get() == Some(&Callers::Clients)).then(Principal::anonymous),
        };
        *self.0.lock() = caller.map(|caller| (caller, change));
    }

    /// Replaces the description. `None` means that the call has changed nothing.
    pub(crate) fn amend(&self, amend: &dyn Fn(Change) -> Option<Change>) {
        let mut noted = self.0.lock();
        *noted = noted
            .take()
            .and_then(|(caller, change)| Some((caller, amend(change)?)));
    }
}

impl Call {
    /// The future completes when the entry is stored, or when that takes too long.
    fn record(&self, error: Option<ErrorCode>) -> Option<impl Future<Output = ()> + use<>> {
        let (caller, change) = self.noted.0.lock().take()?;
        // Clients repeat many calls that have changed nothing.
        if error.is_some_and(|code| code.is_definite() && code != ErrorCode::PermissionDenied) {
            return None;
        }
        self.log.record(&caller, change, error)
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        drop(self.record(Some(ErrorCode::ResultUnknown)));
    }
}

impl<S, B, R> Service<http::Request<B>> for Auditing<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>, Error = Infallible>,
    S::Future: Send + 'static,
    R: Send,
{
    type Response = http::Response<R>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: http::Request<B>) -> Self::Future {
        let call = Call {
            log: Arc::clone(&self.log),
            noted: Noted::default(),
        };
        request.extensions_mut().insert(call.noted.clone());
        let responding = self.inner.call(request);
        Box::pin(async move {
            let response = responding.await?;
            let status = Status::from_header_map(response.headers());
            let failure = status.filter(|status| status.code() != Code::Ok);
            let error = failure.map(|status| ApiError::from_status(&status).code);
            if let Some(stored) = call.record(error) {
                stored.await;
            }
            Ok(response)
        })
    }
}
