//! Background work on the leaders of coordinators, so that every transaction ends. A step that fails is repeated in the
//! next round.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_raft::Coordinator;
use flotilla_state::groups::transactions::{
    ParticipantCommand, ParticipantStep, TransactionCommand, TransactionPhase, TransactionalId,
};
use flotilla_state::transaction::TransactionNumber;
use flotilla_types::{GroupId, ProducerId};
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::TransactionService;
use super::led_id::{LedId, propose};
use super::markers::send_markers;
use super::offsets::propose_for_group;
use crate::core::coordinators::coordinators_here;
use crate::core::origin::Origin;

const TICK: Duration = Duration::from_millis(250);
/// Offsets that are pending for this long make their coordinator ask for the verdict.
const PENDING_INTERVAL: Duration = Duration::from_secs(5);
/// Interval at which unused transactional ids are forgotten.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);
/// Timeout of one step, so that a coordinator without a majority does not delay the others.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);
const PROPOSALS_IN_FLIGHT_MAX: usize = 128;

/// The unfinished transactions of a coordinator, by what they need.
#[derive(Default)]
struct Unfinished {
    all: Vec<TransactionNumber>,
    oldest: Duration,
    timed_out: Vec<(TransactionalId, TransactionNumber)>,
    unmarked: Vec<TransactionalId>,
    marked: BTreeSet<TransactionNumber>,
}

/// A transaction whose verdict a group waits for.
type Pending = (GroupId, TransactionNumber, ProducerId);

/// Runs until the node stops.
pub(crate) async fn maintain(service: Arc<TransactionService>) {
    let service = &*service;
    tokio::select! {
        () = service.node.stop.cancelled() => {}
        () = Box::pin(end_transactions(service)) => {}
        () = Box::pin(resolve_offsets(service)) => {}
        () = Box::pin(forget_ids(service)) => {}
    }
}

fn led_coordinators(service: &TransactionService) -> Vec<Coordinator> {
    let mut led = coordinators_here(&service.node);
    led.retain(Coordinator::is_leader);
    led
}

async fn end_transactions(service: &TransactionService) {
    loop {
        sleep(TICK).await;
        let searched_at = Instant::now();
        let (mut all, mut oldest, mut steps) = (HashSet::new(), Duration::ZERO, Vec::new());
        for coordinator in led_coordinators(service) {
            let unfinished = find_unfinished(service, &coordinator);
            all.extend(unfinished.all.iter().copied());
            oldest = oldest.max(unfinished.oldest);
            let step = Box::pin(advance(service, coordinator, unfinished));
            steps.push(timeout(STEP_TIMEOUT, step));
        }
        service.progress.retain(&all, searched_at);
        service.meters.unfinished.set(all.len() as f64);
        service.meters.oldest_seconds.set(oldest.as_secs_f64());
        join_all(steps).await;
    }
}

fn find_unfinished(service: &TransactionService, coordinator: &Coordinator) -> Unfinished {
    let now_ms = service.node.now().as_millis();
    let mut found = Unfinished::default();
    coordinator.look(|state| {
        for (id, known) in state.transactions().unfinished() {
            let Some(transaction) = known.transaction() else {
                continue;
            };
            let number = transaction.number;
            // The first measure outlasts changes of the leader, and the second a clock that is set back.
            let age_ms = now_ms.saturating_sub(transaction.opened_at.as_millis());
            let age = Duration::from_millis(u64::try_from(age_ms).unwrap_or(0));
            let age = age.max(service.progress.see(number));
            found.all.push(number);
            found.oldest = found.oldest.max(age);
            if let TransactionPhase::Open(_) = known.phase {
                if age >= Duration::from_millis(known.timeout_ms.into()) {
                    found.timed_out.push((id.clone(), number));
                }
            } else if service.progress.is_marked(number) {
                found.marked.insert(number);
            } else {
                found.unmarked.push(id.clone());
            }
        }
    });
    found
}

