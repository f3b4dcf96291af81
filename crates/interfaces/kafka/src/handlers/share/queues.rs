//! Looks up the queues of a share session, and the leaders of its partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::internal::share_groups::{
    self, OpenShareQueuesRequest, ShareLeader, ShareQueues,
};
use flotilla_client::{Client, ClientError, ErrorCode, NodeId, TopicId};
use tokio::time::Instant;

use super::acknowledgements::PartitionErrors;
use super::heartbeat::with_message;
use crate::codec::errors::KafkaError;
use crate::handlers::Call;
use crate::handlers::acl_checks;
use crate::handlers::cluster::{Broker, Brokers, number};
use crate::handlers::groups::accepted;
use crate::handlers::response_error::ResponseError;
use crate::session::share::{PartitionKey, ShareSession};
use crate::session::topic_ids::to_uuid;

/// After this time, the queues are looked up again. That needs no other node.
const LOOKUP_AGE_MAX: Duration = Duration::from_millis(100);
/// For this time, a new leader is announced instead of any records. librdkafka goes on fetching while it refreshes its metadata.
const ANNOUNCE_FOR: Duration = Duration::from_secs(1);

/// Why a topic gives no records.
pub(super) enum TopicFailure {
    /// The client sees an empty response, and asks again.
    Passing,
    OfPartitions(ResponseError),
    OfRequest(ResponseError),
}

/// Partitions of the session that other nodes lead.
#[derive(Default)]
pub(super) struct LeaderMoves {
    pub(super) leaders: BTreeMap<PartitionKey, ShareLeader>,
    pub(super) brokers: Vec<Broker>,
}

impl TopicFailure {
    /// `denial` is Kafka's code for a missing right.
    pub(super) fn of(error: &ClientError, denial: KafkaError) -> Self {
        match error.code() {
            ErrorCode::PermissionDenied if denial == KafkaError::GROUP_AUTHORIZATION_FAILED => {
                Self::OfRequest(ResponseError::new(denial, error.to_string()))
            }
            ErrorCode::PermissionDenied | ErrorCode::Unauthenticated => Self::OfPartitions(
                ResponseError::new(KafkaError::TOPIC_AUTHORIZATION_FAILED, error.to_string()),
            ),
            // The queue moves, or is gone. The next heartbeat creates it, or reports why it cannot.
            _ => {
                tracing::debug!(%error, "a share consumer gets no records");
                Self::Passing
            }
        }
    }

    /// Adds the failure to `errors`, or returns it if it concerns the whole request.
    pub(super) fn report(
        self,
        topic: u128,
        partitions: impl IntoIterator<Item = u32>,
        errors: &mut PartitionErrors,
    ) -> Result<(), ResponseError> {
        match self {
            Self::Passing => {}
            Self::OfPartitions(error) => errors.extend(
                partitions
                    .into_iter()
                    .map(|partition| ((topic, partition), error.clone())),
            ),
            Self::OfRequest(error) => return Err(error),
        }
        Ok(())
    }
}

/// Afterwards, only the topics that can give records have a queue. Topics that already have `errors` are left out.
pub(super) async fn look_up(
    call: &Call,
    client: &Client,
    session: &mut ShareSession,
    errors: &mut PartitionErrors,
) -> Result<(), ResponseError> {
    let is_complete =
        errors.is_empty() && session.topics.values().all(|topic| topic.queue.is_some());
    if is_complete
        && session
            .looked_up_at
            .is_some_and(|at| at.elapsed() < LOOKUP_AGE_MAX)
    {
        return Ok(());
    }
    session.watchable.clear();
    for (&uuid, topic) in &mut session.topics {
        topic.queue = None;
        if errors.range((uuid, 0)..=(uuid, u32::MAX)).next().is_some() {
            continue;
        }
        let request = OpenShareQueuesRequest {
            group_id: session.key.group.clone(),
            lists_watchable: session.watchable.is_empty(),
            ..OpenShareQueuesRequest::default()
        };
        match open(call, client, request, uuid).await {
            Ok(mut opened) => {
                topic.queue = opened.queues.pop();
                session.watchable.append(&mut opened.watchable);
                session.refuses_renewals = opened.refuses_renewals;
            }
            Err(failure) => failure.report(uuid, topic.partitions.iter().copied(), errors)?,
        }
        if let Some(queue) = &topic.queue {
            session.lease_ms = queue.lease_ms;
        }
    }
    session.looked_up_at = Some(Instant::now());
    Ok(())
}

/// The new leaders that the client must be told about. If it stays nevertheless, this node goes on serving their partitions.
///
/// A client that learns of a new leader drops its pending acknowledgements for that partition. So it must learn it between two
/// batches, and not whenever it happens to refresh its metadata.
pub(super) async fn take_moves(
    call: &Call,
    client: &Client,
    session: &mut ShareSession,
) -> LeaderMoves {
    let mut leaders = BTreeMap::new();
    for (&uuid, topic) in &session.topics {
        let others = topic.queue.iter().flat_map(|queue| &queue.other_leaders);
        for (&partition, &leader) in others {
            let is_ignored = topic
                .announced
                .get(&partition)
                .is_some_and(|(epoch, since)| {
                    *epoch == leader.epoch && since.elapsed() >= ANNOUNCE_FOR
                });
            if topic.partitions.contains(&partition) && !is_ignored {
                leaders.insert((uuid, partition), leader);
            }
        }
    }
    if leaders.is_empty() {
        return LeaderMoves::default();
    }
    match Brokers::read(call, client).await {
        Ok(known) => {
            leaders.retain(|_, leader| known.has(number(NodeId::new(leader.node))));
            for (&(uuid, partition), leader) in &leaders {
                let announced = &mut session.topics.entry(uuid).or_default().announced;
                if announced
                    .get(&partition)
                    .is_none_or(|(epoch, _)| *epoch != leader.epoch)
                {
                    announced.insert(partition, (leader.epoch, Instant::now()));
                }
            }
            LeaderMoves {
                leaders,
                brokers: known.brokers,
            }
        }
        Err(error) => {
            tracing::debug!(%error, "cannot tell a share consumer about new leaders");
            LeaderMoves::default()
        }
    }
}

async fn open(
    call: &Call,
    client: &Client,
    mut request: OpenShareQueuesRequest,
    topic: u128,
) -> Result<ShareQueues, TopicFailure> {
    let failure = |error| TopicFailure::of(&error, KafkaError::GROUP_AUTHORIZATION_FAILED);
    let unknown = || {
        TopicFailure::OfPartitions(ResponseError::new(
            KafkaError::UNKNOWN_TOPIC_ID,
            "there is no topic with this id",
        ))
    };
    let name = acl_checks::topic_name(call, client, topic).await;
    let name =
        name.map_err(|error| TopicFailure::of(&error, KafkaError::TOPIC_AUTHORIZATION_FAILED))?;
    request.topics = vec![name.ok_or_else(unknown)?.to_string()];
    let opened = share_groups::call(client, &request)
        .await
        .map_err(failure)?;
    accepted(opened.refusal).map_err(|error| TopicFailure::OfPartitions(with_message(error)))?;
    match opened.queues.first() {
        Some(queue) if to_uuid(TopicId::new(queue.topic_id)) == topic => Ok(opened),
        _ => Err(unknown()),
    }
}
