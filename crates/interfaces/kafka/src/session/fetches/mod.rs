//! What a connection keeps between its fetches: the fetch session, and a reader for each partition.
//!
//! Readers are kept with or without a session. A reader is used again only if the next fetch starts at its position. No
//! task or timer belongs to an idle partition: each has a future in one set, which wakes the connection.

mod partition;
mod set;
mod watches;

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

pub(crate) use self::partition::{FetchPartition, Source, Wanted};
pub(crate) use self::set::{FetchSet, Selection};
use crate::limits::KAFKA_READER_IDLE_MS_MAX;

/// How often an idle partition is read, to find changes that cause no event, such as a lost majority.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_secs(2);
const READER_IDLE_MAX: Duration = Duration::from_millis(KAFKA_READER_IDLE_MS_MAX);

#[derive(Default)]
pub(crate) struct Fetches(Arc<Mutex<Kept>>);

#[derive(Default)]
pub(crate) struct Kept {
    pub(crate) set: FetchSet,
    /// Runs while the set may have readers.
    sweeper: Option<AbortOnDropHandle<()>>,
}

impl Fetches {
    /// A connection handles one fetch at a time, so the lock is contended only by the sweeper.
    pub(crate) async fn lock(&self) -> MutexGuard<'_, Kept> {
        let mut kept = self.0.lock().await;
        if kept.sweeper.is_none() {
            let sweeping = sweep(Arc::downgrade(&self.0));
            kept.sweeper = Some(AbortOnDropHandle::new(tokio::spawn(sweeping)));
        }
        kept
    }
}

/// Closes idle readers, so that a consumer that has paused does not hold the batches that were read in advance.
async fn sweep(shared: Weak<Mutex<Kept>>) {
    loop {
        sleep(READER_IDLE_MAX / 2).await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let mut kept = shared.lock().await;
        if !kept.set.close_idle(Instant::now(), READER_IDLE_MAX) {
            kept.sweeper = None;
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use flotilla_client::Principal;
    use flotilla_local::ReadIsolation;

    use super::*;
    use crate::codec::errors::KafkaError;
    use crate::limits::KAFKA_SESSION_PARTITIONS_MAX;
    use crate::session::topic_ids::TopicKey;

    /// Handles a request that names these partitions, and returns the session ID of its response.
    fn fetch(
        set: &mut FetchSet,
        session: (i32, i32),
        indexes: Range<i32>,
    ) -> Result<i32, KafkaError> {
        let partitions = indexes.map(|index| Wanted {
            index,
            leader_epoch: -1,
            start: 0,
            bytes_max: 1,
        });
        let selection = Selection {
            session_id: session.0,
            epoch: session.1,
            isolation: ReadIsolation::default(),
            has_topic_ids: false,
            topics: vec![(TopicKey::Name("orders".to_owned()), partitions.collect())],
            forgotten: Vec::new(),
            rack: None,
        };
        set.begin(selection, &Principal::anonymous())?;
        set.end();
        Ok(set.session_id())
    }

    #[test]
    fn consumer_with_too_many_partitions_continues_without_a_session() {
        let (mut set, max) = (FetchSet::default(), KAFKA_SESSION_PARTITIONS_MAX as i32);
        let id = fetch(&mut set, (0, 0), 0..max).unwrap();
        assert_ne!(id, 0);
        assert_eq!(fetch(&mut set, (id, 1), 0..1), Ok(id));
        let outgrown = fetch(&mut set, (id, 2), max..max + 1);
        assert_eq!(outgrown, Err(KafkaError::FETCH_SESSION_ID_NOT_FOUND));
        assert_eq!(fetch(&mut set, (0, 0), 0..max + 1), Ok(0));
        assert!(set.partitions.len() <= KAFKA_SESSION_PARTITIONS_MAX);
        assert_ne!(fetch(&mut set, (0, 0), max..max + 1).unwrap(), 0);
    }

    #[test]
    fn forbidden_partition_is_not_kept() {
        let mut set = FetchSet::default();
        let id = fetch(&mut set, (0, 0), 0..3).unwrap();
        set.partitions[1].fetched.error = Some(KafkaError::TOPIC_AUTHORIZATION_FAILED);
        set.release_refused();
        set.end();
        assert_eq!(set.partitions.len(), 2);
        let next = fetch(&mut set, (id, 1), 0..0);
        assert_eq!(next, Err(KafkaError::FETCH_SESSION_ID_NOT_FOUND));
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connection_keeps_only_its_session() {
        for (epoch, kept_count) in [(-1, 0), (0, 3)] {
            let fetches = Fetches::default();
            let id = fetch(&mut fetches.lock().await.set, (0, epoch), 0..3).unwrap();
            // The clock is paused, so this takes no time.
            sleep(2 * READER_IDLE_MAX).await;
            let mut kept = fetches.0.lock().await;
            assert!(kept.sweeper.is_none());
            assert_eq!(kept.set.partitions.len(), kept_count);
            assert_eq!(fetch(&mut kept.set, (id, 1), 0..0).is_ok(), kept_count > 0);
        }
    }
}
