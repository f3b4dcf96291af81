//! What one survivor has: the end of each of its logs, and the state of the metadata and the coordinators.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::{BufMut, Bytes};
use flotilla_state::groups::CoordinatorState;
use flotilla_state::metadata::MetadataState;
use flotilla_storage::{GroupLog, Identity, Storage};
use flotilla_types::{Incarnation, NodeId, Offset, RaftGroupId, Timestamp};

use super::RecoveryError;
use super::archived::ArchivedPoint;
use super::notes::Notes;
use crate::codec::{DecodeError, FORMAT, Reader, Writer, decode_log_id, decode_vote, from_log_id};
use crate::limits::VOTERS_MIN;
use crate::machine::{Replayed, StoredRecords, replay_partition, replay_small};
use crate::node::{Stage, decode_stage};
use crate::rows::{exclusion_key, parked_key};
use crate::type_config::{Membership, RaftLogId};

const WHAT: &str = "the inventory of a survivor";

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Inventory {
    pub(super) node: NodeId,
    pub(super) start: Incarnation,
    pub(super) taken_at: Timestamp,
    /// The greatest term in which the node has voted, in any group.
    pub(super) term: u64,
    /// The usable replicas. That of the metadata group is one of them.
    pub(super) replicas: BTreeMap<RaftGroupId, Replica>,
    /// Groups with stored entries that cannot be used: they are damaged, or unknown to the metadata of the node.
    pub(super) unusable: BTreeSet<RaftGroupId>,
    pub(super) archived: Option<ArchivedPoint>,
}

/// A replica, as if all its entries were committed.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Replica {
    /// The last entry that is known to be committed.
    pub(super) committed: Option<RaftLogId>,
    pub(super) last: RaftLogId,
    pub(super) membership: Membership,
    /// False while it is being rebuilt, and in an old copy. Then it may lack entries that it has acknowledged.
    pub(super) is_intact: bool,
    pub(super) contents: Contents,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Contents {
    Records(StoredRecords),
    /// The encoded state of the metadata or a coordinator.
    State(Bytes),
}

impl Inventory {
    pub(super) async fn take(
        storage: &Storage,
        notes: &Notes,
        identity: &Identity,
        now: Timestamp,
    ) -> Result<Self, RecoveryError> {
        let replayed = replay_small::<MetadataState>(notes.log()).await?;
        let replayed = replayed.ok_or(RecoveryError::NoData)?;
        let metadata = replayed.state.clone();
        let id = RaftGroupId::METADATA;
        let own = Replica::new(notes, id, replayed, |state| encoded(state.encode())).await?;
        if !own.is_intact {
            return Err(RecoveryError::DamagedMetadata);
        }
        let mut inventory = Self {
            node: identity.node,
            start: identity.lineage.current(),
            taken_at: now,
            term: voted_term(notes.log())?,
            replicas: [(id, own)].into(),
            unusable: BTreeSet::new(),
            archived: None,
        };
        let groups = storage.groups().into_iter();
        for id in groups.filter(|one| *one != id && !metadata.is_removed(*one)) {
            // Such a replica has served without its lost files, and has acknowledged records since.
            let placed = metadata.placement(id);
            if metadata.partition_of_group(id).is_some()
                && placed.is_some_and(|placed| placed.replicas.len() < VOTERS_MIN)
            {
                storage.accept_lost_segments(id);
            }
            let Ok(log) = storage.group(id) else {
                inventory.unusable.insert(id);
                continue;
            };
            inventory.term = inventory.term.max(voted_term(&log)?);
            match Replica::read(notes, &log, &metadata).await {
                Ok(Some(replica)) => drop(inventory.replicas.insert(id, replica)),
                Ok(None) if log.bounds().last.is_none() => {}
                // Any other error may be temporary, and must not cost the replica.
                Err(error) if !storage.damaged_groups().contains(&id) => return Err(error),
                Ok(None) | Err(_) => drop(inventory.unusable.insert(id)),
            }
        }
        Ok(inventory)
    }

