//! ShareAcknowledge, and the acknowledgements that come with a ShareFetch.
//!
//! Kafka applies those of a partition all or nothing. Here the valid ones are applied, and the partition has the error of the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::internal::share_groups::{
    self, Action, QUEUE_LEASES_MAX, SettleRequest, Settlement, SettlementOutcome, ShareLeader,
};
use flotilla_client::{Client, ClientError, ErrorCode, NodeId};
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::AclOperation;
use tokio::time::Instant;

use super::sessions::SessionHead;
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::handlers::acl_checks;
use crate::handlers::cluster::{Broker, NO_NODE, number, write_broker};
use crate::handlers::response_error::{ResponseError, write_error};
use crate::handlers::{Call, Handled};
use crate::session::share::{PartitionKey, RecordPosition, ShareSession};

/// The client has found no record at the offset.
const GAP: i8 = 0;

/// The partitions of a request, each with its acknowledgements.
pub(super) type Acknowledgements = BTreeMap<PartitionKey, Vec<AcknowledgedRange>>;
pub(super) type PartitionErrors = BTreeMap<PartitionKey, ResponseError>;

pub(super) struct AcknowledgedRange {
    first: i64,
    last: i64,
    /// One for all offsets, or one for each.
    kinds: Vec<i8>,
}

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let head = SessionHead::read(request)?;
    let _renews = call.version >= 2 && request.bool()?;
    let acknowledgements = read(request)?;
    let mut slot = call.session.shares.session.lock().await;
    let settled = match head.advance(&mut slot) {
        _ if let Err(refusal) = head.check_acls(call) => Err(refusal),
        _ if head.opens() => Err(ResponseError::new(
            KafkaError::INVALID_SHARE_SESSION_EPOCH,
            "only a fetch opens a share session",
        )),
        Ok(session) => Ok((
            settle(call, client, session, &acknowledgements).await,
            session.lease_ms,
        )),
        Err(error) => Err(error),
    };
    head.finish(client, &mut slot).await;
    response.throttle_time();
    write_error(response, settled.as_ref().err());
    let partitions = acknowledgements
        .into_keys()
        .filter(|_| settled.is_ok())
        .collect();
    let (errors, lease_ms) = settled.unwrap_or_default();
    if call.version >= 2 {
        response.i32(lease_ms as i32);
    }
    write_partitions(response, partitions, &[], |response, partition| {
        write_error(response, errors.get(&partition));
        write_leader(response, None);
    });
    Ok(())
}

pub(super) fn read(request: &mut Reader) -> Read<Acknowledgements> {
    let range = |request: &mut Reader| {
        Ok(AcknowledgedRange {
            first: request.i64()?,
            last: request.i64()?,
            kinds: request.array(Reader::i8)?,
        })
    };
    let topics = request.structures(|request| {
        let topic = request.uuid()?;
        request.structures(|request| Ok(((topic, request.u32()?), request.structures(range)?)))
    })?;
    let mut acknowledgements = Acknowledgements::new();
    for (partition, ranges) in topics.into_iter().flatten() {
        acknowledgements
            .entry(partition)
            .or_default()
            .extend(ranges);
    }
    Ok(acknowledgements)
}

/// Writes the end of a response. `partitions` are sorted, and `fields` writes what follows the index of each.
pub(super) fn write_partitions(
    response: &mut Writer,
    partitions: Vec<PartitionKey>,
    leaders: &[Broker],
    mut fields: impl FnMut(&mut Writer, PartitionKey),
) {
    let topics: Vec<_> = partitions.chunk_by(|one, next| one.0 == next.0).collect();
    response.array(topics, |response, partitions| {
        response.uuid(partitions[0].0);
        response.array(partitions, |response, partition| {
            response.i32(partition.1.cast_signed());
            fields(response, *partition);
            response.end();
        });
        response.end();
    });
    response.array(leaders, |response, broker| {
        write_broker(response, broker);
        response.nullable_string(broker.rack.as_deref());
        response.end();
    });
    response.end();
}

/// Writes the node at which the client should fetch a partition from now on.
pub(super) fn write_leader(response: &mut Writer, leader: Option<&ShareLeader>) {
    response.i32(leader.map_or(NO_NODE, |leader| number(NodeId::new(leader.node))));
    response.i32(leader.map_or(-1, |leader| leader.epoch as i32));
    response.end();
}

/// The queue checks the records that the member holds. Kafka also refuses those that it does not hold.
async fn require_readable(call: &Call, client: &Client, topic: u128) -> Result<(), ResponseError> {
    if !call.session.local.uses_acls() {
        return Ok(());
    }
    match acl_checks::topic_name(call, client, topic).await {
        Ok(Some(name)) => {
            acl_checks::require(call, AclOperation::Read, AclTarget::Topic(name.as_str()))
        }
        Err(error) if !error.code().is_retryable() => Err(error.into()),
        Ok(None) | Err(_) => Ok(()),
    }
}