async fn advance(service: &TransactionService, coordinator: Coordinator, unfinished: Unfinished) {
    for id in &unfinished.unmarked {
        send_markers(service, &coordinator, id);
    }
    if !unfinished.marked.is_empty() {
        let numbers = unfinished.marked;
        try_to_propose(
            service,
            &coordinator,
            TransactionCommand::Finish { numbers },
        )
        .await;
    }
    for some in unfinished.timed_out.chunks(PROPOSALS_IN_FLIGHT_MAX) {
        let mut aborts = Vec::new();
        for (id, number) in some {
            aborts.push(time_out(service, &coordinator, id.clone(), *number));
        }
        join_all(aborts).await;
    }
}

async fn time_out(
    service: &TransactionService,
    coordinator: &Coordinator,
    id: TransactionalId,
    number: TransactionNumber,
) {
    let origin = Origin::default();
    let led = LedId {
        service,
        coordinator,
        id,
        origin: &origin,
    };
    if Box::pin(led.impose_abort(number)).await.is_ok() {
        service.meters.timed_out.increment(1);
        tracing::info!(transactional_id = %led.id, "a transaction has timed out, and is aborted");
    }
}

/// A group misses a marker if the offsets arrive much later than it, or if it was lost in a recovery.
async fn resolve_offsets(service: &TransactionService) {
    let mut before: HashSet<Pending> = HashSet::new();
    loop {
        sleep(PENDING_INTERVAL).await;
        let (mut now, mut steps) = (HashSet::new(), Vec::new());
        for coordinator in led_coordinators(service) {
            for pending in find_pending(&coordinator) {
                if before.contains(&pending) {
                    steps.push((coordinator.clone(), pending.clone()));
                }
                now.insert(pending);
            }
        }
        before = now;
        for some in steps.chunks(PROPOSALS_IN_FLIGHT_MAX) {
            let mut resolutions = Vec::new();
            for (coordinator, pending) in some {
                let resolution = Box::pin(resolve(service, coordinator, pending.clone()));
                resolutions.push(timeout(STEP_TIMEOUT, resolution));
            }
            join_all(resolutions).await;
        }
    }
}

fn find_pending(coordinator: &Coordinator) -> Vec<Pending> {
    let mut found = Vec::new();
    coordinator.look(|state| {
        for (id, group) in state.groups_in_use() {
            let pending = group.pending_transactions().into_iter();
            found.extend(pending.map(|(number, producer)| (id.clone(), number, producer)));
        }
    });
    found
}

async fn resolve(service: &TransactionService, coordinator: &Coordinator, pending: Pending) {
    let (group, number, producer) = pending;
    let Ok(Some(verdict)) = service.verdict_of(number).await else {
        return;
    };
    let command = ParticipantCommand {
        group,
        number,
        producer,
        step: ParticipantStep::Mark(verdict),
    };
    if let Err(error) = propose_for_group(service, coordinator, command).await {
        tracing::debug!(transaction = %number, %error, "cannot end pending offsets; retrying");
    }
}

async fn forget_ids(service: &TransactionService) {
    loop {
        sleep(EXPIRY_INTERVAL).await;
        let now = service.node.deletion_time().get();
        let before = now.minus_millis(service.node.config.transactional_id_expiry_ms);
        for coordinator in led_coordinators(service) {
            if coordinator.look(|state| state.transactions().has_idle(before)) {
                let forget = TransactionCommand::Forget { before };
                let _ = timeout(STEP_TIMEOUT, try_to_propose(service, &coordinator, forget)).await;
            }
        }
    }
}

async fn try_to_propose(
    service: &TransactionService,
    coordinator: &Coordinator,
    command: TransactionCommand,
) {
    if let Err(error) = propose(service, coordinator, command).await {
        tracing::debug!(group = %coordinator.raft_group(), %error, "cannot update transactions; retrying");
    }
}
