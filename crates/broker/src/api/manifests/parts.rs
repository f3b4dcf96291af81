//! `ApplyManifestInParts`: receives a manifest that exceeds the size of one message.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::limits::MANIFEST_BYTES_MAX;
use flotilla_protocol::v1::manifest_part::Part;
use flotilla_protocol::{ApiError, Method, Rpc, serve_manifest_parts, v1};
use flotilla_state::access::Resource;
use flotilla_types::ErrorCode;
use futures::TryFutureExt;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::{Request, Streaming};
use tower::service_fn;

use super::ManifestService;
use super::wanted::invalid;
use crate::core::audit::Change;
use crate::core::call::{
    Access, ApiService, Audit, Call, Local, LocalCall, StreamingCall, dispatch_stream,
};
use crate::core::origin::Origin;

/// Timeout for receiving all parts. Other large manifests wait meanwhile.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(60);

/// The response, with what the audit log must know about the request.
pub(crate) struct AppliedParts {
    response: v1::ApplyManifestResponse,
    is_dry_run: bool,
}

/// The call `ApplyManifestInParts`.
pub(crate) struct ManifestParts(Streaming<v1::ManifestPart>);

impl Rpc for ManifestParts {
    type Response = AppliedParts;

    const METHOD: Method = Method::APPLY_MANIFEST_IN_PARTS;
}

impl StreamingCall for ManifestParts {
    async fn serve(
        service: Arc<ManifestService>,
        request: http::Request<Body>,
    ) -> http::Response<Body> {
        let handler = service_fn(|request: Request<_>| {
            let applied = dispatch_stream(Arc::clone(&service), request.map(Self));
            applied.map_ok(|response| response.map(|applied| applied.response))
        });
        serve_manifest_parts(handler, request).await
    }
}

impl Call for ManifestParts {
    type Service = ManifestService;
    type Route = Local;

    /// The same as for `ApplyManifest`. A caller without any rule is refused before the second part is read.
    fn access(&self) -> Access<'_> {
        Access::PerItem
    }

    fn audit(&self) -> Audit {
        Audit::Entry(Change::new("ApplyManifest", Resource::Cluster))
    }

    fn amend_audit(change: Change, applied: &AppliedParts) -> Option<Change> {
        v1::ApplyManifestRequest::amend_audit(change, &applied.response)
            .filter(|_| !applied.is_dry_run)
    }
}

impl LocalCall for ManifestParts {
    async fn handle(
        mut self,
        service: &ManifestService,
        origin: Origin,
    ) -> Result<AppliedParts, ApiError> {
        let first = timeout(RECEIVE_TIMEOUT, next_part(&mut self.0)).await;
        let Part::Request(mut request) = first.map_err(|_| too_slow())?? else {
            return Err(invalid("the first part of a manifest must be the request"));
        };
        service.node().require_some_rule(&origin)?;
        // The semaphore is never closed.
        let _turn = service.receiving.acquire().await;
        if let Some(manifest) = &mut request.manifest {
            let received = timeout(RECEIVE_TIMEOUT, receive_rest(&mut self.0, manifest)).await;
            received.map_err(|_| too_slow())??;
        }
        let is_dry_run = request.dry_run;
        let response = service.apply(request, &origin).await?;
        Ok(AppliedParts {
            response,
            is_dry_run,
        })
    }
}

async fn receive_rest(
    parts: &mut Streaming<v1::ManifestPart>,
    manifest: &mut v1::Manifest,
) -> Result<(), ApiError> {
    let mut size = manifest.size();
    while size <= MANIFEST_BYTES_MAX {
        match next_part(parts).await? {
            Part::More(more) => {
                size += more.size();
                manifest.append(more);
            }
            Part::End(_) => return Ok(()),
            Part::Request(_) => {
                return Err(invalid(
                    "only the first part of a manifest may be the request",
                ));
            }
        }
    }
    Err(invalid(&format!(
        "the manifest is larger than {MANIFEST_BYTES_MAX} bytes: split it, and apply the parts without prune"
    )))
}

/// A stream that was cancelled also ends. With `prune`, its beginning must not be taken for the whole manifest.
async fn next_part(parts: &mut Streaming<v1::ManifestPart>) -> Result<Part, ApiError> {
    let cause = match parts.message().await {
        Ok(Some(v1::ManifestPart { part: Some(part) })) => return Ok(part),
        Ok(Some(_)) => "a part is empty".to_owned(),
        Ok(None) => "its end is missing".to_owned(),
        Err(status) => status.message().to_owned(),
    };
    Err(invalid(&format!(
        "the manifest is incomplete, and nothing was changed: {cause}"
    )))
}

fn too_slow() -> ApiError {
    let message = format!(
        "the manifest did not arrive within {} s, and nothing was changed: use a faster connection",
        RECEIVE_TIMEOUT.as_secs()
    );
    ApiError::new(ErrorCode::Overloaded, message)
}
