//! Fills hidden topics and the coordinators from a point, with the calls that `flotilla restore` makes. It only reads the archive.

use std::time::Duration;

use flotilla_archive::{
    ArchiveStore, Damage, Load, SavedTopic, Target, add_damage, confirm, describe_damage,
    find_absent, image_parts, is_mended, load_topics, partition_of, restored_topic,
};
use flotilla_protocol::v1;
use flotilla_state::metadata::Restore;
use flotilla_types::NodeId;
use futures::future::{BoxFuture, try_join_all};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::choice::Choice;
use super::error::{PromotionError, Refusal};
use crate::api::archive::PromotionState;
use crate::api::backups::{BackupService, begin_restore};
use crate::controllers::archive::archiver::Archiver;
use crate::core::call::{Call, route};
use crate::core::origin::Origin;

/// Number of damaged extents that are read again at the same time.
const READS_MAX: usize = 16;
const RETRY_DELAY: Duration = Duration::from_millis(50);
const MAJORITY_INTERVAL: Duration = Duration::from_millis(250);
/// How long writes wait for a listing of the archive. Before a handover, the primary has just made one.
const LISTING_TIMEOUT: Duration = Duration::from_secs(5);
const HANDOVER_LISTING_TIMEOUT: Duration = Duration::from_millis(500);
const NOT_LISTED: &str =
    "the search for missing objects goes on: `flotilla archive status` will name them";

/// One attempt to load a point.
pub(super) struct Loader<'a> {
    pub(super) restore_id: u64,
    archiver: &'a Archiver<'a>,
    choice: &'a Choice,
    store: ArchiveStore,
    /// For how long a step is repeated while partitions elect their leaders, or while the store is unavailable.
    patience: Duration,
    damage: Mutex<Vec<Damage>>,
}

impl<'a> Loader<'a> {
    pub(super) fn new(archiver: &'a Archiver<'a>, choice: &'a Choice, patience: Duration) -> Self {
        Self {
            restore_id: rand::random(),
            archiver,
            choice,
            store: archiver.config.store.with_patience(patience),
            patience,
            damage: Mutex::default(),
        }
    }

    /// The damage that is known so far.
    pub(super) fn damage(&self) -> Vec<Damage> {
        self.damage.lock().clone()
    }

    /// The same in words, with one entry for each partition.
    pub(super) fn losses(&self) -> Vec<String> {
        describe_damage(&self.choice.point, &self.damage())
            .into_values()
            .collect()
    }

    /// Looks for damage without downloading the records. Returns a warning if the search is incomplete.
    pub(super) async fn verify(&self) -> Result<Option<String>, PromotionError> {
        let mut known = self.archiver.followed_damage.lock().clone();
        known.extend_from_slice(&self.choice.point.damage);
        while !known.is_empty() {
            let next = known.split_off(known.len().saturating_sub(READS_MAX));
            try_join_all(next.into_iter().map(|damage| self.read_again(damage))).await?;
        }
        let is_handover = self.choice.promoting.promotion.is_lossless;
        let limit = if is_handover {
            HANDOVER_LISTING_TIMEOUT
        } else {
            LISTING_TIMEOUT
        };
        let mut warning = None;
        match timeout(limit, find_absent(&self.store, &self.choice.point)).await {
            Ok(absent) => absent?.into_iter().for_each(|damage| self.note(damage)),
            Err(_) if is_handover => {}
            Err(_) => warning = Some(NOT_LISTED.to_owned()),
        }
        self.refuse_damage()?;
        Ok(warning)
    }

    /// Returns the warnings of the restore.
    pub(super) async fn load_partitions(&self) -> Result<Vec<String>, PromotionError> {
        self.archiver.show_step("placing the partitions");
        let begun = self.begin().await?;
        self.archiver.show_step("loading the partitions");
        let mut loads = Vec::new();
        for ((id, saved), hidden_topic) in self.choice.point.topics.iter().zip(&begun.hidden_topics)
        {
            loads.push(Load {
                id: *id,
                saved,
                hidden_topic,
                stays_archived: begun.archived_topics.contains(id),
            });
        }
        let loaded = load_topics(&self.store, self, &loads).await;
        self.refuse_damage()?;
        loaded?;
        Ok(begun.warnings)
    }

