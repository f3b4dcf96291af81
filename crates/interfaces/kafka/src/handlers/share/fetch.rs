//! ShareFetch: acknowledges records, and leases further ones from the queue of one topic.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_client::Client;
use flotilla_client::internal::share_groups::{
    QUEUE_RECEIVE_BYTES_MAX, QUEUE_RECEIVE_MESSAGES_MAX, SUBSCRIPTION_TOPICS_MAX,
};
use tokio::time::Instant;

use super::acknowledgements::{
    self, Acknowledgements, PartitionErrors, write_leader, write_partitions,
};
use super::leasing::{FetchLimits, Leased, lease};
use super::sessions::SessionHead;
use crate::codec::errors::KafkaError;
use crate::codec::reader::{Read, Reader};
use crate::codec::writer::Writer;
use crate::handlers::response_error::{ResponseError, write_error};
use crate::handlers::{Call, Handled};
use crate::limits::KAFKA_SESSION_PARTITIONS_MAX;
use crate::session::share::ShareSession;

/// It leaves time for a queue that moves, before the client gives up.
const WAIT_MAX: Duration = Duration::from_secs(10);

struct ShareFetch {
    head: SessionHead,
    limits: FetchLimits,
    partitions: Acknowledgements,
    forgotten: Vec<(u128, Vec<u32>)>,
}

#[derive(Default)]
struct Fetched {
    lease_ms: u32,
    leased: Leased,
    acknowledgement_errors: PartitionErrors,
}

pub(super) async fn handle(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let fetch = ShareFetch::read(request, call.version)?;
    let mut slot = call.session.shares.session.lock().await;
    let fetched = fetch.run(call, client, &mut slot).await;
    fetch.head.finish(client, &mut slot).await;
    response.throttle_time();
    write_error(response, fetched.as_ref().err());
    let named = fetch.partitions.keys().filter(|_| fetched.is_ok());
    let mut partitions: BTreeSet<_> = named.copied().collect();
    let fetched = fetched.unwrap_or_default();
    let mut leased = fetched.leased;
    partitions.extend(leased.acquired.keys().chain(leased.errors.keys()));
    response.i32(fetched.lease_ms as i32);
    write_partitions(
        response,
        partitions.into_iter().collect(),
        &leased.moves.brokers,
        |response, partition| {
            write_error(response, leased.errors.get(&partition));
            write_error(response, fetched.acknowledgement_errors.get(&partition));
            write_leader(response, leased.moves.leaders.get(&partition));
            let acquired = leased.acquired.remove(&partition).unwrap_or_default();
            response.bytes(acquired.batches);
            response.array(acquired.ranges, |response, range| {
                response.i64(range.first.cast_signed());
                response.i64(range.last.cast_signed());
                response.i16(range.attempt.try_into().unwrap_or(i16::MAX));
                response.end();
            });
        },
    );
    Ok(())
}

impl ShareFetch {
    fn read(request: &mut Reader, version: i16) -> Read<Self> {
        let head = SessionHead::read(request)?;
        let wait = Duration::from_millis(request.i32()?.max(0).unsigned_abs().into());
        let _bytes_min = request.i32()?;
        let bytes_max = request.i32()?.max(1).unsigned_abs();
        let mut records_max = request.i32()?.max(0).unsigned_abs();
        let _batch_size = request.i32()?;
        if version >= 2 {
            // The number of records is a strict limit in both modes.
            let _acquire_mode = request.i8()?;
            let only_renews = request.bool()?;
            if only_renews {
                records_max = 0;
            }
        }
        let arrived_at = Instant::now();
        Ok(Self {
            head,
            limits: FetchLimits {
                arrived_at,
                deadline: arrived_at + wait.min(WAIT_MAX),
                bytes_max: bytes_max.min(QUEUE_RECEIVE_BYTES_MAX),
                records_max: records_max.min(QUEUE_RECEIVE_MESSAGES_MAX),
            },
            partitions: acknowledgements::read(request)?,
            forgotten: request
                .structures(|request| Ok((request.uuid()?, request.array(Reader::u32)?)))?,
        })
    }

    async fn run(
        &self,
        call: &Call,
        client: &Client,
        slot: &mut Option<ShareSession>,
    ) -> Result<Fetched, ResponseError> {
        self.head.check_acls(call)?;
        if self.head.opens() {
            if self.partitions.values().any(|ranges| !ranges.is_empty()) {
                let message = "the first request of a share session cannot acknowledge records";
                return Err(ResponseError::new(KafkaError::INVALID_REQUEST, message));
            }
            self.head.open(call, client, slot).await?;
        }
        let session = self.head.advance(slot)?;
        self.update_partitions(session)?;
        let mut fetched = Fetched {
            acknowledgement_errors: acknowledgements::settle(
                call,
                client,
                session,
                &self.partitions,
            )
            .await,
            ..Fetched::default()
        };
        if self.limits.records_max > 0 && !self.head.closes() {
            fetched.leased = lease(call, client, session, self.limits).await?;
        }
        fetched.lease_ms = session.lease_ms;
        Ok(fetched)
    }

    fn update_partitions(&self, session: &mut ShareSession) -> Result<(), ResponseError> {
        for &(topic, partition) in self.partitions.keys() {
            let topic = session.topics.entry(topic).or_default();
            if topic.partitions.insert(partition) {
                session.looked_up_at = None;
            }
        }
        for (topic, partitions) in &self.forgotten {
            if let Some(topic) = session.topics.get_mut(topic) {
                for partition in partitions {
                    topic.partitions.remove(partition);
                }
            }
        }
        session
            .topics
            .retain(|_, topic| !topic.partitions.is_empty());
        // Clients drop the acknowledgements for a partition that they now fetch from another node.
        if let Some(batch) = &mut session.batch {
            batch.awaited.retain(|((topic, partition), _)| {
                session
                    .topics
                    .get(topic)
                    .is_some_and(|topic| topic.partitions.contains(partition))
            });
        }
        let count: usize = session
            .topics
            .values()
            .map(|topic| topic.partitions.len())
            .sum();
        if count <= KAFKA_SESSION_PARTITIONS_MAX && session.topics.len() <= SUBSCRIPTION_TOPICS_MAX
        {
            return Ok(());
        }
        session.topics.clear();
        let message = format!(
            "a share session can have {SUBSCRIPTION_TOPICS_MAX} topics and {KAFKA_SESSION_PARTITIONS_MAX} partitions"
        );
        Err(ResponseError::new(KafkaError::INVALID_REQUEST, message))
    }
}
