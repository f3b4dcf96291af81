//! Lists of groups, jobs or services, collected from the leaders of all coordinators.
//!
//! For a coordinator without a majority, the first of its replicas that is not absent takes the place of the leader.

use std::time::Duration;

use flotilla_protocol::{ApiError, MissingMajority, Rpc, WireMessage};
use flotilla_raft::Coordinator;
use flotilla_types::{ErrorCode, NodeId, RaftGroupId};
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use tonic::Response;

use super::placement::coordinators_here;
use crate::core::majority;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

/// Number of coordinators that a response covers. The node that collects the responses uses it to check that
/// none is missing.
const COORDINATORS_HEADER: &str = "flotilla-coordinators";
/// Timeout for another node to list its groups or jobs.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time to wait until all coordinators have leaders.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum time for a new leader to apply everything that earlier leaders committed.
const SETTLE_TIMEOUT: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// An item of a list whose parts are on the leaders of all coordinators.
pub(crate) trait Listing: Sized + Send + 'static {
    /// The request to another node for its part.
    type Request: Rpc<Response: WireMessage> + WireMessage + Default;

    /// What the leader of a coordinator knows about the items besides the replicated state.
    type Source: Sync;

    fn request(_source: &Self::Source) -> Self::Request {
        Self::Request::default()
    }

    /// The items of one coordinator. `None` if this node cannot provide them yet.
    fn led(node: &Node, source: &Self::Source, coordinator: &Coordinator) -> Option<Vec<Self>>;

    /// The items of a coordinator without a majority, from this node's replica.
    fn copied(node: &Node, source: &Self::Source, coordinator: &Coordinator) -> Option<Vec<Self>> {
        Self::led(node, source, coordinator)
    }

    /// Reads the items of the coordinators that another node leads.
    fn read(response: Response<<Self::Request as Rpc>::Response>) -> Listed<Self>;
}

/// The items of some coordinators.
pub(crate) struct Listed<T> {
    pub(crate) parts: Vec<T>,
    pub(crate) coordinators: usize,
}

/// A coordinator without a majority.
struct Lost {
    group: RaftGroupId,
    missing: MissingMajority,
    /// The node whose copy is listed. `None` if all replicas are absent.
    copy: Option<NodeId>,
}

/// Returns the items of all coordinators, unordered and possibly repeated. If another node asks, returns only those of the
/// coordinators that this node leads.
pub(crate) async fn list_coordinated<T: Listing>(
    node: &Node,
    source: &T::Source,
    origin: &Origin,
) -> Result<Listed<T>, ApiError> {
    let deadline = Instant::now() + LIST_TIMEOUT;
    loop {
        let mut listed = list_led(node, source).await;
        let lost = lost_coordinators(node);
        let uses_copies = origin.accepts_copy() && !lost.is_empty();
        if uses_copies {
            add_copies(node, source, &lost, &mut listed);
        }
        if origin.local_only() {
            origin.add_response_header(COORDINATORS_HEADER, listed.coordinators.into());
            return Ok(listed);
        }
        let reader = Origin::node_with(origin.copy_note().filter(|_| uses_copies));
        let peers = node.raft.connected_peers().into_iter();
        let responses = join_all(peers.map(|peer| ask_for_list(node, source, peer, &reader))).await;
        for theirs in responses {
            let theirs: Listed<T> = theirs;
            listed.parts.extend(theirs.parts);
            listed.coordinators += theirs.coordinators;
        }
        let all = node.state().coordinators().len();
        let without_copy = lost.iter().filter(|lost| lost.copy.is_none()).count();
        if uses_copies && listed.coordinators + without_copy >= all {
            lost.iter().for_each(|lost| origin.note_copy(&lost.missing));
            return Ok(listed);
        }
        if listed.coordinators >= all {
            majority::note_if_missing(node, RaftGroupId::METADATA, origin);
            return Ok(listed);
        }
        if let Some(lost) = lost.first().filter(|_| !uses_copies) {
            return Err(lost.missing.error("a coordinator has no leader"));
        }
        if Instant::now() + RETRY_DELAY >= deadline {
            let message = format!(
                "{} of the {all} coordinators have no leader that this node can reach: retry when \
                 a majority of the nodes is available",
                all - listed.coordinators
            );
            let error = ApiError::new(ErrorCode::LeaderNotAvailable, message);
            return Err(match lost.first() {
                Some(lost) => majority::explain(node, lost.group, error),
                None => error,
            });
        }
        node.refuse_when_stopping()?;
        sleep(RETRY_DELAY).await;
    }
}

async fn list_led<T: Listing>(node: &Node, source: &T::Source) -> Listed<T> {
    let mut listed = Listed::default();
    for coordinator in coordinators_here(node) {
        // A former leader that does not know about the new one yet would be counted twice.
        let leadership = node.raft.confirmed_leadership(coordinator.raft_group());
        if leadership.and_then(|leadership| leadership.leader) != Some(node.id) {
            continue;
        }
        let settled = timeout(SETTLE_TIMEOUT, coordinator.wait_settled()).await;
        if !matches!(settled, Ok(Ok(()))) {
            continue;
        }
        if let Some(led) = T::led(node, source, &coordinator) {
            listed.coordinators += 1;
            listed.parts.extend(led);
        }
    }
    listed
}

fn lost_coordinators(node: &Node) -> Vec<Lost> {
    let state = node.state();
    let lost = state.coordinators().iter().filter_map(|placed| {
        let group = placed.raft_group;
        let mut missing = majority::missing(node, group)?;
        let absent = node.raft.absent_from(group);
        let copy = placed.replicas.iter().find(|id| !absent.contains(id));
        missing.is_incomplete = copy.is_none();
        Some(Lost {
            group,
            missing,
            copy: copy.copied(),
        })
    });
    lost.collect()
}

fn add_copies<T: Listing>(node: &Node, source: &T::Source, lost: &[Lost], listed: &mut Listed<T>) {
    let here = lost.iter().filter(|lost| lost.copy == Some(node.id));
    for coordinator in here.filter_map(|lost| node.raft.coordinator(lost.group)) {
        if let Some(copied) = T::copied(node, source, &coordinator) {
            listed.coordinators += 1;
            listed.parts.extend(copied);
        }
    }
}

async fn ask_for_list<T: Listing>(
    node: &Node,
    source: &T::Source,
    peer: NodeId,
    reader: &Origin,
) -> Listed<T> {
    let Ok(channel) = node.peers.channel(peer).await else {
        return Listed::default();
    };
    let request = Origin::ask_only(T::request(source), node.peers.cluster(), ASK_TIMEOUT);
    let request = reader.offer_copy(request);
    match call_peer(channel, request).await {
        Ok(response) => T::read(response),
        Err(status) => {
            let error = node.peers.failed_to_read(peer, &status);
            tracing::debug!(%peer, %error, "cannot get the groups or jobs of a node");
            Listed::default()
        }
    }
}

impl<T> Listed<T> {
    /// Reads the response of another node.
    pub(crate) fn read<M>(response: Response<M>, parts: impl FnOnce(M) -> Vec<T>) -> Self {
        let count = response.metadata().get(COORDINATORS_HEADER);
        let count = count.and_then(|count| count.to_str().ok()?.parse().ok());
        Self {
            coordinators: count.unwrap_or(0),
            parts: parts(response.into_inner()),
        }
    }
}

impl<T> Default for Listed<T> {
    fn default() -> Self {
        Self {
            parts: Vec::new(),
            coordinators: 0,
        }
    }
}
