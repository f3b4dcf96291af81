//! An import that has begun: its state, and its two clusters.

use std::path::Path;

use flotilla_client::internal::backups::BeginImportRequest;

use crate::check::survey;
use crate::error::ImportError;
use crate::finding::{Finding, Level, count};
use crate::observer::Observer;
use crate::plan::settings;
use crate::request::ImportRequest;
use crate::source::{KafkaCode, Metadata, Source, SourceError, retry};
use crate::state::{PartitionState, Phase, State, StateFile, TopicState};
use crate::target::Target;

pub struct Import {
    pub(crate) file: StateFile,
    pub(crate) state: State,
    pub(crate) source: Source,
    pub(crate) target: Target,
}

impl Import {
    /// Continues the import of a state file, or checks the request and creates the hidden topics.
    pub async fn begin_or_resume(
        request: ImportRequest,
        path: &Path,
        target: Target,
        observer: &mut dyn Observer,
    ) -> Result<Self, ImportError> {
        let file = StateFile::lock(path)?;
        let source = request.source()?;
        let state = match file.read()? {
            Some(mut state) if state.phase != Phase::Beginning => {
                let (before, now) = (&state.request.selection, &request.selection);
                if (&before.topics, &before.excluded_topics) != (&now.topics, &now.excluded_topics)
                    || state.request.replication_factor != request.replication_factor
                {
                    state.refuse_if_finished(&file)?;
                    return Err(ImportError::OtherSelection {
                        file: path.to_owned(),
                    });
                }
                state.request = request;
                state
            }
            interrupted => {
                if let Some(state) = interrupted {
                    target.cancel(state.restore_id).await?;
                }
                Box::pin(begin(request, &file, &source, &target, observer)).await?
            }
        };
        Ok(Self {
            file,
            state,
            source,
            target,
        })
    }

    pub fn open(path: &Path, target: Target) -> Result<Self, ImportError> {
        let file = StateFile::lock(path)?;
        let state = file.require()?;
        Ok(Self {
            source: state.request.source()?,
            target,
            file,
            state,
        })
    }

    pub(crate) fn save(&self) -> Result<(), ImportError> {
        self.file.write(&self.state)
    }

    /// Fails unless the cluster has the hidden topics. An interrupted `finish` has then changed nothing that a copy cannot follow.
    pub(crate) async fn require_hidden(&self) -> Result<(), ImportError> {
        if self.state.phase == Phase::Beginning
            || !self.target.is_unfinished(self.state.restore_id).await?
        {
            if is_visible(&self.state, &self.target).await? {
                return Err(ImportError::Finished {
                    file: self.file.path.clone(),
                });
            }
            return Err(ImportError::Canceled);
        }
        Ok(())
    }

    /// Reads the settings again, and returns what does not carry over.
    pub(crate) async fn update_settings(&mut self) -> Result<Vec<Finding>, ImportError> {
        let names = self.state.topic_names();
        let metadata = retry(|| self.source.metadata(Some(&names))).await?;
        self.state.check_identity(&metadata)?;
        let mut plan = settings::plan(&retry(|| self.source.settings(&names)).await?);
        for topic in &mut self.state.topics {
            topic.config = plan.configs.remove(&topic.name).unwrap_or_default();
            let retentions = [
                topic.delete_retention_ms,
                settings::delete_retention_ms(&topic.config),
            ];
            topic.delete_retention_ms = retentions.into_iter().flatten().min();
        }
        Ok(plan.findings)
    }
}

/// Deletes the hidden topics and the state file.
pub async fn cancel(path: &Path, target: Target) -> Result<(), ImportError> {
    let file = StateFile::lock(path)?;
    let state = file.require()?;
    state.refuse_if_finished(&file)?;
    if is_visible(&state, &target).await? {
        return Err(ImportError::Finished {
            file: path.to_owned(),
        });
    }
    target.cancel(state.restore_id).await?;
    file.remove()
}

