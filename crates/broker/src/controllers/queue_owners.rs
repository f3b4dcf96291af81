//! The jobs of queues, which differ from other jobs in two ways: an unreachable owner loses them early, and the leadership
//! of the progress topic follows the owner.

use flotilla_protocol::InternalUse;
use flotilla_state::groups::CoordinatorState;
use flotilla_state::metadata::{FormatLevel, MetadataState};
use flotilla_types::internal_names::job_owner_node;
use flotilla_types::{JobName, NodeId, WorkName};

use crate::api::stored_work::is_queue;
use crate::api::subscriptions::work_id;

/// Nodes of earlier releases give out leases for a whole session timeout, and move leaderships back to the first replica.
const LEVEL: FormatLevel = FormatLevel::new(4);

/// Whether this names the job and the progress topic of a queue. Always false below [`LEVEL`].
pub(super) fn belongs_to_queue(metadata: &MetadataState, name: &str) -> bool {
    let Some(InternalUse::Subscription(name)) = InternalUse::of(name) else {
        return false;
    };
    let id = WorkName::parse(name).map(work_id);
    metadata.format_level() >= LEVEL
        && id.is_ok_and(|id| metadata.work().get(&id).is_some_and(is_queue))
}

/// `None` unless a node owns the job.
pub(super) fn owning_node(coordinator: &CoordinatorState, job: &JobName) -> Option<NodeId> {
    let owner = coordinator.jobs().job(job)?.owner.as_ref()?;
    job_owner_node(&owner.client_name)
}
