//! The origin of a request: a client, or a node that forwards a client's request.
//!
//! A forwarding node adds headers to the call's metadata. If a client sends the same headers, they only reduce
//! its access.

use std::sync::Arc;
use std::time::Duration;

use flotilla_compute::Share;
use flotilla_protocol::{ApiError, MissingMajority, ReadMode};
use flotilla_types::{Defect, ErrorCode, Principal};
use parking_lot::Mutex;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Request, Response};

use crate::core::auth::ValidUntil;
use crate::core::auth::forwarded_caller::{self, HOPS};
use crate::core::cluster_identity::ClusterIdentity;
use crate::core::copy_note::CopyNote;
use crate::core::status_layer::Callers;
use crate::core::usage::Payer;

/// Respond from this node's own state, without asking other nodes.
const LOCAL_ONLY: &str = "flotilla-local-only";
/// Cluster id of the forwarding node.
const CLUSTER: &str = "flotilla-cluster";
/// Founding ID of the forwarding node, in decimal.
const FOUNDING: &str = "flotilla-founding";

/// A call is forwarded from the node that received it to a replica, and from there to the leader.
const HOPS_MAX: u8 = 2;

/// The forwarding information of a request, and its caller.
#[derive(Clone, Debug)]
pub(crate) struct Origin {
    hops: u8,
    local_only: bool,
    caller: Principal,
    valid_until: ValidUntil,
    counts_errors: bool,
    payer: Option<Payer>,
    /// `None` if reads must fail without a majority.
    copy_note: Option<CopyNote>,
    /// Only calls that a node handles from its own state have them.
    response_headers: Option<ResponseHeaders>,
}

/// The headers that a handler adds to its response. Clones share them.
#[derive(Clone, Debug, Default)]
struct ResponseHeaders(Arc<Mutex<MetadataMap>>);

impl Default for Origin {
    /// This node itself.
    fn default() -> Self {
        Self {
            hops: 0,
            local_only: false,
            caller: Principal::node(),
            valid_until: ValidUntil::FOREVER,
            counts_errors: false,
            payer: None,
            copy_note: None,
            response_headers: None,
        }
    }
}

impl Origin {
    pub(crate) fn of<T>(request: &Request<T>) -> Self {
        // The authentication layer has attached the caller. Without it, authentication is off, and everything
        // is allowed.
        let caller = request
            .extensions()
            .get::<Principal>()
            .cloned()
            .unwrap_or_else(Principal::node);
        let valid_until = request
            .extensions()
            .get::<ValidUntil>()
            .copied()
            .unwrap_or(ValidUntil::FOREVER);
        let headers = request.metadata();
        let hops = match headers.get(HOPS) {
            None => 0,
            // If the count is invalid, the request is not forwarded again, to prevent loops.
            Some(_) => text(headers, HOPS)
                .and_then(|text| text.parse().ok())
                .unwrap_or(HOPS_MAX),
        };
        let local_only = headers.contains_key(LOCAL_ONLY);
        Self {
            hops,
            local_only,
            caller,
            valid_until,
            counts_errors: Callers::count_errors_of(request.extensions()),
            payer: request.extensions().get().cloned(),
            copy_note: request.extensions().get().cloned(),
            response_headers: local_only.then(ResponseHeaders::default),
        }
    }

    /// A caller that another interface of this process has authenticated. That interface counts the errors.
    pub(crate) fn of_interface(caller: Principal, payer: Option<Payer>) -> Self {
        Self {
            caller,
            payer,
            ..Self::default()
        }
    }