/// Whether the hidden topics have got their names.
pub(crate) async fn is_visible(state: &State, target: &Target) -> Result<bool, ImportError> {
    if !matches!(state.phase, Phase::Finishing | Phase::Finished) {
        return Ok(false);
    }
    // This call also makes the node catch up, so that its list of topics is current.
    if target.is_unfinished(state.restore_id).await? {
        return Ok(false);
    }
    let ids = target.topic_ids().await?;
    Ok(state
        .topics
        .iter()
        .any(|topic| ids.get(&topic.name) == Some(&topic.id)))
}

async fn begin(
    request: ImportRequest,
    file: &StateFile,
    source: &Source,
    target: &Target,
    observer: &mut dyn Observer,
) -> Result<State, ImportError> {
    let survey = survey(&request, source, target).await?;
    observer.findings(&survey.report.findings);
    if count(&survey.report.findings, Level::Error) > 0 {
        return Err(ImportError::Blocked);
    }
    let mut topics = survey.topics.clone();
    for topic in &mut topics {
        topic.config = settings::without_deletion(&topic.config);
    }
    let call = BeginImportRequest {
        restore_id: rand::random(),
        topics,
        replication_factor: request.replication_factor,
        dry_run: false,
    };
    let mut state = State {
        request,
        cluster_id: survey.metadata.cluster_id,
        restore_id: call.restore_id,
        phase: Phase::Beginning,
        topics: Vec::new(),
        offsets: Vec::new(),
    };
    file.write(&state)?;
    let hidden_names = target
        .begin(&call)
        .await
        .map_err(ImportError::cluster("begin the import"))?;
    // Another node may not have the hidden topics yet, and this call makes it catch up.
    if !target.is_unfinished(state.restore_id).await? || hidden_names.len() != call.topics.len() {
        return Err(ImportError::Canceled);
    }
    let ids = target.topic_ids().await?;
    let empty = PartitionState {
        in_step_at_ms: target.now_ms(),
        ..PartitionState::default()
    };
    for (topic, hidden_name) in survey.topics.into_iter().zip(hidden_names) {
        state.topics.push(TopicState {
            source_id: survey.metadata.topics[&topic.name].id.clone(),
            id: *ids.get(&hidden_name).ok_or(ImportError::Canceled)?,
            delete_retention_ms: settings::delete_retention_ms(&topic.config),
            partitions: vec![empty; topic.partitions as usize],
            name: topic.name,
            config: topic.config,
            hidden_name,
        });
    }
    state.phase = Phase::Copying;
    file.write(&state)?;
    Ok(state)
}

impl State {
    /// Fails unless the source still has the topics with which the import has begun.
    pub(crate) fn check_identity(&self, metadata: &Metadata) -> Result<(), ImportError> {
        if metadata.cluster_id != self.cluster_id {
            return Err(ImportError::OtherCluster {
                expected: self.cluster_id.clone(),
                found: metadata.cluster_id.clone(),
            });
        }
        self.topics
            .iter()
            .try_for_each(|topic| topic.check_identity(metadata))
    }

    fn refuse_if_finished(&self, file: &StateFile) -> Result<(), ImportError> {
        if self.phase == Phase::Finished {
            return Err(ImportError::Finished {
                file: file.path.clone(),
            });
        }
        Ok(())
    }
}

impl TopicState {
    pub(crate) fn check_identity(&self, metadata: &Metadata) -> Result<(), ImportError> {
        let subject = format!("topic {}", self.name);
        let Some(found) = metadata.topics.get(&self.name) else {
            return Err(SourceError::Missing { subject }.into());
        };
        match found.error {
            Some(code) if code != KafkaCode::UNKNOWN_TOPIC => {
                Err(SourceError::refused(subject, code).into())
            }
            error if error.is_some() || found.id != self.source_id => Err(ImportError::Recreated {
                topic: self.name.clone(),
                offsets: self
                    .partitions
                    .iter()
                    .map(|partition| partition.position)
                    .sum(),
            }),
            _ if found.leaders.len() != self.partitions.len() => Err(ImportError::PartitionCount {
                topic: self.name.clone(),
                expected: self.partitions.len(),
                found: found.leaders.len(),
            }),
            _ => Ok(()),
        }
    }
}
