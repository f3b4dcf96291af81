//! The partitions of the current fetch, and the rules of fetch sessions (KIP-227).
//!
//! A session belongs to its connection, which has at most one. A client that names it on another connection gets
//! `FETCH_SESSION_ID_NOT_FOUND`, and starts a new one.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use flotilla_client::{Principal, TopicName};
use flotilla_local::ReadIsolation;
use flotilla_net::memory::budget;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use super::partition::{FetchPartition, Fetched, Wanted};
use super::watches::Watches;
use crate::codec::errors::KafkaError;
use crate::limits::{KAFKA_KEPT_PARTITIONS_MAX, KAFKA_SESSION_PARTITIONS_MAX};
use crate::session::topic_ids::TopicKey;

const NO_SESSION: i32 = 0;
/// The epoch of a full request that asks for a new session.
const INITIAL_EPOCH: i32 = 0;
/// The epoch of a full request that wants no session.
const FINAL_EPOCH: i32 = -1;
/// A node keeps one partition for this much of its memory.
const MEMORY_BYTES_PER_SLOT: usize = 16 << 10;
/// The errors of a partition that is not worth a slot.
const REFUSALS: [KafkaError; 3] = [
    KafkaError::UNKNOWN_TOPIC_OR_PARTITION,
    KafkaError::UNKNOWN_TOPIC_ID,
    KafkaError::TOPIC_AUTHORIZATION_FAILED,
];

/// One permit for each partition that is kept.
static SLOTS: Semaphore = Semaphore::const_new(KAFKA_KEPT_PARTITIONS_MAX);
static SESSION_COUNT: AtomicU32 = AtomicU32::new(0);

type Key = (Arc<TopicKey>, i32);

/// The fields of a request that select its partitions.
pub(crate) struct Selection {
    pub(crate) session_id: i32,
    pub(crate) epoch: i32,
    pub(crate) isolation: ReadIsolation,
    pub(crate) has_topic_ids: bool,
    pub(crate) topics: Vec<(TopicKey, Vec<Wanted>)>,
    pub(crate) forgotten: Vec<(TopicKey, Vec<i32>)>,
    pub(crate) rack: Option<String>,
}

#[derive(Default)]
pub(crate) struct FetchSet {
    pub(crate) partitions: Vec<FetchPartition>,
    pub(crate) watches: Watches,
    /// The place at which the next fetch starts to read, so that all partitions of a session get their turn.
    pub(crate) first: usize,
    /// `None` if the client names none.
    pub(crate) rack: Option<String>,
    /// The place of each partition that has a slot.
    places: HashMap<Key, usize>,
    /// Clients leave a partition out while they have enough of its records, and then return to it.
    paused: HashMap<Key, FetchPartition>,
    session: Option<FetchSession>,
    caller: Option<Principal>,
    /// The end of the last fetch. `None` during a fetch, and after one that was cancelled.
    ended_at: Option<Instant>,
}

#[derive(Clone, Copy)]
struct FetchSession {
    id: i32,
    next_epoch: i32,
    has_topic_ids: bool,
}

impl FetchSet {
    /// Applies a request, and returns whether its response is incremental.
    pub(crate) fn begin(
        &mut self,
        mut selection: Selection,
        caller: &Principal,
    ) -> Result<bool, KafkaError> {
        let is_incremental = !matches!(selection.epoch, INITIAL_EPOCH | FINAL_EPOCH);
        if is_incremental {
            self.check_session(&selection)?;
        }
        let was_cancelled = self.ended_at.take().is_none();
        if was_cancelled || self.caller.as_ref() != Some(caller) || self.rack != selection.rack {
            self.close_readers();
            (self.caller, self.rack) = (Some(caller.clone()), selection.rack.take());
        }
        let (now, isolation) = (Instant::now(), selection.isolation);
        if !is_incremental {
            self.replace(selection, now);
        } else if !self.amend(selection, now) {
            // The session has outgrown its limit. The client continues with a full request.
            self.session = None;
            self.end();
            return Err(KafkaError::FETCH_SESSION_ID_NOT_FOUND);
        }
        for partition in &mut self.partitions {
            partition.begin_fetch(isolation);
        }
        Ok(is_incremental)
    }

