//! What a cluster knows about its archive, and cannot keep in it. From format level 3 on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_types::TopicId;
use minicbor::{Decode, Encode};

use super::{
    FormatLevel, MetadataChange, MetadataOutcome, MetadataState, RepairCommand, Repairs, Topic,
};

/// A leader that was replaced may still write one point, so the earlier writers are remembered.
const WRITERS_MAX: usize = 8;

/// The numbers of fields and variants in this file must never change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ArchiveInfo {
    /// The last writers of this cluster, oldest first. A copy of the disks knows the same ones, but none of the later ones.
    #[n(0)]
    pub writers: Vec<u64>,
    #[n(1)]
    pub start: WriterStart,
    #[n(2)]
    pub standing: ArchiveStanding,
    /// When the cluster found that its points were gone, until an operator acknowledges it.
    #[n(3)]
    pub lost_at_ms: Option<i64>,
    #[n(4)]
    pub grafts: Vec<Graft>,
    /// The topics whose records an operator wants back on the disks.
    #[n(5)]
    #[cbor(default)]
    pub loads: Vec<u64>,
    /// Set if this cluster was a standby.
    #[n(6)]
    pub promotion: Option<Promotion>,
    /// From format level 4 on.
    #[n(7)]
    pub promotion_report: Option<PromotionReport>,
    /// The topics that accept no records, because their deletion waits for a point. `None` if there are none.
    #[n(8)]
    pub closed_topics: Option<BTreeSet<u64>>,
    /// `None` if there are none. A cluster without an archive can have them too.
    #[n(9)]
    pub repairs: Option<Repairs>,
    /// By topic, from [`Self::FACTORS_LEVEL`] on. `None` if there are none.
    #[n(10)]
    pub reduced_factors: Option<BTreeMap<u64, ReducedFactor>>,
}

/// The replication factor of a topic that a promotion has reduced, because the standby had too few nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReducedFactor {
    #[n(0)]
    pub from: u32,
    #[n(1)]
    pub to: u32,
}

/// What a promotion has found. It is stored when everything is loaded, before the archive is taken over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PromotionReport {
    #[n(0)]
    pub restore: u64,
    /// The records of the point that cannot be read.
    #[n(1)]
    pub losses: Vec<String>,
    #[n(2)]
    pub warnings: Vec<String>,
}

impl PromotionReport {
    pub const LEVEL: FormatLevel = FormatLevel::new(4);
}

/// The point from which a standby has continued.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Promotion {
    /// Whether it was the final point of a handover.
    #[n(0)]
    pub is_lossless: bool,
    #[n(1)]
    pub point_at_ms: i64,
    /// The origin of the cluster that has written it.
    #[n(2)]
    pub primary: u64,
}

/// Where the last writer began.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct WriterStart {
    /// The URL of the archive.
    #[n(0)]
    pub location: String,
    /// A point of this cluster, or 0 if there is none yet.
    #[n(1)]
    pub own_point: u64,
    /// The number of the last point in the archive, from any cluster.
    #[n(2)]
    pub last_point: u64,
    /// The number of the latest recovery at that time.
    #[n(3)]
    pub recovery: u32,
}

/// ```text
///   Writing ──► Checking ──► Draining ──► Closing ──► Closed ──► Retired      a handover
///      ▲───────────┴────────────┴────────────┘          │           ▲
///      └─────────────────────────── Opening ◄───────────┘           │          its cancellation
///                                      └────────────────────────────┘          a standby was faster
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum ArchiveStanding {
    #[default]
    #[n(0)]
    Writing,
    /// A copy of the cluster uses the same archive. Neither writes to it, and neither removes records from its disks.
    #[n(1)]
    Contested,
    /// Another cluster has taken the archive over. This one can only be read.
    #[n(2)]
    Retired,
    /// An operator has decided that this cluster goes on. Its next point follows those of any other.
    #[n(3)]
    Claiming,
    /// Deliveries, schedules and capture end in order. Clients notice nothing.
    #[n(4)]
    Draining,
    /// Only open transactions go on.
    #[n(5)]
    Closing,
    /// Nothing is acknowledged any more, so a point can be the final one.
    #[n(6)]
    Closed,
    /// The cluster accepts writes when it has written a point. It races with other clusters for that number.
    #[n(7)]
    Opening,
    /// A handover looks for lost and damaged objects, which only these disks can replace.
    #[n(8)]
    Checking,
}

impl ArchiveStanding {
    pub const fn runs_workers(self) -> bool {
        matches!(
            self,
            Self::Writing | Self::Contested | Self::Claiming | Self::Checking
        )
    }

