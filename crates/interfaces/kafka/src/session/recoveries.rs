//! Detects clients that do not know yet that the cluster was recovered from a lost majority.

use std::collections::HashSet;

use flotilla_client::{Client, PartitionIndex, TopicName};
use flotilla_types::LeaderEpoch;
use parking_lot::Mutex;

use crate::codec::errors::KafkaError;

/// Maximum number of partitions that a connection remembers.
const PARTITIONS_MAX: usize = 4_096;

/// What a connection has found out about recoveries. None happens while a node runs.
#[derive(Default)]
pub(crate) struct KnownRecoveries(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// The number of the latest recovery, or 0.
    last: Option<u32>,
    /// Partitions that were created after it. Their epochs began at 1.
    newer: HashSet<(TopicName, PartitionIndex)>,
}

impl KnownRecoveries {
    /// Refuses a leader epoch from before a recovery. The client then refreshes its metadata, and asks where that epoch
    /// has ended. Other old epochs are accepted, because they never lose records.
    pub(crate) async fn check(
        &self,
        client: &Client,
        topic: &TopicName,
        partition: PartitionIndex,
        epoch: i32,
    ) -> Result<(), KafkaError> {
        let seen = recovery_of(epoch).filter(|seen| !self.is_current(topic, partition, *seen));
        let Some(seen) = seen else {
            return Ok(());
        };
        let recoveries = client.admin().topic_recoveries(topic).await;
        let recoveries = recoveries.map_err(|error| KafkaError::of_read(&error))?;
        if recoveries.existed_since(partition, seen) {
            return Err(KafkaError::FENCED_LEADER_EPOCH);
        }
        let mut known = self.0.lock();
        known.last = Some(recoveries.last());
        if recoveries.last() > seen {
            if known.newer.len() >= PARTITIONS_MAX {
                known.newer.clear();
            }
            known.newer.insert((topic.clone(), partition));
        }
        Ok(())
    }

    fn is_current(&self, topic: &TopicName, partition: PartitionIndex, seen: u32) -> bool {
        let known = self.0.lock();
        known.last.is_some_and(|last| last <= seen)
            || known.newer.contains(&(topic.clone(), partition))
    }
}

/// The latest recovery before a leader epoch. `None` if the client knows no epoch.
pub(crate) fn recovery_of(epoch: i32) -> Option<u32> {
    Some(LeaderEpoch::new(u64::try_from(epoch).ok()?).recovery())
}
