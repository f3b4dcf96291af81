//! Topic ids as UUIDs, and the names that belong to them.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flotilla_client::internal::list_topics_with_internal;
use flotilla_client::{Client, ClientError, StaleReads, TopicId, TopicName};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// "FLOTILLA" in the first half. The second half is the id.
const PREFIX: u128 = 0x464c_4f54_494c_4c41 << 64;
/// After this time, the names are read again: the topic may have been deleted.
const AGE_MAX: Duration = Duration::from_secs(5);
/// Another node may have created the topic, and this one has not heard of it yet.
const PROPAGATION_TIMEOUT: Duration = Duration::from_millis(500);
/// For this time after a list has lacked an id, it is not read again for another one.
const MISS_AGE_MAX: Duration = Duration::from_millis(20);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A topic as a request refers to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum TopicKey {
    Name(String),
    Id(u128),
}

pub(crate) const fn to_uuid(id: TopicId) -> u128 {
    PREFIX | id.get() as u128
}

pub(crate) const fn from_uuid(uuid: u128) -> Option<TopicId> {
    if uuid & !(u64::MAX as u128) == PREFIX {
        Some(TopicId::new(uuid as u64))
    } else {
        None
    }
}

/// The names of topics, as far as one client may see them.
#[derive(Debug, Default)]
pub(crate) struct TopicNames {
    known: Mutex<Option<(Instant, HashMap<TopicId, TopicName>)>>,
    has_missed: AtomicBool,
    /// When the latest list has lacked an id.
    missed_at: Mutex<Option<Instant>>,
}

impl TopicNames {
    /// Notes that the caller has asked for an unknown name, and returns whether it is the first time.
    pub(crate) fn is_first_miss(&self) -> bool {
        !self.has_missed.swap(true, Ordering::Relaxed)
    }

    /// `None` if there is no topic with this id.
    pub(crate) async fn name_of(
        &self,
        client: &Client,
        uuid: u128,
    ) -> Result<Option<TopicName>, ClientError> {
        let Some(id) = from_uuid(uuid) else {
            return Ok(None);
        };
        if let Some((read_at, names)) = &*self.known.lock()
            && read_at.elapsed() < AGE_MAX
            && let Some(name) = names.get(&id)
        {
            return Ok(Some(name.clone()));
        }
        // A request can have thousands of unknown IDs, and each one would list all topics.
        if self
            .missed_at
            .lock()
            .is_some_and(|at| at.elapsed() < MISS_AGE_MAX)
        {
            return Ok(None);
        }
        let asked_at = Instant::now();
        loop {
            let (admin, stale) = (client.admin(), StaleReads::default());
            let listed = stale
                .observe(list_topics_with_internal(&admin))
                .await?
                .into_iter();
            let names: HashMap<_, _> = listed.map(|topic| (topic.id, topic.name)).collect();
            let name = names.get(&id).cloned();
            let is_newer = names.keys().all(|known| *known < id);
            *self.known.lock() = Some((Instant::now(), names));
            if let Some(missing) = stale.get().filter(|_| name.is_none()) {
                return Err(missing.doubt("there is no topic with this id").into());
            }
            if name.is_some() || !is_newer || asked_at.elapsed() > PROPAGATION_TIMEOUT {
                *self.missed_at.lock() = name.is_none().then(Instant::now);
                return Ok(name);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