    /// Keeps only the offsets of the partitions that this node has, because tables can be large.
    pub(super) fn add_archived(&mut self, mut point: ArchivedPoint, metadata: &MetadataState) {
        for (id, records) in &mut point.partitions {
            let placed = metadata.partition(*id);
            if placed.is_none_or(|placed| self.replicas.contains_key(&placed.raft_group)) {
                records.tables = Bytes::new();
            }
        }
        self.archived = Some(point);
    }

    /// The same replicas, from an old copy of the directory.
    pub(super) fn outdated(mut self) -> Self {
        for replica in self.replicas.values_mut() {
            replica.is_intact = false;
        }
        self
    }

    /// Only an old copy has metadata that is not intact.
    pub(super) fn is_outdated(&self) -> bool {
        let metadata = self.replicas.get(&RaftGroupId::METADATA);
        metadata.is_some_and(|replica| !replica.is_intact)
    }

    pub(super) fn metadata(&self) -> Result<MetadataState, RecoveryError> {
        let replica = self.replicas.get(&RaftGroupId::METADATA);
        let state = replica.ok_or(RecoveryError::NoData)?.state()?;
        Ok(MetadataState::decode(state).map_err(io::Error::other)?)
    }

    /// The voters and learners of the metadata group. Some of them may not have registered.
    pub(super) fn members(&self) -> BTreeSet<NodeId> {
        let replica = self.replicas.get(&RaftGroupId::METADATA).into_iter();
        let nodes = replica.flat_map(|replica| replica.membership.nodes());
        nodes.map(|(id, ())| NodeId::new(*id)).collect()
    }

    /// Whether the logs are still the same. An earlier release ignores a prepared recovery, and may have run meanwhile.
    pub(super) fn describes(&self, storage: &Storage) -> bool {
        self.replicas.iter().all(|(id, replica)| {
            if replica.records().is_some() {
                storage.accept_lost_segments(*id);
            }
            storage.group(*id).is_ok_and(|log| {
                // An installed image can be ahead of the log.
                log.bounds().last.map(from_log_id).max(replica.committed) == Some(replica.last)
            })
        })
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = vec![FORMAT];
        out.put_u64(self.node.get());
        out.put_u64(self.start.get());
        out.put_i64(self.taken_at.as_millis());
        out.put_u64(self.term);
        out.put_u32(self.replicas.len() as u32);
        for (id, replica) in &self.replicas {
            out.put_u32(id.get());
            replica.encode(&mut out);
        }
        out.put_u32(self.unusable.len() as u32);
        for id in &self.unusable {
            out.put_u32(id.get());
        }
        if let Some(archived) = &self.archived {
            archived.encode(&mut out);
        }
        out.into()
    }

    pub(super) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        reader.version()?;
        let mut inventory = Self {
            node: NodeId::new(reader.u64(WHAT)?),
            start: Incarnation::new(reader.u64(WHAT)?),
            taken_at: Timestamp::from_millis(reader.u64(WHAT)?.cast_signed()),
            term: reader.u64(WHAT)?,
            replicas: BTreeMap::new(),
            unusable: BTreeSet::new(),
            archived: None,
        };
        for _ in 0..reader.u32(WHAT)? {
            let id = RaftGroupId::new(reader.u32(WHAT)?);
            inventory.replicas.insert(id, Replica::decode(&mut reader)?);
        }
        for _ in 0..reader.u32(WHAT)? {
            let id = RaftGroupId::new(reader.u32(WHAT)?);
            inventory.unusable.insert(id);
        }
        if !reader.is_at_end() {
            inventory.archived = Some(ArchivedPoint::decode(&mut reader)?);
        }
        reader.finish(WHAT)?;
        Ok(inventory)
    }
}

impl Replica {
    pub(super) fn records(&self) -> Option<StoredRecords> {
        match self.contents {
            Contents::Records(records) => Some(records),
            Contents::State(_) => None,
        }
    }

    pub(super) fn coordinator(&self) -> io::Result<CoordinatorState> {
        CoordinatorState::decode(self.state()?).map_err(io::Error::other)
    }