/// Returns when the outcomes are stored.
pub(super) async fn settle(
    call: &Call,
    client: &Client,
    session: &mut ShareSession,
    acknowledgements: &Acknowledgements,
) -> PartitionErrors {
    let mut errors = PartitionErrors::new();
    let mut by_queue: BTreeMap<Arc<str>, Vec<(RecordPosition, Action)>> = BTreeMap::new();
    for (&partition, ranges) in acknowledgements {
        if !ranges.is_empty()
            && let Err(refusal) = require_readable(call, client, partition.0).await
        {
            errors.insert(partition, refusal);
            continue;
        }
        if !are_valid(ranges) {
            let message = "acknowledgements must have ascending offsets, and one known type for all offsets or for each";
            errors.insert(
                partition,
                ResponseError::new(KafkaError::INVALID_REQUEST, message),
            );
            continue;
        }
        let mut kinds = ranges.iter().flat_map(|range| &range.kinds);
        if session.refuses_renewals && kinds.any(|kind| action_of(*kind) == Some(Action::Renew)) {
            let message = "the group allows no renewals: set share.renew.acknowledge.enable=true";
            errors.insert(
                partition,
                ResponseError::new(KafkaError::INVALID_RECORD_STATE, message),
            );
            continue;
        }
        for range in ranges {
            let mut missing = range.record_count();
            for (&position, held) in session
                .held
                .range((partition, range.first)..=(partition, range.last))
            {
                let kind = range.kind_at(position.1);
                missing -= u64::from(kind != GAP);
                let settlements = by_queue.entry(Arc::clone(&held.queue)).or_default();
                settlements.extend(action_of(kind).map(|action| (position, action)));
            }
            if missing > 0 {
                errors.insert(partition, not_held());
            }
        }
    }
    for (queue, actions) in by_queue {
        for actions in actions.chunks(QUEUE_LEASES_MAX) {
            settle_in(client, session, &queue, actions, &mut errors).await;
        }
    }
    // A client need not repeat an acknowledgement that has failed.
    if let Some(batch) = &mut session.batch {
        batch
            .awaited
            .retain(|(partition, _)| !errors.contains_key(partition));
    }
    if session.busy_since().is_none()
        && let Some(batch) = &mut session.batch
    {
        batch.pin = None;
    }
    errors
}

async fn settle_in(
    client: &Client,
    session: &mut ShareSession,
    queue: &str,
    actions: &[(RecordPosition, Action)],
    errors: &mut PartitionErrors,
) {
    let settlements = actions.iter().map(|(position, action)| Settlement {
        receipt: session.held[position].receipt.clone(),
        action: (*action).into(),
        ..Settlement::default()
    });
    let request = SettleRequest {
        queue: queue.to_owned(),
        settlements: settlements.collect(),
    };
    let response = match share_groups::call(client, &request).await {
        Ok(response) => response,
        // The session keeps the receipts, so that the client can try again.
        Err(error) => {
            let error = settlement_error(&error);
            for ((partition, _), _) in actions {
                errors.entry(*partition).or_insert_with(|| error.clone());
            }
            return;
        }
    };
    session.lease_ms = response.lease_ms;
    let expires = Instant::now() + Duration::from_millis(response.lease_ms.into());
    for ((position, action), outcome) in actions.iter().zip(response.outcomes()) {
        if outcome != SettlementOutcome::Settled {
            errors.entry(position.0).or_insert_with(not_held);
        } else if let Some(batch) = &mut session.batch
            && batch.awaited.contains(position)
        {
            batch.has_progress |= matches!(action, Action::Accept | Action::Reject);
        }
        if *action != Action::Renew {
            session.held.remove(position);
        } else if let Some(held) = session.held.get_mut(position) {
            held.expires = expires;
        }
    }
}

impl AcknowledgedRange {
    fn offset_count(&self) -> u64 {
        self.last.abs_diff(self.first) + 1
    }

    /// The number of offsets that are not gaps.
    fn record_count(&self) -> u64 {
        match self.kinds[..] {
            [GAP] => 0,
            [_] => self.offset_count(),
            _ => self.kinds.iter().filter(|kind| **kind != GAP).count() as u64,
        }
    }

    fn kind_at(&self, offset: i64) -> i8 {
        match self.kinds[..] {
            [kind] => kind,
            _ => self.kinds[offset.abs_diff(self.first) as usize],
        }
    }
}

fn are_valid(ranges: &[AcknowledgedRange]) -> bool {
    let is_valid = |range: &AcknowledgedRange| {
        (0..=range.last).contains(&range.first)
            && [1, range.offset_count()].contains(&(range.kinds.len() as u64))
            && range.kinds.iter().all(|kind| action_of(*kind).is_some())
    };
    ranges.iter().all(is_valid) && ranges.is_sorted_by(|one, next| one.last < next.first)
}

/// A record that the client reports as a gap has not been processed, so it must come again.
const fn action_of(kind: i8) -> Option<Action> {
    match kind {
        1 => Some(Action::Accept),
        GAP | 2 => Some(Action::Release),
        3 => Some(Action::Reject),
        4 => Some(Action::Renew),
        _ => None,
    }
}

fn not_held() -> ResponseError {
    let message =
        "the member does not hold a record: its lease has expired, or was lost with a node";
    ResponseError::new(KafkaError::INVALID_RECORD_STATE, message)
}

fn settlement_error(error: &ClientError) -> ResponseError {
    let code = match error.code() {
        ErrorCode::PermissionDenied | ErrorCode::Unauthenticated => {
            KafkaError::TOPIC_AUTHORIZATION_FAILED
        }
        code if code.is_retryable() => KafkaError::REQUEST_TIMED_OUT,
        _ => KafkaError::INVALID_RECORD_STATE,
    };
    ResponseError::new(code, error.to_string())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn offset() -> impl Strategy<Value = i64> {
        prop_oneof![-1..6_i64, Just(i64::MIN), Just(i64::MAX)]
    }

    proptest! {
        #[test]
        fn a_valid_range_has_a_type_for_each_offset(first in offset(), last in offset(), kinds in prop::collection::vec(-1..6_i8, 0..4)) {
            let ranges = [AcknowledgedRange { first, last, kinds }];
            if are_valid(&ranges) {
                let [range] = &ranges;
                prop_assert!(range.record_count() <= range.offset_count());
                prop_assert!([first, last].into_iter().all(|offset| action_of(range.kind_at(offset)).is_some()));
            }
        }
    }
}