    /// The ID for the response.
    pub(crate) fn session_id(&self) -> i32 {
        self.session.map_or(NO_SESSION, |session| session.id)
    }

    /// Frees the slots of unknown and forbidden partitions. That ends the session, as the next request will learn.
    pub(crate) fn release_refused(&mut self) {
        for partition in &mut self.partitions {
            let error = partition.fetched.error;
            if error.is_some_and(|error| REFUSALS.contains(&error))
                && partition.slot.take().is_some()
            {
                self.places.remove(&key_of(partition));
                self.session = None;
            }
        }
    }

    /// Called when the response is written. Drops the partitions that cannot be kept.
    pub(crate) fn end(&mut self) {
        self.ended_at = Some(Instant::now());
        if self.places.len() < self.partitions.len() {
            self.partitions.retain(|one| one.slot.is_some());
            self.partitions.shrink_to_fit();
            self.renumber();
            self.watches.update();
        }
    }

    /// Closes the readers that were not used for `idle_max`, and returns whether any may be left.
    pub(super) fn close_idle(&mut self, now: Instant, idle_max: Duration) -> bool {
        self.paused.retain(|_, one| now < one.named_at + idle_max);
        let is_active = self.ended_at.is_some_and(|at| now < at + idle_max);
        if !is_active {
            self.close_readers();
            if self.session.is_none() {
                *self = Self::default();
            }
        }
        self.watches.update();
        is_active
    }

    fn close_readers(&mut self) {
        self.paused.clear();
        for partition in &mut self.partitions {
            partition.close();
            partition.fetched = Fetched::default();
        }
    }

    fn check_session(&self, selection: &Selection) -> Result<(), KafkaError> {
        let session = self.session.filter(|one| one.id == selection.session_id);
        let session = session.ok_or(KafkaError::FETCH_SESSION_ID_NOT_FOUND)?;
        if session.next_epoch != selection.epoch {
            return Err(KafkaError::INVALID_FETCH_SESSION_EPOCH);
        }
        if session.has_topic_ids != selection.has_topic_ids {
            return Err(KafkaError::FETCH_SESSION_TOPIC_ID_ERROR);
        }
        Ok(())
    }

    /// Applies a full request. The partitions get its order.
    fn replace(&mut self, selection: Selection, now: Instant) {
        if self.is_same(&selection.topics) {
            let all = selection.topics.iter().flat_map(|(_, wanted)| wanted);
            for (partition, wanted) in self.partitions.iter_mut().zip(all) {
                partition.update(*wanted, now);
            }
        } else {
            self.pause(|_| true, now);
            let mut named = HashSet::new();
            for (topic, partitions) in selection.topics {
                let (is_valid, topic) = (is_valid(&topic), Arc::new(topic));
                for wanted in partitions {
                    let key = (Arc::clone(&topic), wanted.index);
                    if !is_valid {
                        self.refuse(key.0, wanted, KafkaError::UNKNOWN_TOPIC_OR_PARTITION, now);
                    } else if !named.insert(key.clone()) {
                        self.refuse(key.0, wanted, KafkaError::INVALID_REQUEST, now);
                    } else {
                        self.add(key, wanted, now);
                    }
                }
            }
        }
        self.first = 0;
        let is_kept = !self.places.is_empty() && self.places.len() == self.partitions.len();
        self.session = (selection.epoch == INITIAL_EPOCH && is_kept).then(|| FetchSession {
            id: new_session_id(),
            next_epoch: 1,
            has_topic_ids: selection.has_topic_ids,
        });
    }

    /// Whether a request names the partitions of the last one, in the same order.
    fn is_same(&self, topics: &[(TopicKey, Vec<Wanted>)]) -> bool {
        let mut known = self.partitions.iter();
        let are_known = topics.iter().all(|(topic, partitions)| {
            partitions.iter().all(|wanted| {
                let next = known.next();
                next.is_some_and(|one| one.wanted.index == wanted.index && *one.topic == *topic)
            })
        });
        are_known && known.next().is_none() && self.places.len() == self.partitions.len()
    }

