//! The topic with the replies of all services. A node follows it once, for all calls that wait there.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;

use flotilla_protocol::services::replies_topic;
use flotilla_protocol::{ApiError, OffsetSpec, v1};
use flotilla_types::limits::RECORD_BYTES_DEFAULT;
use flotilla_types::{ErrorCode, Offset, PartitionIndex, Timestamp};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use tokio::time::sleep;

use super::message_service::MessageService;
use crate::api::records::{ReadUntil, read_own};
use crate::core::metadata::{InternalTopic, require_topics};
use crate::core::node::Node;
use crate::limits::{INBOX_DEDUPLICATION_MS, NODE_SERVICE_CALLS_MAX};

const PARTITION: PartitionIndex = PartitionIndex::new(0);
/// A reply can have an earlier timestamp than its request, because another node has set it.
const CLOCK_MARGIN_MS: u64 = 2_000;
/// For the key and the other fields of a reply.
const ROOM_BYTES: usize = 8 << 10;
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The calls that wait on this node.
pub(crate) struct Replies {
    /// By key and number. A call that is repeated can wait twice.
    waiting: Mutex<HashMap<String, HashMap<u64, oneshot::Sender<v1::ServiceReply>>>>,
    numbers: AtomicU64,
    room: Semaphore,
    follows: Once,
}

impl Default for Replies {
    fn default() -> Self {
        Self {
            waiting: Mutex::default(),
            numbers: AtomicU64::new(0),
            room: Semaphore::new(NODE_SERVICE_CALLS_MAX),
            follows: Once::new(),
        }
    }
}

impl Replies {
    /// Ends the calls that wait for this key.
    fn hand_over(&self, key: &str, reply: impl FnOnce() -> Option<v1::ServiceReply>) {
        if !self.waiting.lock().contains_key(key) {
            return;
        }
        let Some(reply) = reply() else { return };
        let senders = self.waiting.lock().remove(key);
        for sender in senders.into_iter().flat_map(HashMap::into_values) {
            // Fails if the call has just ended.
            let _ = sender.send(reply.clone());
        }
    }
}

/// One call that waits.
pub(super) struct Waiter<'a> {
    replies: &'a Replies,
    key: String,
    number: u64,
    reply: oneshot::Receiver<v1::ServiceReply>,
    _room: SemaphorePermit<'a>,
}

impl Waiter<'_> {
    pub(super) async fn reply(mut self) -> v1::ServiceReply {
        (&mut self.reply)
            .await
            .expect("invariant: a sender is only removed to be used, or with its waiter")
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let mut waiting = self.replies.waiting.lock();
        if let Some(senders) = waiting.get_mut(&self.key) {
            senders.remove(&self.number);
            if senders.is_empty() {
                waiting.remove(&self.key);
            }
        }
    }
}

/// The waiter gets a reply with this key that is stored from now on.
pub(super) async fn expect(
    messaging: &MessageService,
    key: String,
) -> Result<Waiter<'_>, ApiError> {
    let node = &messaging.node;
    let replies = &messaging.replies;
    let room = replies.room.try_acquire().map_err(|_| {
        let message = format!(
            "{NODE_SERVICE_CALLS_MAX} calls already wait for replies on this node: try again later"
        );
        ApiError::new(ErrorCode::Overloaded, message)
    })?;
    require_topic(node).await?;
    replies.follows.call_once(|| {
        let following = follow(Arc::clone(node), Arc::clone(replies), since(node.now()));
        node.spawn_loop(node.stop.clone().run_until_cancelled_owned(following));
    });
    let (sender, reply) = oneshot::channel();
    let number = replies.numbers.fetch_add(1, Ordering::Relaxed);
    replies
        .waiting
        .lock()
        .entry(key.clone())
        .or_default()
        .insert(number, sender);
    Ok(Waiter {
        replies,
        key,
        number,
        reply,
        _room: room,
    })
}

/// Looks for the reply to an earlier request.
pub(super) async fn find(
    node: &Arc<Node>,
    key: &str,
    sent_at: Timestamp,
) -> Result<Option<v1::ServiceReply>, ApiError> {
    let mut records = read_own(
        node,
        &replies_topic(),
        PARTITION,
        since(sent_at),
        ReadUntil::HighWatermark,
    );
    while let Some(record) = records.try_next().await? {
        if record.key.as_deref() == Some(key.as_bytes()) {
            return Ok(read(&record));
        }
    }
    Ok(None)
}

/// A call that waits on this node gets the reply at once. The record is for calls on other nodes, and for repetitions.
pub(super) async fn store(
    messaging: &MessageService,
    key: String,
    reply: &v1::ServiceReply,
) -> Result<(), ApiError> {
    if reply.payload.len() <= RECORD_BYTES_DEFAULT {
        messaging.replies.hand_over(&key, || Some(reply.clone()));
    }
    require_topic(&messaging.node).await?;
    let record = v1::Record {
        key: Some(key.into()),
        value: Some(reply.to_bytes()),
        ..v1::Record::default()
    };
    messaging
        .produce
        .append_own(&replies_topic(), PARTITION, vec![record])
        .await
        .map(drop)
}

async fn follow(node: Arc<Node>, replies: Arc<Replies>, mut start: OffsetSpec) {
    loop {
        let mut records = read_own(
            &node,
            &replies_topic(),
            PARTITION,
            start,
            ReadUntil::NewLeader,
        );
        while let Some(record) = records.next().await {
            match record {
                Ok(record) => {
                    start = OffsetSpec::Offset(Offset::new(record.offset).advance(1));
                    let key = record
                        .key
                        .as_deref()
                        .and_then(|key| str::from_utf8(key).ok());
                    replies.hand_over(key.unwrap_or_default(), || read(&record));
                }
                // The topic was deleted, or this node was away for longer than replies are kept.
                Err(error)
                    if matches!(
                        error.code,
                        ErrorCode::OffsetOutOfRange | ErrorCode::UnknownTopic
                    ) =>
                {
                    start = OffsetSpec::Earliest;
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot read the replies of services: trying again")
                }
            }
        }
        sleep(RETRY_DELAY).await;
    }
}

fn read(record: &v1::FetchedRecord) -> Option<v1::ServiceReply> {
    v1::ServiceReply::from_bytes(record.value.as_deref()?)
}

fn since(time: Timestamp) -> OffsetSpec {
    OffsetSpec::Timestamp(time.minus_millis(CLOCK_MARGIN_MS))
}

async fn require_topic(node: &Node) -> Result<(), ApiError> {
    let name = replies_topic();
    if node.state().topic_named(&name).is_some() {
        return Ok(());
    }
    let topic = InternalTopic {
        name,
        partitions: 1,
        config: vec![
            // A request is recognised as a repetition for half as long.
            ("retention_ms", (2 * INBOX_DEDUPLICATION_MS).to_string()),
            (
                "max_record_bytes",
                (RECORD_BYTES_DEFAULT + ROOM_BYTES).to_string(),
            ),
        ],
    };
    require_topics(node, &[topic]).await
}