    pub const fn accepts_writes(self) -> bool {
        self.runs_workers() || matches!(self, Self::Draining)
    }

    /// Whether writes that have begun may be acknowledged.
    pub const fn finishes_writes(self) -> bool {
        self.accepts_writes() || matches!(self, Self::Closing)
    }
}

/// A restored topic whose records are those of another topic in an earlier point. The writer must add them to its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Graft {
    #[n(0)]
    pub topic: u64,
    #[n(1)]
    pub point: u64,
    #[n(2)]
    pub point_id: u64,
    #[n(3)]
    pub saved_topic: u64,
}

/// Each command can be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ArchiveInfoCommand {
    #[n(0)]
    RegisterWriter(#[n(0)] u64, #[n(1)] WriterStart),
    #[n(1)]
    SetStanding(#[n(0)] ArchiveStanding),
    /// `None` acknowledges the loss.
    #[n(2)]
    SetLoss(#[n(0)] Option<i64>),
    #[n(3)]
    AddGrafts(#[n(0)] Vec<Graft>),
    /// By topic.
    #[n(4)]
    RemoveGrafts(#[n(0)] Vec<u64>),
    /// Changes the first standing to the second, and leaves any other.
    #[n(5)]
    Advance(#[n(0)] ArchiveStanding, #[n(1)] ArchiveStanding),
    #[n(6)]
    CancelHandover,
    /// By topic.
    #[n(7)]
    AddLoad(#[n(0)] u64),
    /// From format level 4 on.
    #[n(8)]
    ReportPromotion(#[n(0)] PromotionReport),
    /// From [`ArchiveInfo::CLOSING_LEVEL`] on.
    #[n(9)]
    CloseTopics(#[n(0)] Vec<u64>),
    #[n(10)]
    ReopenTopics(#[n(0)] Vec<u64>),
    /// From [`Repairs::LEVEL`] on.
    #[n(11)]
    Repair(#[n(0)] RepairCommand),
}

impl ArchiveInfo {
    pub const LEVEL: FormatLevel = FormatLevel::new(3);
    pub const CLOSING_LEVEL: FormatLevel = FormatLevel::new(4);
    pub const FACTORS_LEVEL: FormatLevel = FormatLevel::new(4);

    /// The factor that a topic gets in a cluster with enough nodes. An operator's change since the promotion stands.
    pub fn wanted_factor(&self, topic: &Topic) -> u32 {
        let factors = self.reduced_factors.as_ref();
        match factors.and_then(|factors| factors.get(&topic.id.get())) {
            Some(reduced) if reduced.to == topic.replication_factor => reduced.from,
            Some(_) | None => topic.replication_factor,
        }
    }

    pub fn is_closed(&self, topic: TopicId) -> bool {
        self.closed_topics
            .as_ref()
            .is_some_and(|closed| closed.contains(&topic.get()))
    }

    fn apply(&mut self, command: &ArchiveInfoCommand) {
        match command {
            ArchiveInfoCommand::RegisterWriter(writer, start) => {
                if !self.writers.contains(writer) {
                    self.writers.push(*writer);
                }
                self.writers
                    .drain(..self.writers.len().saturating_sub(WRITERS_MAX));
                self.start = start.clone();
            }
            ArchiveInfoCommand::SetStanding(standing) => self.standing = *standing,
            ArchiveInfoCommand::SetLoss(None) => self.lost_at_ms = None,
            ArchiveInfoCommand::SetLoss(at_ms) => self.lost_at_ms = self.lost_at_ms.or(*at_ms),
            ArchiveInfoCommand::AddGrafts(grafts) => {
                let is_added = |topic| grafts.iter().any(|graft| graft.topic == topic);
                self.grafts.retain(|graft| !is_added(graft.topic));
                self.grafts.extend(grafts);
            }
            ArchiveInfoCommand::RemoveGrafts(topics) => {
                self.grafts.retain(|graft| !topics.contains(&graft.topic));
            }
            ArchiveInfoCommand::Advance(from, to) if self.standing == *from => self.standing = *to,
            ArchiveInfoCommand::Advance(..) => {}
            ArchiveInfoCommand::CancelHandover => {
                self.standing = match self.standing {
                    ArchiveStanding::Checking
                    | ArchiveStanding::Draining
                    | ArchiveStanding::Closing => ArchiveStanding::Writing,
                    // The archive may have the final point.
                    ArchiveStanding::Closed => ArchiveStanding::Opening,
                    other => other,
                };
            }
            ArchiveInfoCommand::AddLoad(topic) if self.loads.contains(topic) => {}
            ArchiveInfoCommand::AddLoad(topic) => self.loads.push(*topic),
            ArchiveInfoCommand::CloseTopics(topics) => {
                self.closed_topics.get_or_insert_default().extend(topics);
            }
            ArchiveInfoCommand::ReopenTopics(topics) => {
                let mut closed = self.closed_topics.take().unwrap_or_default();
                closed.retain(|topic| !topics.contains(topic));
                self.closed_topics = (!closed.is_empty()).then_some(closed);
            }
            ArchiveInfoCommand::Repair(command) => {
                self.repairs.get_or_insert_default().apply(*command)
            }
            ArchiveInfoCommand::ReportPromotion(report) => {
                self.promotion_report = Some(report.clone());
            }
        }
    }
}

impl MetadataState {
    pub fn archive_info(&self) -> &ArchiveInfo {
        &self.archive_info
    }

    pub fn standing(&self) -> ArchiveStanding {
        self.archive_info.standing
    }

    pub(super) fn apply_archive_info(
        &mut self,
        command: &ArchiveInfoCommand,
    ) -> (MetadataOutcome, Option<MetadataChange>) {
        let mut info = ArchiveInfo::clone(&self.archive_info);
        info.apply(command);
        info.loads
            .retain(|id| self.topic(TopicId::new(*id)).is_some());
        if let Some(repairs) = &mut info.repairs {
            repairs.retain(|id, node| {
                let placed = self.partition(id);
                placed.is_some_and(|placed| node.is_none_or(|node| placed.is_hosted_by(node)))
            });
        }
        info.repairs
            .take_if(|repairs| *repairs == Repairs::default());
        let change = (info != *self.archive_info).then_some(MetadataChange::ArchiveInfo);
        self.archive_info = Arc::new(info);
        (MetadataOutcome::DoneTogether, change)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::MetadataCommand;

    fn apply(state: &mut MetadataState, command: ArchiveInfoCommand) {
        let encoded = MetadataCommand::ArchiveInfo(command).encode();
        let applied = state.apply(&MetadataCommand::decode(&encoded).unwrap());
        assert_eq!(applied.outcome, MetadataOutcome::DoneTogether);
        assert_eq!(MetadataState::decode(&state.encode()).unwrap(), *state);
    }

    #[test]
    fn only_the_last_writers_are_remembered() {
        let mut state = MetadataState::new();
        for writer in (1..=10).chain([10]) {
            let command = ArchiveInfoCommand::RegisterWriter(writer, WriterStart::default());
            apply(&mut state, command);
        }
        assert_eq!(state.archive_info().writers, Vec::from_iter(3..=10));
        assert_eq!(state.version(), 10);
    }

    #[test]
    fn cancellation_opens_at_once_only_if_there_is_no_final_point() {
        use ArchiveStanding::{Closed, Closing, Draining, Opening, Retired, Writing};
        for (before, after) in [
            (Draining, Writing),
            (Closing, Writing),
            (Closed, Opening),
            (Retired, Retired),
        ] {
            let mut state = MetadataState::new();
            apply(&mut state, ArchiveInfoCommand::SetStanding(before));
            apply(&mut state, ArchiveInfoCommand::CancelHandover);
            apply(&mut state, ArchiveInfoCommand::Advance(Closing, Closed));
            assert_eq!(state.standing(), after);
        }
    }

    #[test]
    fn topics_are_closed_until_each_is_reopened() {
        let mut state = MetadataState::new();
        apply(&mut state, ArchiveInfoCommand::CloseTopics(vec![1]));
        apply(&mut state, ArchiveInfoCommand::CloseTopics(vec![2]));
        apply(&mut state, ArchiveInfoCommand::ReopenTopics(vec![2]));
        let closed = [1, 2].map(|id| state.archive_info().is_closed(TopicId::new(id)));
        assert_eq!(closed, [true, false]);
        apply(&mut state, ArchiveInfoCommand::ReopenTopics(vec![1]));
        assert_eq!(*state.archive_info(), ArchiveInfo::default());
    }

    #[test]
    fn first_loss_stays_until_it_is_acknowledged() {
        let mut state = MetadataState::new();
        apply(&mut state, ArchiveInfoCommand::SetLoss(Some(1)));
        apply(&mut state, ArchiveInfoCommand::SetLoss(Some(2)));
        assert_eq!(state.archive_info().lost_at_ms, Some(1));
        apply(&mut state, ArchiveInfoCommand::SetLoss(None));
        assert_eq!(state.archive_info().lost_at_ms, None);
    }
}
