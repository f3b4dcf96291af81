//! Publishes records in batches, although callers send them one by one.
//!
//! ```text
//!   publish ─┬─ a producer: batches with sequence numbers, which can be repeated without duplicates
//!            └─ with a message id, or to a topic with a schema: a queue for each partition. One request at
//!               a time, and the next one contains all records that have arrived in the meantime
//! ```
//!
//! A batch can be refused because of one of its records. The other records must still be stored. A queue sends such a
//! batch again in parts and keeps the order. A producer cannot, because it has already sent later batches. Therefore
//! queues are used where refusals are likely. A record in a refused batch of the producer is sent again alone.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use flotilla_client::{
    ApiError, Client, ClientError, Delivery, ErrorCode, PartitionName, Producer, ProducerConfig,
    Publication, Published,
};
use flotilla_types::limits::PRODUCE_TIMEOUT_MS_MAX;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// Time for which a batch waits for more records while another batch of its partition is in flight.
const LINGER: Duration = Duration::from_millis(1);
/// Maximum number of waiting publications for each partition.
const WAITING_MAX: usize = 10_000;
/// Maximum number of publications in one request.
const REQUEST_PUBLICATIONS_MAX: usize = 1_000;
/// Interval at which a queue checks whether those from before an addition of partitions are empty.
const KEY_MOVE_INTERVAL: Duration = Duration::from_millis(20);

type Outcome = Result<Published, ClientError>;

/// Publishes the records of one caller. Cheap to clone; clones share all state.
#[derive(Clone)]
pub struct Publisher {
    client: Client,
    producer: Producer,
    batches: Arc<Batches>,
}

/// A submitted publication. It continues if this value is dropped.
pub struct Submitted {
    /// Kept until the result is known, because dropping the last clone discards publications that are not yet sent.
    publisher: Publisher,
    route: Route,
}

enum Route {
    Batched {
        delivery: Delivery,
        /// Sent again alone if its batch is refused.
        publication: Box<Publication>,
    },
    Waiting(oneshot::Receiver<Outcome>),
}

/// Identifies a queue. Publications with and without a message id have separate queues, because a request with an
/// unknown result can be repeated only if all its publications have an id.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct BatchKey {
    partition: PartitionName,
    is_identified: bool,
    /// The number of partitions among which the partition was chosen.
    partition_count: u32,
}

#[derive(Default)]
struct Batches {
    waiting: Mutex<HashMap<BatchKey, Vec<Waiting>>>,
    /// One task for each queue that is not empty.
    senders: Mutex<JoinSet<()>>,
}

struct Waiting {
    publication: Publication,
    reply: oneshot::Sender<Outcome>,
}

impl Publisher {
    /// `timeout` applies to publishing a record, including retries.
    pub fn new(client: Client, timeout: Duration) -> Result<Self, ClientError> {
        let longest = Duration::from_millis(PRODUCE_TIMEOUT_MS_MAX.into());
        let producer = client.producer(ProducerConfig {
            linger: LINGER,
            request_timeout: timeout.min(longest),
            delivery_timeout: timeout,
            ..ProducerConfig::default()
        })?;
        Ok(Self {
            client,
            producer,
            batches: Arc::default(),
        })
    }

    /// Publishes one record and waits for the result.
    pub async fn publish(&self, publication: Publication) -> Outcome {
        self.submit(publication).await?.outcome().await
    }

    /// Submits a record. The records of one caller for one partition are stored in the order of submission.
    pub async fn submit(&self, publication: Publication) -> Result<Submitted, ClientError> {
        let topic = &publication.record.topic;
        // The calls below would wait until the topic exists.
        match self.client.partition_count(topic).await {
            // The denial names the lookup, which the caller has not asked for.
            Err(error) if error.code() == ErrorCode::PermissionDenied => {
                let message = format!(
                    "publishing needs an access rule with `publish topic:{topic}`: {error}"
                );
                return Err(ApiError::new(ErrorCode::PermissionDenied, message).into());
            }
            counted => counted?,
        };
        if publication.message_id.is_some() || self.client.has_schema(topic).await? {
            let reply = self.enqueue(publication).await?;
            return Ok(self.submitted(Route::Waiting(reply)));
        }
        let delivery = self.producer.send(publication.record.clone()).await?;
        Ok(self.submitted(Route::Batched {
            delivery,
            publication: Box::new(publication),
        }))
    }

