//! Fills the hidden partitions and the coordinators during a restore.

use std::fmt;

use flotilla_batch::RecordBatch;
use flotilla_protocol::{ApiError, v1};
use flotilla_raft::{AppendError, Coordinator, Epochs, Partition};
use flotilla_state::groups::{
    CoordinatorCommand, CoordinatorOutcome, CoordinatorRestore, RestoredOffsets,
};
use flotilla_state::metadata::{self, MetadataState, Restore, RestoreScope};
use flotilla_state::partition::{ArchiveCommand, PartitionState};
use flotilla_types::{ErrorCode, NameError, Offset, PartitionIndex, Timestamp, TopicName};

use super::BackupService;
use super::restore::{add_schemas, read_part, require_restore};
use crate::core::call::{CoordinatorCall, LeaderCall, LocalCall, call_leader};
use crate::core::coordinators::Coordinated;
use crate::core::errors;
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::parts::RecordRoom;

/// The position of a coordinator.
#[derive(Clone)]
pub(crate) struct ByPosition(String);

/// Every node on the way to the leader makes these checks.
impl LocalCall for v1::LoadPartitionRequest {
    async fn handle(
        mut self,
        service: &BackupService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let (node, name) = (&service.node, TopicName::parse(&self.hidden_topic)?);
        node.locate(&name, PartitionIndex::new(self.partition))
            .await?;
        if !node
            .state()
            .topic_named(&name)
            .is_some_and(Restore::is_hidden)
        {
            return Err(errors::invalid(format!(
                "topic {name} does not belong to a restore"
            )));
        }
        let mut end = Offset::new(self.from_offset);
        for stored in &self.batches {
            let batch = RecordBatch::parse(stored.batch.clone())?;
            if batch.base_offset() < std::mem::replace(&mut end, batch.end_offset()) {
                return Err(errors::invalid("the batches are out of order"));
            }
        }
        if !self.schema_ids.is_empty() {
            Box::pin(add_schemas(
                node,
                &name,
                std::mem::take(&mut self.schema_ids),
            ))
            .await?;
        }
        match node.room() {
            RecordRoom::Free => call_leader(node, self, &origin).await,
            RecordRoom::CatchingUp => Err(ApiError::new(
                ErrorCode::Overloaded,
                "the journal is full: retry the request",
            )),
            RecordRoom::DiskFull => Err(ApiError::new(
                ErrorCode::DiskFull,
                format!("the disk of node {} is full: enlarge it", node.id),
            )),
        }
    }
}

impl LeaderCall for v1::LoadPartitionRequest {
    fn topic(&self) -> &str {
        &self.hidden_topic
    }

    fn partition(&self) -> PartitionIndex {
        PartitionIndex::new(self.partition)
    }

    fn no_forward(&self) -> bool {
        false
    }

    async fn handle(
        self,
        node: &Node,
        partition: &Partition,
    ) -> Result<Self::Response, AppendError> {
        let is_cluster = node
            .state()
            .restored_epoch(partition.raft_group())
            .is_some();
        let batches = self.batches.into_iter().map(|stored| {
            let batch = RecordBatch::parse_trusted(stored.batch)
                .expect("invariant: this node has checked the batch");
            (Timestamp::from_millis(stored.appended_at_ms), batch)
        });
        let (batches, epochs) = (
            batches.collect::<Vec<_>>(),
            if is_cluster {
                Epochs::Saved
            } else {
                Epochs::Current
            },
        );
        partition
            .restore(Offset::new(self.from_offset), &batches, epochs)
            .await?;
        if let Some(cut) = self.end {
            let command = ArchiveCommand::EndRestore {
                from: batches
                    .last()
                    .map_or(self.from_offset, |(_, last)| last.end_offset().get()),
                end: cut.end_offset,
                log_start: cut.log_start,
                local_start: cut.local_start,
                // Fencing tokens mean nothing without the coordinators that have given them out.
                tables: if is_cluster {
                    cut.tables.into()
                } else {
                    PartitionState::saved_message_ids(&cut.tables)
                },
            };
            partition.end_restore(command).await?;
        }
        Ok(v1::RestoreStepResponse {
            end_offset: partition.with_applied(|state, _| state.next_offset().get()),
        })
    }
}

impl CoordinatorCall for v1::LoadCoordinatorRequest {
    type Subject = ByPosition;

    const MAY_REPEAT: bool = true;

    fn subject(&self) -> &str {
        &self.coordinator
    }

    async fn handle(
        self,
        service: &BackupService,
        coordinator: &Coordinator,
        _: ByPosition,
        _: &Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        node.catch_up().await?;
        let state = node.state();
        let restore = require_restore(&state, self.restore_id)?;
        let plan = restore
            .plan()
            .ok_or_else(|| errors::invalid("the restore has not begun"))?;
        let topics = plan
            .topics
            .iter()
            .filter(|topic| topic.has_offsets)
            .filter_map(|topic| {
                let hidden = state.topic_named(&restore.hidden_name(topic))?;
                Some((
                    topic.id,
                    RestoredOffsets {
                        topic: hidden.id.get(),
                        ends: topic.ends.clone(),
                    },
                ))
            });
        let command = CoordinatorCommand::Restore(CoordinatorRestore {
            topics: self
                .part
                .as_ref()
                .filter(|part| part.is_last)
                .map(|_| topics.collect()),
            part: read_part(self.restore_id, self.part)?,
            recovery: match plan.scope {
                RestoreScope::Cluster(recovery) => Some(recovery),
                RestoreScope::Topics | RestoreScope::TopicsAndAccess => None,
            },
            now_ms: node.now().as_millis(),
        });
        match coordinator
            .propose(&command)
            .await
            .map_err(|error| errors::from_propose(&error))?
        {
            CoordinatorOutcome::Settled => Ok(v1::RestoreStepResponse::default()),
            _ => Err(errors::invalid(
                "the groups of the backup cannot be read, or exceed the limits of this cluster: delete unused groups",
            )),
        }
    }
}

impl Coordinated for ByPosition {
    fn parse(name: &str) -> Result<Self, NameError> {
        Ok(Self(name.to_owned()))
    }

    fn kind(&self) -> &'static str {
        "the groups in position"
    }

    fn name(&self) -> &str {
        &self.0
    }

    fn coordinator_in<'a>(&self, metadata: &'a MetadataState) -> Option<&'a metadata::Partition> {
        metadata.coordinators().get(self.0.parse::<usize>().ok()?)
    }
}

impl fmt::Display for ByPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