    /// Fails if a node of another cluster has sent the request.
    pub(crate) fn check_cluster(
        headers: &MetadataMap,
        cluster: ClusterIdentity,
    ) -> Result<(), ApiError> {
        if let Some(theirs) = text(headers, CLUSTER)
            && theirs != cluster.to_string()
        {
            return Err(ApiError::new(
                ErrorCode::ClusterMismatch,
                format!(
                    "this node belongs to cluster {cluster}, but the caller belongs to {theirs}"
                ),
            ));
        }
        if let Some((theirs, ours)) = text(headers, FOUNDING).zip(cluster.founding)
            && theirs.parse() != Ok(ours.get())
            && !Defect::ForeignClusterAccepted.is_planted()
        {
            return Err(ApiError::new(
                ErrorCode::ClusterMismatch,
                "the data of the calling node belongs to another cluster with the same name, and clusters cannot be \
                 merged: run `flotilla doctor`",
            ));
        }
        Ok(())
    }

    /// Names the cluster of this node in a call to another one.
    pub(crate) fn name_cluster(headers: &mut MetadataMap, cluster: ClusterIdentity) {
        if let Ok(id) = AsciiMetadataValue::try_from(cluster.to_string()) {
            headers.insert(CLUSTER, id);
        }
        if let Some(founding) = cluster.founding {
            headers.insert(FOUNDING, AsciiMetadataValue::from(founding.get()));
        }
    }

    /// Whether this node counts the errors that it returns to the caller.
    pub(crate) fn counts_errors(&self) -> bool {
        self.counts_errors
    }

    /// The principal on whose behalf the request is made.
    pub(crate) fn caller(&self) -> &Principal {
        &self.caller
    }

    /// The account of the caller in the pool for computations.
    pub(crate) fn share(&self) -> Share {
        Share::of(&self.caller)
    }

    /// Set on the node that the client has called. Forwarded calls and those of workers do not count against rates.
    pub(crate) fn payer(&self) -> Option<&Payer> {
        self.payer.as_ref()
    }

    /// When the caller's credentials expire.
    pub(crate) fn valid_until(&self) -> ValidUntil {
        self.valid_until
    }

    /// Whether another node has forwarded the request. That node retries it itself.
    pub(crate) fn is_node(&self) -> bool {
        self.hops > 0
    }

    pub(crate) fn may_forward(&self) -> bool {
        self.hops < HOPS_MAX && !self.local_only
    }

    pub(crate) fn local_only(&self) -> bool {
        self.local_only
    }

    /// This node itself, for a read that accepts a copy and records it in `note`.
    pub(crate) fn node_with(copy_note: Option<CopyNote>) -> Self {
        Self {
            copy_note,
            ..Self::default()
        }
    }

    /// Lets reads use a copy if there is no majority, and records that in `copy_note`.
    pub(crate) fn accepting_copy(mut self, copy_note: CopyNote) -> Self {
        self.copy_note = Some(copy_note);
        self
    }

    pub(crate) fn copy_note(&self) -> Option<CopyNote> {
        self.copy_note.clone()
    }

    /// Whether a read may use a copy if there is no majority.
    pub(crate) fn accepts_copy(&self) -> bool {
        self.copy_note.is_some()
    }

    /// Makes the response say that it may be behind.
    pub(crate) fn note_copy(&self, missing: &MissingMajority) {
        if let Some(note) = &self.copy_note {
            note.add(missing);
        }
    }

    /// Set if this call has used a copy.
    pub(crate) fn missing_majority(&self) -> Option<MissingMajority> {
        self.copy_note.as_ref()?.get()
    }

    /// Lets the node that receives a forwarded read use its copy. Pass its response to [`Self::note_response`].
    pub(crate) fn offer_copy<T>(&self, mut request: Request<T>) -> Request<T> {
        if self.accepts_copy() {
            ReadMode::Copy.write(request.metadata_mut().as_mut());
        }
        request
    }

    pub(crate) fn note_response<T>(&self, response: Response<T>) -> T {
        if let Some(missing) = MissingMajority::read(response.metadata().as_ref()) {
            self.note_copy(&missing);
        }
        response.into_inner()
    }

