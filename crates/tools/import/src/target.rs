//! The calls to the cluster that receives an import.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_batch::RecordBatch;
use flotilla_client::admin::QuotaOptions;
use flotilla_client::internal::backups::{
    Backups, BeginImportRequest, CancelRestoreRequest, CommitOffsetsRequest,
    DescribeRestoreRequest, FinishRestoreRequest, LoadPartitionRequest, OffsetCommit, PartitionCut,
    StoredBatch,
};
use flotilla_client::internal::group_names::stored_id;
use flotilla_client::internal::{committed_offsets, list_topics_with_internal};
use flotilla_client::{
    AccessQuestion, Admin, ApiError, Client, ClientError, ErrorCode, GroupId, Timestamp, TopicName,
};
use tokio::time::sleep;

use crate::error::ImportError;
use crate::partition::Partition;
use crate::source::CommittedOffset;
use crate::state::{PartitionState, TopicState};

const FINISH_POLL_INTERVAL: Duration = Duration::from_millis(100);
const RULES_PER_CALL: usize = 500;
const QUOTAS_PER_CALL: usize = 100;
/// With the longest metadata, they take half of a message.
const OFFSETS_PER_CALL: usize = 2_000;

/// The cluster that receives an import.
pub struct Target {
    pub(crate) client: Client,
    pub(crate) admin: Admin,
    backups: Backups,
    clock: Box<dyn Fn() -> Timestamp + Send + Sync>,
}

/// A partition of a hidden topic.
#[derive(Clone, Copy)]
pub(crate) struct Hidden<'a> {
    pub(crate) name: &'a str,
    pub(crate) partition: &'a Partition,
}

impl Target {
    pub fn new(client: Client, clock: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        let admin = client.admin();
        Self {
            backups: Backups::new(&admin),
            admin,
            client,
            clock: Box::new(clock),
        }
    }

    pub(crate) fn now_ms(&self) -> i64 {
        (self.clock)().as_millis()
    }

    /// Returns the names of the hidden topics.
    pub(crate) async fn begin(
        &self,
        request: &BeginImportRequest,
    ) -> Result<Vec<String>, ClientError> {
        Ok(self.backups.call(request).await?.hidden_topics)
    }

    pub(crate) async fn is_unfinished(&self, restore_id: u64) -> Result<bool, ImportError> {
        let described = self.backups.call(&DescribeRestoreRequest {}).await;
        let described = described.map_err(ImportError::cluster("look for the import"))?;
        Ok(described.restore_id == restore_id)
    }

    /// Returns when this topic of the import is visible, and with it all others. The response can come much later, because the node
    /// waits for the archive, and the groups need their offsets first.
    pub(crate) async fn finish(
        &self,
        restore_id: u64,
        topic: &TopicState,
    ) -> Result<(), ImportError> {
        let request = FinishRestoreRequest { restore_id };
        tokio::select! {
            finished = self.backups.call(&request) => {
                finished.map(drop).map_err(ImportError::cluster("make the topics visible"))
            }
            visible = self.wait_until_visible(topic) => visible,
        }
    }

    async fn wait_until_visible(&self, topic: &TopicState) -> Result<(), ImportError> {
        loop {
            sleep(FINISH_POLL_INTERVAL).await;
            if self.topic_ids().await?.get(&topic.name) == Some(&topic.id) {
                return Ok(());
            }
        }
    }

    pub(crate) async fn cancel(&self, restore_id: u64) -> Result<(), ImportError> {
        let restore_id = Some(restore_id);
        let canceled = self
            .backups
            .call(&CancelRestoreRequest { restore_id })
            .await;
        canceled
            .map(drop)
            .map_err(ImportError::cluster("cancel the import"))
    }

    /// The ids of all topics by name, also of the hidden ones.
    pub(crate) async fn topic_ids(&self) -> Result<BTreeMap<String, u64>, ImportError> {
        let topics = list_topics_with_internal(&self.admin).await;
        let topics = topics
            .map_err(ImportError::cluster("list the topics"))?
            .into_iter();
        Ok(topics
            .map(|topic| (topic.name.to_string(), topic.id.get()))
            .collect())
    }

    /// Appends batches to a partition that ends at `end`, and returns its new end. Without batches, it only asks.
    pub(crate) async fn load(
        &self,
        hidden: Hidden<'_>,
        end: u64,
        batches: Vec<RecordBatch>,
    ) -> Result<u64, ImportError> {
        // Retention counts from the arrival, so that a wrong timestamp does not expire a record.
        let now_ms = self.now_ms();
        let batches = batches.into_iter().map(|batch| StoredBatch {
            appended_at_ms: now_ms,
            batch: batch.into_bytes(),
        });
        let request = LoadPartitionRequest {
            batches: batches.collect(),
            ..hidden.request(end)
        };
        self.load_partition(hidden, &request).await
    }

