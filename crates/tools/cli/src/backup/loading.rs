//! Sends the records and images of a recovery point to a cluster, and shows the progress.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flotilla_archive::{
    ArchiveStore, Damage, Load, Point, SavedTopic, add_damage, describe_damage, image_parts,
    load_topics,
};
use flotilla_client::internal::backups::{
    Backups, BeginRestoreResponse, LoadCoordinatorRequest, LoadPartitionRequest,
};
use flotilla_client::{ClientError, ErrorReason};
use futures::future::BoxFuture;
use tokio::time::sleep;

use super::named_schemas::{NamedSchema, SearchedSchemas};
use super::progress::Progress;
use super::selection::Chosen;
use crate::error::CommandError;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A restore that has begun.
pub(super) struct Target<'a> {
    pub(super) backups: &'a Backups,
    pub(super) restore_id: u64,
    pub(super) begun: BeginRestoreResponse,
    absent_schemas: Arc<SearchedSchemas>,
    /// Those of them that the cluster has been told of.
    reported_schemas: tokio::sync::Mutex<BTreeSet<NamedSchema>>,
}

/// Without a target, it only verifies.
pub(super) struct Loader<'a, 'b> {
    pub(super) store: &'a ArchiveStore,
    pub(super) point: &'a Point,
    pub(super) skips_damage: bool,
    pub(super) target: Option<&'a Target<'a>>,
    pub(super) progress: Mutex<&'a mut Progress<'b>>,
}

impl Loader<'_, '_> {
    pub(super) async fn load(&self, topics: &[Chosen<'_>]) -> Result<(), CommandError> {
        let mut loads = Vec::new();
        for (nth, topic) in topics.iter().enumerate() {
            let hidden_topic = self
                .target
                .and_then(|target| target.begun.hidden_topics.get(nth));
            loads.push(Load {
                id: topic.id,
                saved: topic.saved,
                hidden_topic: hidden_topic.map_or("", String::as_str),
                stays_archived: self
                    .target
                    .is_some_and(|target| target.leaves_archived(topic)),
            });
        }
        tokio::select! {
            loaded = load_topics(self.store, self, &loads) => loaded,
            never = self.report_waiting() => match never {},
        }
    }

    async fn report_waiting(&self) -> Infallible {
        let mut was_waiting = false;
        loop {
            sleep(POLL_INTERVAL).await;
            let failure = self.store.awaited_failure();
            if let Some(failure) = failure.as_ref().filter(|_| !was_waiting)
                && let Ok(mut progress) = self.progress.lock()
            {
                progress
                    .output
                    .note(format_args!("trying again, because {failure}"));
            }
            was_waiting = failure.is_some();
        }
    }
}

impl flotilla_archive::Target for Loader<'_, '_> {
    type Error = CommandError;

    fn load<'a>(
        &'a self,
        topic: &'a SavedTopic,
        mut request: LoadPartitionRequest,
    ) -> BoxFuture<'a, Result<u64, CommandError>> {
        Box::pin(async move {
            let Some(target) = self.target else {
                return Ok(0);
            };
            let operation = format!("restore partition {}/{}", topic.name, request.partition);
            let named = target.unreported_schemas(&request).await;
            for schema in &named {
                if !schema.may_be_plain {
                    request.schema_ids.push(schema.id);
                    continue;
                }
                let added = target.try_add_schema(&request, schema.id).await;
                let is_added = added.map_err(CommandError::cluster(operation.clone()))?;
                if !is_added && let Ok(mut progress) = self.progress.lock() {
                    progress.output.note(schema.conflict_warning());
                }
            }
            let response = target.backups.call(&request).await;
            let response = response.map_err(CommandError::cluster(operation))?;
            target.reported_schemas.lock().await.extend(named);
            Ok(response.end_offset)
        })
    }

    fn count(&self, topic: &SavedTopic, records: u64) {
        if !topic.is_internal
            && let Ok(mut progress) = self.progress.lock()
        {
            progress.add(&topic.name, records as usize);
        }
    }

    fn skip(&self, damage: Damage) -> bool {
        if let Ok(mut progress) = self.progress.lock() {
            add_damage(&mut progress.damage, damage.clone());
        }
        if self.skips_damage
            && let Ok(mut progress) = self.progress.lock()
        {
            let described = describe_damage(self.point, &[damage]);
            progress.gaps.unread.extend(described.into_values());
            return true;
        }
        false
    }
}

impl<'a> Target<'a> {
    pub(super) fn new(backups: &'a Backups, restore_id: u64, begun: BeginRestoreResponse) -> Self {
        let absent = begun
            .absent_schemas
            .iter()
            .map(|(id, guid)| (*id, guid.as_str()));
        Self {
            backups,
            restore_id,
            absent_schemas: Arc::new(SearchedSchemas::new(absent)),
            reported_schemas: tokio::sync::Mutex::default(),
            begun,
        }
    }

    async fn unreported_schemas(&self, request: &LoadPartitionRequest) -> Vec<NamedSchema> {
        if self.absent_schemas.is_empty() || request.batches.is_empty() {
            return Vec::new();
        }
        let searched = Arc::clone(&self.absent_schemas);
        let batches = request
            .batches
            .iter()
            .map(|stored| stored.batch.clone())
            .collect();
        let found = tokio::task::spawn_blocking(move || searched.in_batches(batches)).await;
        let found = found.expect("invariant: reading batches does not panic");
        found
            .difference(&*self.reported_schemas.lock().await)
            .copied()
            .collect()
    }

    /// Adds a schema to the restore with a call that has no records. Returns false if the registry refuses it.
    async fn try_add_schema(
        &self,
        load: &LoadPartitionRequest,
        id: u32,
    ) -> Result<bool, ClientError> {
        let request = LoadPartitionRequest {
            hidden_topic: load.hidden_topic.clone(),
            partition: load.partition,
            schema_ids: vec![id],
            ..Default::default()
        };
        match self.backups.call(&request).await {
            Ok(_) => Ok(true),
            Err(error) if error.reason() == Some(ErrorReason::NotPermittedForSubject) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Whether the records of a topic stay in the archive of the cluster.
    pub(super) fn leaves_archived(&self, topic: &Chosen<'_>) -> bool {
        // A node of release 0.2.0 names no topics.
        let is_adopted =
            self.begun.has_adopted_archive && !topic.saved.is_internal && !topic.saved.is_compacted;
        is_adopted || self.begun.archived_topics.contains(&topic.id)
    }

    pub(super) async fn load_coordinators(&self, point: &Point) -> Result<(), CommandError> {
        for (position, image) in point.coordinators.iter().enumerate() {
            for part in image_parts(image) {
                let request = LoadCoordinatorRequest {
                    restore_id: self.restore_id,
                    coordinator: position.to_string(),
                    part: Some(part),
                };
                self.backups
                    .call(&request)
                    .await
                    .map_err(CommandError::cluster("restore the groups"))?;
            }
        }
        Ok(())
    }
}