    /// Adds a header to the response, if the request came from [`Self::ask_only`].
    pub(crate) fn add_response_header(&self, name: &'static str, value: AsciiMetadataValue) {
        if let Some(ResponseHeaders(headers)) = &self.response_headers {
            headers.lock().insert(name, value);
        }
    }

    /// The response with the headers that were added.
    pub(crate) fn respond<T>(&self, message: T) -> Response<T> {
        let mut response = Response::new(message);
        if let Some(ResponseHeaders(headers)) = &self.response_headers {
            *response.metadata_mut() = headers.lock().clone();
        }
        response
    }

    /// Creates the forwarded request. The other node has `timeout` to respond.
    pub(crate) fn forward<T>(
        &self,
        message: T,
        cluster: ClusterIdentity,
        timeout: Duration,
    ) -> Request<T> {
        let mut request = self.forward_stream(message, cluster);
        request.set_timeout(timeout);
        request
    }

    /// Like [`Self::forward`], without a timeout, for streams that the client ends.
    pub(crate) fn forward_stream<T>(&self, message: T, cluster: ClusterIdentity) -> Request<T> {
        let mut request = Request::new(message);
        let headers = request.metadata_mut();
        headers.insert(HOPS, AsciiMetadataValue::from(u16::from(self.hops) + 1));
        Self::name_cluster(headers, cluster);
        forwarded_caller::write(&self.caller, self.valid_until, headers);
        request
    }

    /// Creates a request that the other node handles from its own state.
    pub(crate) fn ask_only<T>(
        message: T,
        cluster: ClusterIdentity,
        timeout: Duration,
    ) -> Request<T> {
        let mut request = Self::default().forward(message, cluster, timeout);
        let headers = request.metadata_mut();
        headers.insert(LOCAL_ONLY, AsciiMetadataValue::from_static("1"));
        request
    }
}

fn text<'a>(headers: &'a MetadataMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

#[cfg(test)]
mod tests {
    use flotilla_types::{ClusterId, FoundingId};

    use super::*;

    const CLUSTER_ID: ClusterIdentity = identity(7, 1);
    const TIMEOUT: Duration = Duration::from_secs(1);

    const fn identity(id: u8, founding: u64) -> ClusterIdentity {
        ClusterIdentity {
            id: ClusterId::new([id; 16]),
            founding: Some(FoundingId::new(founding)),
        }
    }

    fn accepted(request: &Request<()>) -> Origin {
        Origin::check_cluster(request.metadata(), CLUSTER_ID).unwrap();
        Origin::of(request)
    }

    #[test]
    fn call_is_forwarded_at_most_twice() {
        let client = accepted(&Request::new(()));
        assert!(!client.is_node() && client.may_forward());
        let first = accepted(&client.forward((), CLUSTER_ID, TIMEOUT));
        assert!(first.is_node() && first.may_forward());
        let second = accepted(&first.forward((), CLUSTER_ID, TIMEOUT));
        assert!(second.is_node() && !second.may_forward());
    }

    #[test]
    fn a_call_of_another_cluster_is_refused() {
        for other in [identity(8, 1), identity(7, 2)] {
            let request = Origin::default().forward((), other, TIMEOUT);
            let error = Origin::check_cluster(request.metadata(), CLUSTER_ID).unwrap_err();
            assert_eq!(error.code, ErrorCode::ClusterMismatch);
        }
    }

    #[test]
    fn local_only_request_is_not_forwarded() {
        let asked = Origin::ask_only((), CLUSTER_ID, TIMEOUT);
        let origin = accepted(&asked);
        assert!(origin.local_only() && !origin.may_forward());
    }

    #[test]
    fn invalid_hop_count_prevents_forwarding() {
        for nonsense in ["-1", "300", "two"] {
            let mut request = Request::new(());
            let value = AsciiMetadataValue::from_static(nonsense);
            request.metadata_mut().insert(HOPS, value);
            assert!(!accepted(&request).may_forward());
        }
    }
}
