//! What the archive of the cluster has. A partition without a surviving replica continues from there.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes};
use flotilla_state::metadata::MetadataState;
use flotilla_state::partition::{ArchiveCommand, PartitionCommand};
use flotilla_types::{Offset, PartitionId, PartitionIndex, Timestamp, TopicId};

use crate::codec::{DecodeError, Reader};

const WHAT: &str = "the archived partitions in an inventory";

/// The last point of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedPoint {
    pub number: u64,
    /// The cluster that has written it.
    pub origin: u64,
    /// The number of its latest recovery.
    pub recovery: u32,
    pub partitions: BTreeMap<PartitionId, ArchivedRecords>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedRecords {
    pub start: Offset,
    pub end: Offset,
    /// The source positions and message IDs.
    pub tables: Bytes,
}

impl ArchivedPoint {
    /// Whether the cluster with this metadata can go on writing the archive.
    pub(super) fn belongs_to(&self, metadata: &MetadataState) -> bool {
        self.origin == metadata.origin() && self.recovery <= metadata.last_recovery()
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.put_u64(self.number);
        out.put_u64(self.origin);
        out.put_u32(self.recovery);
        out.put_u32(self.partitions.len() as u32);
        for (id, records) in &self.partitions {
            out.put_u64(id.topic.get());
            out.put_u32(id.index.get());
            out.put_u64(records.start.get());
            out.put_u64(records.end.get());
            out.put_u32(records.tables.len() as u32);
            out.put_slice(&records.tables);
        }
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<Self, DecodeError> {
        let mut point = Self {
            number: reader.u64(WHAT)?,
            origin: reader.u64(WHAT)?,
            recovery: reader.u32(WHAT)?,
            partitions: BTreeMap::new(),
        };
        for _ in 0..reader.u32(WHAT)? {
            let id = PartitionId {
                topic: TopicId::new(reader.u64(WHAT)?),
                index: PartitionIndex::new(reader.u32(WHAT)?),
            };
            let start = Offset::new(reader.u64(WHAT)?);
            let end = Offset::new(reader.u64(WHAT)?);
            let length = reader.u32(WHAT)? as usize;
            let tables = reader.take(length, WHAT)?;
            point
                .partitions
                .insert(id, ArchivedRecords { start, end, tables });
        }
        Ok(point)
    }
}

impl ArchivedRecords {
    /// The command that gives an empty partition these records, which stay in the archive.
    pub(super) fn command(&self) -> Bytes {
        let command = PartitionCommand::Archive(ArchiveCommand::EndRestore {
            from: 0,
            end: self.end.get(),
            log_start: self.start.get(),
            local_start: self.end.get(),
            tables: self.tables.to_vec(),
        });
        command.encode(Timestamp::from_millis(0))
    }
}
