//! Restores topics, or a whole cluster, from the metadata of a backup. From format level 2 on.
//!
//! ```text
//!   Load, Load, … ──► Begin ──► (partitions and coordinators are filled) ──► Finish
//!   the old image     hidden topics                                         their names, and the rest
//! ```
//!
//! Clients see no topic before the last step, so none of them takes a partition for shorter than it is.

mod finish;
#[cfg(test)]
mod steps_test;

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_types::internal_names::{AUDIT_TOPIC, PREFIX};
use flotilla_types::{LeaderEpoch, RaftGroupId, TopicId, TopicName};
use minicbor::{Decode, Encode};

use super::apply::Effect;
use super::{
    FormatLevel, MetadataChange, MetadataOutcome, MetadataRejection, MetadataState, Promotion,
    SubjectCommand, Topic,
};
use crate::image_parts::{ImagePart, ImageParts};
use crate::limits::RECOVERIES_MAX;

const HIDDEN_PREFIX: &str = "_flotilla.restore.";
/// Nodes create these topics without a request.
pub const OWN_TOPICS: [&str; 2] = [AUDIT_TOPIC, "_flotilla.history"];
const CANCELED: MetadataRejection = invalid("the restore was canceled, or another one has begun");

/// Each command can be repeated. The numbers of variants and fields must never change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RestoreCommand {
    /// The first part cancels another restore.
    #[n(0)]
    Load(#[n(0)] ImagePart),
    #[n(1)]
    Begin(#[n(0)] u64, #[n(1)] RestorePlan),
    #[n(2)]
    Finish(#[n(0)] u64),
    /// Without a number, any restore.
    #[n(3)]
    Cancel(#[n(0)] Option<u64>),
    /// Names schemas of the backup that loaded records have. From format level 4 on.
    #[n(4)]
    AddSchemas(#[n(0)] u64, #[n(1)] Vec<u32>),
}

/// The latest restore. A finished one has only its number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Restore {
    #[n(0)]
    image: ImageParts,
    #[n(1)]
    plan: Option<RestorePlan>,
    /// The schemas that loaded records have, apart from the subjects of their topics. From format level 4 on.
    #[n(2)]
    schema_ids: Option<BTreeSet<u32>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RestorePlan {
    #[n(0)]
    pub scope: RestoreScope,
    #[n(1)]
    pub topics: Vec<RestoredTopic>,
    /// Whether the topics of users get no limit on the age of their records.
    #[n(2)]
    pub keeps_expired: bool,
    #[n(3)]
    pub began_at_ms: i64,
    /// The key and the value that pause a subscription, and those that pause a connector.
    #[n(4)]
    pub pauses: [(String, String); 2],
    /// From format level 3 on.
    #[n(5)]
    pub source: Option<RestoreSource>,
    /// `Some(true)` if the registry stays as it is, and the topics get no validation. From format level 4 on.
    #[n(6)]
    pub leaves_subjects: Option<bool>,
}

/// The recovery point of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RestoreSource {
    #[n(0)]
    pub point: u64,
    #[n(1)]
    pub point_id: u64,
    /// Lets the caller recognise its restore after an interruption.
    #[n(2)]
    pub resume_key: u64,
    #[n(3)]
    pub is_complete: bool,
    /// A promotion pauses nothing.
    #[n(4)]
    pub promotion: Option<Promotion>,
    /// Set if the last step must first take the archive over. From format level 4 on.
    #[n(5)]
    pub takeover: Option<Takeover>,
}

/// How the archive must end for a restore to take it over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Takeover {
    /// The origin of the cluster that has written the last point.
    #[n(0)]
    pub writer: u64,
    /// The number of that point, unless the cluster may go on writing.
    #[n(1)]
    pub last_point: Option<u64>,
    /// The number of the recovery that follows it.
    #[n(2)]
    pub recovery: u32,
}

impl Takeover {
    pub const LEVEL: FormatLevel = FormatLevel::new(4);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RestoreScope {
    /// Topics get new IDs.
    #[n(0)]
    Topics,
    #[n(1)]
    TopicsAndAccess,
    /// Topics keep their IDs, and the restore counts as the recovery with this number.
    #[n(2)]
    Cluster(#[n(0)] u32),
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RestoredTopic {
    /// Its ID in the backup.
    #[n(0)]
    pub id: u64,
    /// Its name afterwards.
    #[n(1)]
    pub name: String,
    #[n(2)]
    pub replication_factor: u32,
    /// By partition.
    #[n(3)]
    pub ends: Vec<u64>,
    /// Whether groups get the offsets that they had in it.
    #[n(4)]
    pub has_offsets: bool,
}

impl Restore {
    pub fn is_hidden(topic: &Topic) -> bool {
        topic.is_internal && topic.name.as_str().starts_with(HIDDEN_PREFIX)
    }

    pub fn id(&self) -> u64 {
        self.image.restore
    }

    /// `None` until the restore has begun.
    pub fn plan(&self) -> Option<&RestorePlan> {
        self.plan.as_ref()
    }

    pub fn source(&self) -> Option<RestoreSource> {
        self.plan.as_ref()?.source
    }

    /// The metadata of the backup.
    pub fn saved(&self) -> Result<MetadataState, MetadataRejection> {
        MetadataState::decode(&self.image.bytes)
            .map_err(|_| invalid("this release cannot read the metadata of the backup"))
    }

    pub fn hidden_name(&self, topic: &RestoredTopic) -> TopicName {
        let name = format!("{HIDDEN_PREFIX}{:x}.{}", self.id(), topic.id);
        TopicName::parse(&name).expect("invariant: this is a topic name")
    }

    /// A resumed restore has looked at the archive again.
    fn with_takeover(&self, takeover: Takeover) -> Result<Self, MetadataRejection> {
        let mut restore = self.clone();
        let plan = restore.plan.as_mut().ok_or(CANCELED)?;
        if plan.scope != RestoreScope::Cluster(takeover.recovery) {
            return Err(invalid(
                "another cluster has taken the archive over since the restore began",
            ));
        }
        if let Some(source) = &mut plan.source {
            source.takeover = Some(takeover);
        }
        Ok(restore)
    }
}

impl MetadataState {
    pub fn unfinished_restore(&self) -> Option<&Restore> {
        self.restore
            .as_deref()
            .filter(|restore| !restore.image.bytes.is_empty())
    }

    /// The number of the latest restore, finished or not.
    pub fn last_restore_id(&self) -> Option<u64> {
        self.restore.as_deref().map(Restore::id)
    }

    /// The unfinished restore with this number.
    pub fn require_restore(&self, id: u64) -> Result<&Restore, MetadataRejection> {
        self.unfinished_restore()
            .filter(|restore| restore.id() == id)
            .ok_or(CANCELED)
    }

    /// The epoch with which a new Raft group must begin, because clients remember those of the lost cluster.
    pub fn restored_epoch(&self, group: RaftGroupId) -> Option<LeaderEpoch> {
        let RestoreScope::Cluster(recovery) = self.unfinished_restore()?.plan()?.scope else {
            return None;
        };
        let topic = self.topic(self.partition_of_group(group)?.topic)?;
        Restore::is_hidden(topic).then(|| LeaderEpoch::after_recovery(recovery))
    }

    /// This state as a backup has it: without anything of a restore.
    #[must_use]
    pub fn without_restore(&self) -> Self {
        let mut state = Self {
            restore: None,
            ..self.clone()
        };
        for topic in self.topics().filter(|topic| Restore::is_hidden(topic)) {
            state.take_topic(topic.id);
        }
        state
    }

    /// A state with the nodes of this one and nothing else. With added topics, it is the backup that an import restores.
    #[must_use]
    pub fn with_only_nodes(&self) -> Self {
        Self {
            nodes: self.nodes.clone(),
            zones: Arc::clone(&self.zones),
            format_level: self.format_level,
            founding: self.founding,
            ..Self::new()
        }
    }

    pub fn is_restoring_cluster(&self) -> bool {
        let plan = self.unfinished_restore().and_then(Restore::plan);
        plan.is_some_and(|plan| matches!(plan.scope, RestoreScope::Cluster(_)))
    }

    /// Producers that still run would otherwise create the topics that a restore is about to name.
    pub(super) fn refuse_while_restored(&self, name: &TopicName) -> Result<(), MetadataRejection> {
        let plan = self.unfinished_restore().and_then(Restore::plan);
        let is_planned =
            plan.is_some_and(|plan| plan.topics.iter().any(|topic| topic.name == name.as_str()));
        if (is_planned || self.is_restoring_cluster()) && !OWN_TOPICS.contains(&name.as_str()) {
            return Err(MetadataRejection::Restoring { name: name.clone() });
        }
        Ok(())
    }

    pub(super) fn apply_restore(&mut self, command: &RestoreCommand) -> Effect {
        let is_finished = |id| {
            self.unfinished_restore().is_none()
                && self.restore.as_ref().is_some_and(|last| last.id() == id)
        };
        *self = match command {
            RestoreCommand::Load(ImagePart { restore: id, .. }) | RestoreCommand::Finish(id)
                if is_finished(*id) =>
            {
                self.clone()
            }
            RestoreCommand::Load(part) => self.loaded(part)?,
            RestoreCommand::Begin(id, plan) => self.begun(self.require_restore(*id)?, plan)?,
            RestoreCommand::AddSchemas(id, schemas) => {
                self.with_schemas(self.require_restore(*id)?, schemas)?
            }
            RestoreCommand::Finish(id) => finish::finished(self, self.require_restore(*id)?)?,
            RestoreCommand::Cancel(Some(id)) if self.require_restore(*id).is_err() => self.clone(),
            RestoreCommand::Cancel(_) => self.without_restore(),
        };
        Ok((MetadataOutcome::DoneTogether, Some(MetadataChange::Restore)))
    }

    fn loaded(&self, part: &ImagePart) -> Result<Self, MetadataRejection> {
        let mut state = self
            .require_restore(part.restore)
            .map_or_else(|_| self.without_restore(), |_| self.clone());
        let is_added = Arc::make_mut(state.restore.get_or_insert_default())
            .image
            .add(part);
        is_added.then_some(state).ok_or(CANCELED)
    }

    fn begun(&self, restore: &Restore, plan: &RestorePlan) -> Result<Self, MetadataRejection> {
        let mut state = self.clone();
        if restore.plan.is_some() {
            if let Some(takeover) = plan.source.and_then(|source| source.takeover) {
                state.restore = Some(restore.with_takeover(takeover)?.into());
            }
            return Ok(state);
        }
        let saved = restore.saved()?;
        if let RestoreScope::Cluster(recovery) = plan.scope {
            self.require_new(&saved)?;
            if plan.topics.len() != saved.topics().count()
                || !(saved.last_recovery() + 1..=RECOVERIES_MAX).contains(&recovery)
            {
                return Err(invalid("only single topics of this backup can be restored"));
            }
        } else if state.format_level >= SubjectCommand::LEVEL {
            let mut subjects = state.subjects_to_change();
            subjects.skip_ids_of(&saved.subjects);
            state.keep_subjects(subjects);
        }
        let config = [("retention_ms".to_owned(), "-1".to_owned())];
        for topic in &plan.topics {
            let partitions = saved_topic(&saved, topic, plan.scope)?.partition_count();
            state.create_topic(
                &restore.hidden_name(topic),
                true,
                partitions,
                topic.replication_factor,
                &config,
            )?;
        }
        let restore = Restore {
            plan: Some(plan.clone()),
            ..restore.clone()
        };
        // The last step must not be the first to find a conflict.
        finish::finished(&state, &restore)?;
        state.restore = Some(restore.into());
        Ok(state)
    }

    fn with_schemas(&self, restore: &Restore, ids: &[u32]) -> Result<Self, MetadataRejection> {
        let mut restore = restore.clone();
        restore.schema_ids.get_or_insert_default().extend(ids);
        // The last step must not be the first to find a conflict.
        finish::finished(self, &restore)?;
        Ok(Self {
            restore: Some(restore.into()),
            ..self.clone()
        })
    }

    /// Why no whole cluster can be restored into this one. The IDs of a backup must never have been used here.
    pub fn why_not_new(&self) -> Option<String> {
        let is_used = |topic: &&Topic| {
            !OWN_TOPICS.contains(&topic.name.as_str()) && !Restore::is_hidden(topic)
        };
        match self.public_topics().chain(self.topics()).find(is_used) {
            Some(topic) => Some(format!("it has the topic {}", topic.name)),
            None if self.work.iter().len() > 0 => {
                Some("it has subscriptions or connectors".to_owned())
            }
            None if self.subjects.has_used_ids() => Some(
                "its schema registry has assigned ids, which only a new cluster forgets".to_owned(),
            ),
            None if self.last_recovery() > 0 => {
                Some("it was restored or recovered before".to_owned())
            }
            None => None,
        }
    }

    fn require_new(&self, saved: &Self) -> Result<(), MetadataRejection> {
        match self.why_not_new() {
            Some(reason) => Err(MetadataRejection::NotEmpty { reason }),
            None if self.origin() == saved.origin() => Err(MetadataRejection::NotEmpty {
                reason: "it is the cluster that was saved".to_owned(),
            }),
            None => Ok(()),
        }
    }
}

/// The topic of the backup, with its new name.
fn saved_topic(
    saved: &MetadataState,
    wanted: &RestoredTopic,
    scope: RestoreScope,
) -> Result<Topic, MetadataRejection> {
    let topic = saved
        .topic(TopicId::new(wanted.id))
        .filter(|topic| topic.partitions.len() == wanted.ends.len());
    let topic = topic.ok_or(invalid("the backup does not have such a topic"))?;
    let is_allowed = match scope {
        RestoreScope::Cluster(_) => topic.name.as_str() == wanted.name,
        RestoreScope::Topics | RestoreScope::TopicsAndAccess => {
            !topic.is_internal && !wanted.name.starts_with(PREFIX)
        }
    };
    let name = TopicName::parse(&wanted.name).ok().filter(|_| is_allowed);
    Ok(Topic {
        name: name.ok_or(invalid("a restored topic cannot have this name"))?,
        ..topic.clone()
    })
}

const fn invalid(reason: &'static str) -> MetadataRejection {
    MetadataRejection::RestoreInvalid { reason }
}