    fn state(&self) -> io::Result<&Bytes> {
        match &self.contents {
            Contents::State(state) => Ok(state),
            Contents::Records(_) => Err(io::Error::other(
                "the survivors disagree about the kind of a raft group",
            )),
        }
    }

    /// `None` if the replica cannot be used.
    async fn read(
        notes: &Notes,
        log: &GroupLog,
        metadata: &MetadataState,
    ) -> Result<Option<Self>, RecoveryError> {
        let id = log.id();
        let is_parked = matches!(
            stage(notes, id).await?,
            Some(Stage::Parked | Stage::Outdated)
        );
        if metadata.placement(id).is_none() || is_parked {
            return Ok(None);
        }
        if metadata.is_coordinator(id) {
            let Some(replayed) = replay_small::<CoordinatorState>(log).await? else {
                return Ok(None);
            };
            let replica = Self::new(notes, id, replayed, |state| encoded(state.encode()));
            return replica.await.map(Some);
        }
        let Some(replayed) = replay_partition(log).await? else {
            return Ok(None);
        };
        let replica = Self::new(notes, id, replayed, Contents::Records);
        replica.await.map(Some)
    }

    async fn new<T>(
        notes: &Notes,
        id: RaftGroupId,
        replayed: Replayed<T>,
        contents: impl FnOnce(T) -> Contents,
    ) -> Result<Self, RecoveryError> {
        let excluded_by = notes.read(exclusion_key(id)).await?;
        let excluded_by = excluded_by.map(decode_log_id).transpose()?;
        let is_excluded = excluded_by.is_some() && *replayed.membership.log_id() <= excluded_by;
        Ok(Self {
            committed: replayed.saved,
            last: replayed.last,
            membership: replayed.membership.membership().clone(),
            is_intact: !is_excluded && stage(notes, id).await? != Some(Stage::Rebuilding),
            contents: contents(replayed.state),
        })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.put_optional_log_id(self.committed.as_ref());
        out.put_log_id(&self.last);
        out.put_membership(&self.membership);
        out.put_u8(self.is_intact.into());
        out.put_u8(self.records().is_some().into());
        match &self.contents {
            Contents::Records(records) => {
                for offset in [records.start, records.committed_end, records.end] {
                    out.put_u64(offset.get());
                }
                out.put_u8(records.appended_at.is_some().into());
                out.put_i64(records.appended_at.map_or(0, Timestamp::as_millis));
            }
            Contents::State(state) => {
                out.put_u32(state.len() as u32);
                out.put_slice(state);
            }
        }
    }

    fn decode(reader: &mut Reader) -> Result<Self, DecodeError> {
        let (committed, last) = (reader.optional_log_id()?, reader.log_id()?);
        let (membership, is_intact) = (reader.membership()?, reader.bool(WHAT)?);
        let contents = if reader.bool(WHAT)? {
            Contents::Records(StoredRecords {
                start: Offset::new(reader.u64(WHAT)?),
                committed_end: Offset::new(reader.u64(WHAT)?),
                end: Offset::new(reader.u64(WHAT)?),
                appended_at: reader
                    .bool(WHAT)?
                    .then_some(Timestamp::from_millis(reader.u64(WHAT)?.cast_signed())),
            })
        } else {
            let bytes = reader.u32(WHAT)? as usize;
            Contents::State(reader.take(bytes, WHAT)?)
        };
        Ok(Self {
            committed,
            last,
            membership,
            is_intact,
            contents,
        })
    }
}

fn encoded(state: Vec<u8>) -> Contents {
    Contents::State(state.into())
}

async fn stage(notes: &Notes, id: RaftGroupId) -> Result<Option<Stage>, RecoveryError> {
    let row = notes.read(parked_key(id)).await?;
    Ok(row.map(decode_stage).transpose()?)
}

fn voted_term(log: &GroupLog) -> Result<u64, DecodeError> {
    let vote = log.vote().map(decode_vote).transpose()?;
    Ok(vote.map_or(0, |vote| vote.leader_id.term))
}