    /// Gives a partition the log start and the end that it has in Kafka.
    pub(crate) async fn seal(
        &self,
        hidden: Hidden<'_>,
        state: PartitionState,
    ) -> Result<(), ImportError> {
        let request = LoadPartitionRequest {
            end: Some(PartitionCut {
                log_start: state.start,
                end_offset: state.position,
                ..PartitionCut::default()
            }),
            ..hidden.request(state.end)
        };
        let found = self.load_partition(hidden, &request).await?;
        if found != state.position {
            return Err(ImportError::WrongEnd {
                partition: hidden.partition.clone(),
                expected: state.position,
                found,
            });
        }
        Ok(())
    }

    async fn load_partition(
        &self,
        hidden: Hidden<'_>,
        request: &LoadPartitionRequest,
    ) -> Result<u64, ImportError> {
        match self.backups.load_partition(request).await {
            Ok(response) => Ok(response.end_offset),
            Err(error) if error.code() == ErrorCode::UnknownTopic => Err(ImportError::Canceled),
            Err(error) => {
                let operation = format!(
                    "store partition {} at offset {}",
                    hidden.partition, request.from_offset
                );
                Err(ImportError::cluster(operation)(error))
            }
        }
    }

    /// Whether no rule applies to a principal, because it is an administrator, or authentication is off.
    pub(crate) async fn ignores_rules(&self, principal: &str) -> Result<bool, ImportError> {
        let question = AccessQuestion {
            principal: Some(principal.to_owned()),
            scopes: Vec::new(),
            claims: BTreeMap::new(),
            action: "alter".to_owned(),
            resource: "access".to_owned(),
        };
        let answer = self.admin.test_access(question).await;
        let answer = answer.map_err(ImportError::cluster(format!(
            "test the access of {principal}"
        )))?;
        Ok(answer.allowed && answer.rule.is_none())
    }

    /// Adds the rules in their order.
    pub(crate) async fn grant(&self, rules: &[String]) -> Result<(), ImportError> {
        for rules in rules.chunks(RULES_PER_CALL) {
            let changed = self
                .admin
                .change_access_rules(rules.to_vec(), Vec::new())
                .await;
            changed.map_err(ImportError::cluster("add the access rules"))?;
        }
        Ok(())
    }

    pub(crate) async fn set_quotas(
        &self,
        updates: &[flotilla_client::admin::QuotaUpdate],
    ) -> Result<(), ImportError> {
        // As in Kafka, a quota can exist before its user.
        let mut options = QuotaOptions::default();
        options.force = true;
        for updates in updates.chunks(QUOTAS_PER_CALL) {
            let changed = self.admin.change_quotas(updates, options).await;
            changed.map_err(ImportError::cluster("set the quotas"))?;
        }
        Ok(())
    }

    pub(crate) async fn config(
        &self,
        topic: &str,
    ) -> Result<BTreeMap<String, String>, ImportError> {
        let settings = self.admin.topic_settings(&topic_name(topic)?).await;
        let operation = format!("read the settings of topic {topic}");
        Ok(settings.map_err(ImportError::cluster(operation))?.values)
    }

    /// `group` is the name that Kafka's clients use.
    pub(crate) async fn offsets(
        &self,
        group: &str,
    ) -> Result<BTreeMap<Partition, CommittedOffset>, ImportError> {
        let failure = || ImportError::cluster(format!("read the offsets of group {group}"));
        let id = GroupId::parse(&stored_id(group))
            .map_err(|error| failure()(ApiError::from(error).into()))?;
        let offsets = match committed_offsets(&self.admin, &id).await {
            Err(error) if error.code() == ErrorCode::UnknownGroup => Vec::new(),
            response => response.map_err(failure())?.offsets,
        };
        let offsets = offsets.into_iter().map(|stored| {
            let committed = CommittedOffset {
                offset: stored.offset,
                metadata: stored.metadata,
            };
            (Partition::new(&stored.topic, stored.partition), committed)
        });
        Ok(offsets.collect())
    }

    pub(crate) async fn commit(
        &self,
        group: &str,
        offsets: &[OffsetCommit],
    ) -> Result<(), ImportError> {
        for offsets in offsets.chunks(OFFSETS_PER_CALL) {
            let request = CommitOffsetsRequest {
                group_id: stored_id(group),
                offsets: offsets.to_vec(),
                ..CommitOffsetsRequest::default()
            };
            let operation = format!("commit the offsets of group {group}");
            let response = self
                .backups
                .call(&request)
                .await
                .map_err(ImportError::cluster(&operation))?;
            for outcome in response.outcomes {
                if let Some(error) = outcome.error {
                    let operation = format!(
                        "{operation} in partition {}/{}",
                        outcome.topic, outcome.partition
                    );
                    return Err(ImportError::cluster(operation)(
                        ApiError::from(error).into(),
                    ));
                }
            }
        }
        Ok(())
    }
}

impl Hidden<'_> {
    fn request(self, from_offset: u64) -> LoadPartitionRequest {
        LoadPartitionRequest {
            hidden_topic: self.name.to_owned(),
            partition: self.partition.index,
            from_offset,
            ..LoadPartitionRequest::default()
        }
    }
}

pub(crate) fn topic_name(name: &str) -> Result<TopicName, ImportError> {
    TopicName::parse(name).map_err(|error| {
        ImportError::cluster(format!("use the topic {name}"))(ApiError::from(error).into())
    })
}
