//! Deletes the records that exceed `retention_bytes` of topics with subscriptions or records in the archive. First, each subscription moves the
//! messages that it has not delivered to its dead-letter topic.
//!
//! ```text
//!   leader ──── list offsets after deletion ───► subscription ──► dead-letter topic
//!      ▲                                              │
//!      └───────────── report: saved before ◄──────────┘
//! ```

use std::collections::{BTreeMap, BTreeSet};

use flotilla_config::TopicConfig;
use flotilla_protocol::{progress_topic, v1};
use flotilla_raft::Partition;
use flotilla_state::metadata::{MetadataState, WorkKind};
use flotilla_types::{Offset, PartitionId, TopicId};
use tokio::time::timeout;

use super::STEP_TIMEOUT;
use crate::api::jobs::JobService;
use crate::api::records::surplus_limit::{Limit, surplus_end, with_limit};
use crate::api::subscriptions::read_work;
use crate::api::work::work_states;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::parts::RecordRoom;

/// The subscriptions of each topic, by the names of their jobs.
pub(crate) struct Subscribed(BTreeMap<TopicId, BTreeSet<String>>);

/// Records of a partition that can be deleted because of their size.
pub(crate) struct Surplus {
    id: PartitionId,
    partition: Partition,
    config: TopicConfig,
    /// The log start offset after the deletion.
    end: Offset,
}

impl Subscribed {
    pub(crate) fn of(state: &MetadataState) -> Self {
        let mut subscribed = BTreeMap::<_, BTreeSet<_>>::new();
        for (id, work) in state.work().of_kind(WorkKind::Subscription) {
            let source = read_work(work).ok();
            if let Some(topic) = source.and_then(|(source, _)| state.topic_named(&source.topic)) {
                let jobs = subscribed.entry(topic.id).or_default();
                jobs.insert(progress_topic(&id.name).to_string());
            }
        }
        Self(subscribed)
    }

    pub(crate) fn has(&self, topic: TopicId) -> bool {
        self.0.contains_key(&topic)
    }
}

impl Surplus {
    pub(crate) fn of(
        node: &Node,
        id: PartitionId,
        partition: &Partition,
        config: TopicConfig,
    ) -> Option<Self> {
        let end = surplus_end(node, partition, &config)?;
        Some(Self {
            id,
            partition: partition.clone(),
            config,
            end,
        })
    }

    /// The log start offset after a deletion that cannot wait any longer.
    fn forced_end(&self, node: &Node) -> Option<Offset> {
        if node.room() == RecordRoom::DiskFull {
            return Some(self.end);
        }
        let config = with_limit(self.config, Limit::Now);
        surplus_end(node, &self.partition, &config)
    }
}

/// Deletes what the subscriptions have saved, and the rest if it has become too large or if the disk is full.
pub(crate) async fn delete(
    node: &Node,
    jobs: &JobService,
    subscribed: &Subscribed,
    surpluses: Vec<Surplus>,
) {
    if surpluses.is_empty() {
        return;
    }
    // Without the reports, nothing counts as saved.
    let states = work_states(jobs, &Origin::default(), v1::SubscriptionState::from_bytes).await;
    let states = states.unwrap_or_default();
    for surplus in surpluses {
        let jobs = subscribed.0.get(&surplus.id.topic).into_iter().flatten();
        let saved = jobs.map(|job| {
            let state = states.get(job)?;
            state.saved_before.get(&surplus.id.index.get()).copied()
        });
        let saved = saved.map(|saved| Offset::new(saved.unwrap_or_default()));
        let saved = saved.min().unwrap_or(surplus.end).min(surplus.end);
        let group = surplus.partition.raft_group();
        let forced = surplus.forced_end(node).filter(|forced| *forced > saved);
        if let Some(forced) = forced {
            tracing::warn!(
                partition = %surplus.id, %group, from = %saved, before = %forced,
                "deleting records that exceed retention_bytes, although a subscription has not saved its messages"
            );
        }
        let end = forced.unwrap_or(saved);
        if end > surplus.partition.first_offset() {
            let deletion = surplus.partition.delete_records(end, node.now());
            if let Ok(Err(error)) = timeout(STEP_TIMEOUT, deletion).await {
                tracing::debug!(%group, %error, "cannot delete old records");
            }
        }
    }
}
