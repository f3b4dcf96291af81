//! A node that is down until the other nodes have deleted records that it lacks. Their log entries are purged, so
//! the node must install a snapshot.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::bail;
use flotilla_chaos_cluster::NodeId;
use flotilla_checker::history::{Offset, TopicPartition};
use flotilla_client::OffsetSpec;
use tokio::time::{Instant, sleep};

use super::operator::admin;
use super::site::{Site, figure, figures};
use super::{READY_TIMEOUT, addresses};
use crate::workload::Workload;

/// Time for which the other nodes accept writes while the node is down.
const ABSENCE: Duration = Duration::from_secs(2);
/// Time for the other nodes to purge their logs.
const CUT: Duration = Duration::from_secs(2);
/// Timeout for the installation of the snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Names of internal topics begin with this.
pub(super) const INTERNAL_PREFIX: &str = "_flotilla.";
const INSTALLED: &str = "flotilla_raft_snapshots_installed_total{kind=\"partition\"}";
/// The checks of their topics need every record from offset 0 on.
const SPARED: [Workload; 3] = [
    Workload::Transactions,
    Workload::KafkaTransactions,
    Workload::Conditional,
];

impl Site {
    pub(super) async fn leave_behind(
        &mut self,
        seat: usize,
    ) -> anyhow::Result<(Vec<NodeId>, String)> {
        let hit = self.running_node(seat)?;
        self.cluster.kill(hit)?;
        sleep(ABSENCE).await;
        let deleted = self.delete_records().await;
        sleep(CUT).await;
        self.cluster.start_node(hit)?;
        let deleted = deleted?;
        self.cluster.wait_ready(hit, READY_TIMEOUT).await?;
        let http = self.cluster.addresses_of(hit)?.http.to_string();
        let end = Instant::now() + SNAPSHOT_TIMEOUT;
        loop {
            if figure(&figures(&http).await.unwrap_or_default(), INSTALLED) > 0.0 {
                let what = format!(
                    "{} was away while {deleted} partitions lost all their records, and goes on from a snapshot",
                    hit.name()
                );
                return Ok((Vec::new(), what));
            }
            if Instant::now() > end {
                bail!("{} needed no snapshot", hit.name());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Deletes all records in the first partition of each topic of clients, and returns the number of these partitions. The other
    /// partitions keep their records for the final check, however often this fault occurs.
    async fn delete_records(&mut self) -> anyhow::Result<usize> {
        let admin = admin(&addresses(self)?.client)?;
        let cluster = admin.describe_cluster().await?;
        let mut topics = BTreeMap::<_, Vec<_>>::new();
        for partition in cluster.partitions {
            // These topics contain what the nodes know about their own work, such as captured positions.
            if partition.topic.as_str().starts_with(INTERNAL_PREFIX) {
                continue;
            }
            if SPARED
                .map(Workload::name)
                .contains(&partition.topic.as_str())
            {
                continue;
            }
            let indexes = topics.entry(partition.topic).or_default();
            indexes.push(partition.index);
        }
        let mut count = 0;
        for (topic, indexes) in topics {
            let Some(index) = indexes.iter().min() else {
                continue;
            };
            // The topic may have been deleted.
            let mut ends = admin
                .list_offsets(&topic, &[*index], OffsetSpec::Latest)
                .await
                .unwrap_or_default()
                .into_iter();
            let Some(end) = ends.find_map(|found| found.offset.ok()) else {
                continue;
            };
            // Noted before the call, because the records may be deleted even if the call fails.
            let partition = TopicPartition::new(topic.as_str(), index.get());
            self.deletions.push((partition, Offset::new(end.get())));
            let deleted = admin.delete_records(&topic, *index, Some(end)).await;
            count += usize::from(deleted.is_ok());
        }
        Ok(count)
    }
}
