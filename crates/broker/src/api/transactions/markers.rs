//! Sends the verdict of a transaction to all of its participants.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::internal::v1 as internal;
use flotilla_raft::Coordinator;
use flotilla_state::groups::transactions::{Participants, TransactionPhase, TransactionalId};
use flotilla_state::transaction::{Marker, TransactionNumber, Verdict};
use flotilla_types::{Defect, GroupId, PartitionId};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::TransactionService;
use crate::api::producers::store_marker;
use crate::core::call::route;
use crate::core::origin::Origin;

/// Number of markers of one transaction that are sent concurrently.
const MARKERS_IN_FLIGHT_MAX: usize = 256;
const RETRY_DELAY: Duration = Duration::from_millis(50);

enum Participant {
    Partition(PartitionId),
    Group(GroupId),
}

/// If the transaction of this id is ending, makes sure that its markers are sent. Returns its number, and a receiver that
/// becomes true when all of them are stored. It is closed before if this node stops leading the coordinator.
pub(super) fn send_markers(
    service: &TransactionService,
    coordinator: &Coordinator,
    id: &TransactionalId,
) -> Option<(TransactionNumber, watch::Receiver<bool>)> {
    coordinator.look(|state| {
        let phase = &state.transactions().get(id)?.phase;
        let TransactionPhase::Ending(transaction, marker) = phase else {
            return None;
        };
        let (delivery, sender) = service.progress.delivery(marker.number);
        if let Some((sender, this)) = sender.zip(service.this.upgrade()) {
            let participants = list(&transaction.participants);
            let task = deliver(this, coordinator.clone(), participants, *marker, sender);
            service.node.tasks.spawn(task);
        }
        Some((marker.number, delivery))
    })
}

fn list(participants: &Participants) -> Vec<Participant> {
    // The next owner of an input partition waits for its offset, so the groups come first.
    let groups = participants.groups.iter().cloned().map(Participant::Group);
    let partitions = participants.partitions.iter().copied();
    groups
        .chain(partitions.map(Participant::Partition))
        .collect()
}

/// Works in rounds, so that unavailable participants do not keep the others waiting for ever.
async fn deliver(
    service: Arc<TransactionService>,
    coordinator: Coordinator,
    mut unmarked: Vec<Participant>,
    marker: Marker,
    delivered: watch::Sender<bool>,
) {
    let began = Instant::now();
    loop {
        let round = stream::iter(unmarked)
            .map(|participant| mark(Arc::clone(&service), participant, marker))
            .buffer_unordered(MARKERS_IN_FLIGHT_MAX)
            .collect::<Vec<Option<Participant>>>()
            .boxed();
        let Some(failed) = service.node.stop.run_until_cancelled(round).await else {
            return;
        };
        unmarked = failed.into_iter().flatten().collect();
        if unmarked.is_empty() || Defect::FinishBeforeMarkers.is_planted() {
            service.meters.on_marked(marker.verdict, began.elapsed());
            delivered.send_replace(true);
            return;
        }
        if !coordinator.is_leader() {
            return;
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Returns the participant if it may not have stored the marker.
fn mark(
    service: Arc<TransactionService>,
    participant: Participant,
    marker: Marker,
) -> BoxFuture<'static, Option<Participant>> {
    Box::pin(async move {
        let stored = match &participant {
            Participant::Partition(id) => {
                Box::pin(store_marker(&service.node, id.topic, id.index, marker)).await
            }
            Participant::Group(group) => {
                let request = internal::MarkGroupRequest {
                    group_id: group.to_string(),
                    number: marker.number.get(),
                    producer_id: marker.producer.get(),
                    commits: marker.verdict == Verdict::Commit,
                };
                let marked = route(&*service, request, Origin::default()).await;
                marked.map(|_| ())
            }
        };
        let error = stored.err()?;
        tracing::debug!(transaction = %marker.number, %error, "cannot store a marker; retrying");
        Some(participant)
    })
}