    fn submitted(&self, route: Route) -> Submitted {
        Submitted {
            publisher: self.clone(),
            route,
        }
    }

    async fn enqueue(
        &self,
        mut publication: Publication,
    ) -> Result<oneshot::Receiver<Outcome>, ClientError> {
        let topic = &publication.record.topic;
        let (partition, partition_count) = loop {
            let count = self.client.partition_count(topic).await?;
            let partition = self.client.partition_of(&publication).await?;
            if self.client.partition_count(topic).await? == count {
                break (partition, count);
            }
        };
        publication.record.partition = Some(partition);
        let key = BatchKey {
            partition: PartitionName::new(publication.record.topic.clone(), partition),
            is_identified: publication.message_id.is_some(),
            partition_count,
        };
        let (reply, outcome) = oneshot::channel();
        let mut waiting = self.batches.waiting.lock();
        let is_new = !waiting.contains_key(&key);
        let for_key = waiting.entry(key.clone()).or_default();
        if for_key.len() >= WAITING_MAX {
            return Err(overloaded(&key.partition));
        }
        for_key.push(Waiting { publication, reply });
        drop(waiting);
        if is_new {
            let mut senders = self.batches.senders.lock();
            while senders.try_join_next().is_some() {}
            senders.spawn(send_waiting(
                self.client.clone(),
                Arc::downgrade(&self.batches),
                key,
            ));
        }
        Ok(outcome)
    }
}

impl Batches {
    /// Whether publications wait that were placed before partitions were added. Later ones of their keys must not overtake them.
    fn has_earlier(&self, key: &BatchKey) -> bool {
        self.waiting.lock().keys().any(|other| {
            other.partition_count < key.partition_count
                && other.partition.topic == key.partition.topic
        })
    }
}

fn overloaded(name: &PartitionName) -> ClientError {
    let message =
        format!("too many records for {name} are waiting ({WAITING_MAX}): try again in a moment");
    ApiError::new(ErrorCode::Overloaded, message).into()
}

/// Sends the publications of a queue until it is empty.
async fn send_waiting(client: Client, batches: Weak<Batches>, key: BatchKey) {
    while batches
        .upgrade()
        .is_some_and(|batches| batches.has_earlier(&key))
    {
        tokio::time::sleep(KEY_MOVE_INTERVAL).await;
    }
    loop {
        let Some(batches) = batches.upgrade() else {
            return;
        };
        let taken = {
            let mut waiting = batches.waiting.lock();
            let Some(for_key) = waiting.get_mut(&key) else {
                return;
            };
            if for_key.is_empty() {
                waiting.remove(&key);
                return;
            }
            let count = for_key.len().min(REQUEST_PUBLICATIONS_MAX);
            for_key.drain(..count).collect::<Vec<_>>()
        };
        drop(batches);
        let (publications, replies): (Vec<_>, Vec<_>) = taken
            .into_iter()
            .map(|one| (one.publication, one.reply))
            .unzip();
        let outcomes = client.publish(publications).await;
        for (reply, outcome) in replies.into_iter().zip(outcomes) {
            // This fails if the caller no longer waits.
            let _ = reply.send(outcome);
        }
    }
}

impl Submitted {
    pub async fn outcome(self) -> Outcome {
        match self.route {
            Route::Waiting(outcome) => outcome.await.unwrap_or_else(|_| Err(closed())),
            Route::Batched {
                delivery,
                publication,
            } => match delivery.await {
                Ok(delivered) => Ok(Published {
                    partition: delivered.partition,
                    offset: delivered.offset,
                    duplicate: false,
                }),
                Err(error) if error.is_definite() && error.code().concerns_a_record() => {
                    let mut outcomes = self.publisher.client.publish(vec![*publication]).await;
                    outcomes.pop().unwrap_or(Err(error))
                }
                // The batch was refused, and the reason may concern a record of another request.
                Err(error) if error.code().concerns_a_record() => Err(result_unknown()),
                Err(error) => Err(error),
            },
        }
    }
}

fn result_unknown() -> ClientError {
    let message = "the leader changed, and it is unknown whether the record was stored before";
    ApiError::new(ErrorCode::ResultUnknown, message).into()
}

fn closed() -> ClientError {
    ClientError::Closed {
        what: "publisher",
        definite: false,
    }
}