    pub(super) async fn load_coordinators(&self) -> Result<(), PromotionError> {
        self.archiver.show_step("loading the groups");
        for (position, image) in self.choice.point.coordinators.iter().enumerate() {
            for part in image_parts(image) {
                let request = v1::LoadCoordinatorRequest {
                    restore_id: self.restore_id,
                    coordinator: position.to_string(),
                    part: Some(part),
                };
                self.call(request).await?;
            }
        }
        Ok(())
    }

    /// Returns when the load depends on a node that is down.
    pub(super) async fn until_majority_is_lost(&self) -> NodeId {
        loop {
            sleep(MAJORITY_INTERVAL).await;
            if let Some(node) = self.missing_node() {
                return node;
            }
        }
    }

    fn missing_node(&self) -> Option<NodeId> {
        let node = &self.archiver.api.node;
        let state = node.state();
        if state.last_restore_id() != Some(self.restore_id) {
            return None;
        }
        let hidden = state.topics().filter(|topic| Restore::is_hidden(topic));
        let mut groups = hidden
            .flat_map(|topic| &topic.partitions)
            .chain(state.coordinators());
        let missing = groups.find_map(|placed| {
            node.raft
                .missing_majority(placed.raft_group, &placed.replicas)
        })?;
        missing.nodes.first().copied()
    }

    async fn begin(&self) -> Result<v1::BeginRestoreResponse, PromotionError> {
        let Choice {
            point,
            metadata,
            promoting,
            ..
        } = self.choice;
        for part in image_parts(metadata) {
            let request = v1::LoadMetadataRequest {
                restore_id: self.restore_id,
                part: Some(part),
            };
            self.call(request).await?;
        }
        let request = v1::BeginRestoreRequest {
            restore_id: self.restore_id,
            scope: v1::RestoreScope::Cluster.into(),
            topics: point
                .topics
                .iter()
                .map(|(id, saved)| restored_topic(*id, &saved.name, saved))
                .collect(),
            point_number: point.number,
            point_id: point.id,
            taken_at_ms: promoting.promotion.point_at_ms,
            is_point_complete: point.missing.is_empty(),
            ..Default::default()
        };
        Ok(begin_restore(&self.archiver.api.backups, &request, Some(promoting)).await?)
    }

    /// The primary may have replaced the object since, or an operator may have put it back.
    async fn read_again(&self, damage: Damage) -> Result<(), PromotionError> {
        let point = &self.choice.point;
        if let Some(damage) = confirm(&self.store, point, damage).await?
            && !is_mended(&self.store, point, &damage).await?
        {
            self.note(damage);
        }
        Ok(())
    }

    /// Objects without records do not count, because the point and its metadata have been read.
    fn note(&self, damage: Damage) {
        if partition_of(&damage).is_some() {
            add_damage(&mut self.damage.lock(), damage);
        }
    }

    fn refuse_damage(&self) -> Result<(), Refusal> {
        let losses = self.losses();
        if losses.is_empty() || self.choice.accepts_problems {
            return Ok(());
        }
        let problems = losses
            .iter()
            .map(|loss| format!("the archive lacks {loss}"));
        Err(Refusal::Problems(problems.collect()))
    }

    async fn call<C: Call<Service = BackupService> + Clone>(
        &self,
        call: C,
    ) -> Result<C::Response, PromotionError> {
        let deadline = Instant::now() + self.patience;
        loop {
            match route(&*self.archiver.api.backups, call.clone(), Origin::default()).await {
                Ok(response) => return Ok(response),
                Err(error) if error.code.is_retryable() && Instant::now() < deadline => {}
                Err(error) => return Err(PromotionError::Cluster(error)),
            }
            sleep(RETRY_DELAY).await;
        }
    }
}

impl Target for Loader<'_> {
    type Error = PromotionError;

    fn load<'a>(
        &'a self,
        _: &'a SavedTopic,
        request: v1::LoadPartitionRequest,
    ) -> BoxFuture<'a, Result<u64, PromotionError>> {
        Box::pin(async move { Ok(self.call(request).await?.end_offset) })
    }

    fn count(&self, _: &SavedTopic, records: u64) {
        self.archiver
            .api
            .archive
            .promotion
            .send_if_modified(|state| {
                if let PromotionState::Running { loaded_records, .. } = state {
                    *loaded_records += records;
                }
                false
            });
    }

    fn skip(&self, damage: Damage) -> bool {
        self.note(damage);
        self.choice.accepts_problems
    }
}