    /// Applies an incremental request. Returns false if a partition cannot be kept.
    fn amend(&mut self, selection: Selection, now: Instant) -> bool {
        for (topic, partitions) in selection.topics {
            if !is_valid(&topic) {
                return false;
            }
            let topic = Arc::new(topic);
            for wanted in partitions {
                let key = (Arc::clone(&topic), wanted.index);
                match self.places.get(&key).copied() {
                    Some(place) => self.partitions[place].update(wanted, now),
                    None => self.add(key, wanted, now),
                }
                if self.places.len() < self.partitions.len() {
                    return false;
                }
            }
        }
        let mut forgotten = Vec::new();
        for (topic, indexes) in selection.forgotten {
            if is_valid(&topic) {
                let topic = Arc::new(topic);
                let keys = indexes.into_iter().map(|index| (Arc::clone(&topic), index));
                forgotten.extend(keys.filter_map(|key| self.places.get(&key).copied()));
            }
        }
        if !forgotten.is_empty() {
            forgotten.sort_unstable();
            forgotten.dedup();
            self.first -= forgotten.partition_point(|place| *place < self.first);
            self.pause(|place| forgotten.binary_search(&place).is_ok(), now);
        }
        let session = self.session.filter(|_| !self.partitions.is_empty());
        self.session = session.map(|session| FetchSession {
            next_epoch: session.next_epoch.checked_add(1).unwrap_or(1),
            ..session
        });
        true
    }

    fn add(&mut self, key: Key, wanted: Wanted, now: Instant) {
        let mut partition = match self.paused.remove(&key) {
            Some(paused) => paused,
            None => {
                let mut partition = FetchPartition::new(Arc::clone(&key.0), wanted, now);
                partition.slot = self.take_slot();
                partition
            }
        };
        partition.update(wanted, now);
        partition.sent = None;
        if partition.slot.is_some() {
            self.places.insert(key, self.partitions.len());
        }
        self.partitions.push(partition);
    }

    fn refuse(&mut self, topic: Arc<TopicKey>, wanted: Wanted, error: KafkaError, now: Instant) {
        let mut partition = FetchPartition::new(topic, wanted, now);
        partition.fetched.error = Some(error);
        self.partitions.push(partition);
    }

    fn take_slot(&mut self) -> Option<SemaphorePermit<'static>> {
        if self.places.len() + self.paused.len() >= KAFKA_SESSION_PARTITIONS_MAX {
            self.paused.clear();
        }
        let used = KAFKA_KEPT_PARTITIONS_MAX - SLOTS.available_permits();
        let slots_max = budget().buffer_bytes(MEMORY_BYTES_PER_SLOT, KAFKA_KEPT_PARTITIONS_MAX);
        if used >= slots_max || self.places.len() >= KAFKA_SESSION_PARTITIONS_MAX {
            return None;
        }
        SLOTS.try_acquire().ok()
    }

    /// Takes the partitions at some places out of the fetch.
    fn pause(&mut self, is_left_out: impl Fn(usize) -> bool, now: Instant) {
        for (place, mut one) in std::mem::take(&mut self.partitions).into_iter().enumerate() {
            if !is_left_out(place) {
                self.partitions.push(one);
            } else if one.slot.is_some() {
                one.named_at = now;
                self.paused.insert(key_of(&one), one);
            }
        }
        self.renumber();
    }

    fn renumber(&mut self) {
        self.places.clear();
        let keys = self.partitions.iter().map(key_of);
        self.places.extend(keys.zip(0..));
    }
}

fn key_of(partition: &FetchPartition) -> Key {
    (Arc::clone(&partition.topic), partition.wanted.index)
}

/// An invalid name can be long, so it is neither kept nor hashed.
fn is_valid(topic: &TopicKey) -> bool {
    match topic {
        TopicKey::Name(name) => TopicName::parse(name).is_ok(),
        TopicKey::Id(_) => true,
    }
}

/// A positive number.
fn new_session_id() -> i32 {
    let count = SESSION_COUNT.fetch_add(1, Ordering::Relaxed);
    (count % i32::MAX as u32) as i32 + 1
}
