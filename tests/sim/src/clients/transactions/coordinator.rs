//! What the broker does for the coordinator: it sends markers, and aborts transactions after their timeout.
//!
//! Leaders of partitions do not ask about their open transactions here, so nothing hides a marker that is missing.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_checker::history::{GroupOffsetRead, Offset as At};
use flotilla_state::groups::transactions::{
    ParticipantCommand, ParticipantStep, Participants, TransactionCommand, TransactionPhase,
    TransactionStatus, TransactionalId,
};
use flotilla_state::groups::{CoordinatorCommand, CoordinatorOutcome, CoordinatorState};
use flotilla_state::transaction::Marker;
use flotilla_types::{Defect, GroupId, RaftGroupId};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::caller::{ATTEMPTS, Caller};
use crate::calls::{Request, Response};
use crate::clients::{ClientContext, now};
use crate::record::Process;

pub(super) const TIMEOUT_MS: u32 = 500;
const ROUND_MS: u64 = 300;

/// Each transactional id commits offsets for a group with the same name.
pub(super) fn group_of(id: &TransactionalId) -> GroupId {
    GroupId::parse(id.as_str()).expect("invariant: a transactional id has the form of a group id")
}

/// `None` if the command is rejected, or its outcome is unknown.
pub(super) async fn command(
    caller: &mut Caller,
    command: TransactionCommand,
) -> Option<TransactionStatus> {
    let command = CoordinatorCommand::Transaction(command, now());
    match caller.coordinate(command).await? {
        CoordinatorOutcome::Transaction(Ok(status)) => status,
        _ => None,
    }
}

/// `None` if the step is rejected, or its outcome is unknown.
pub(super) async fn participate(caller: &mut Caller, command: ParticipantCommand) -> Option<()> {
    let command = CoordinatorCommand::Participant(command, now());
    let outcome = caller.coordinate(command).await?;
    (outcome == CoordinatorOutcome::Participant(Ok(()))).then_some(())
}

/// Stores the markers of the transaction of this id, if it has a verdict. `None` if some may be missing.
pub(super) async fn finish(caller: &mut Caller, id: &TransactionalId) -> Option<()> {
    let state = caller.look().await?;
    match &state.transactions().get(id)?.phase {
        TransactionPhase::Ending(ending, marker) => {
            mark(caller, &ending.participants, *marker).await
        }
        TransactionPhase::Idle | TransactionPhase::Open(_) => Some(()),
    }
}

async fn mark(caller: &mut Caller, participants: &Participants, marker: Marker) -> Option<()> {
    let gives_up = Defect::FinishBeforeMarkers.is_planted();
    let attempts = if gives_up { 1 } else { ATTEMPTS };
    for partition in &participants.partitions {
        let group = RaftGroupId::new(partition.index.get());
        let request = || Request::Mark(group, marker);
        let response = caller.call_with_copy(group, attempts, request).await;
        if !matches!(response, Some(Response::Marked)) && !gives_up {
            return None;
        }
    }
    for group in &participants.groups {
        let marking = ParticipantCommand {
            group: group.clone(),
            number: marker.number,
            producer: marker.producer,
            step: ParticipantStep::Mark(marker.verdict),
        };
        participate(caller, marking).await?;
    }
    let numbers = [marker.number].into();
    let finishing = CoordinatorCommand::Transaction(TransactionCommand::Finish { numbers }, now());
    caller.coordinate(finishing).await.map(drop)
}

/// Ends what producers have left behind. After the last transaction, it reads the offsets of all groups.
pub(super) async fn maintain(field: ClientContext, producers: Vec<JoinHandle<()>>) {
    let process = field.process();
    let mut caller = Caller::new(field);
    let mut first_seen = BTreeMap::new();
    let timeout = Duration::from_millis(TIMEOUT_MS.into());
    loop {
        caller.field.pause(ROUND_MS).await;
        let is_last = producers.iter().all(JoinHandle::is_finished);
        let Some(state) = caller.look().await else {
            continue;
        };
        let unfinished: Vec<_> = state.transactions().unfinished().collect();
        if is_last && unfinished.is_empty() {
            return read_final_offsets(&process, &state);
        }
        for (id, known) in unfinished {
            match &known.phase {
                TransactionPhase::Ending(ending, marker) => {
                    mark(&mut caller, &ending.participants, *marker).await;
                }
                TransactionPhase::Open(open) => {
                    let since = *first_seen.entry(open.number).or_insert_with(Instant::now);
                    if since.elapsed() >= timeout {
                        let abort = TransactionCommand::Abort {
                            id: id.clone(),
                            number: open.number,
                            spare: None,
                        };
                        command(&mut caller, abort).await;
                    }
                }
                TransactionPhase::Idle => {}
            }
        }
    }
}

fn read_final_offsets(process: &Process, state: &CoordinatorState) {
    for (id, _) in state.transactions().all() {
        let request = GroupOffsetRead {
            group: id.to_string(),
            is_final: true,
        };
        process.begin(request).ok(offset_of(state, id));
    }
}

pub(super) fn offset_of(state: &CoordinatorState, id: &TransactionalId) -> Option<At> {
    let committed = state.group(&group_of(id))?.offsets().values().next()?;
    Some(At::new(committed.offset.get()))
}
