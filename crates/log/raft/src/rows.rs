//! All state rows of a Raft group. The rows are stored in the RocksDB of the node, under the ID of the group.
//!
//! | Row | Key | Value | Written | Dropped |
//! |---|---|---|---|---|
//! | applied image | `a` | [`Image`] as of the last save | from time to time; rewritten | with the group |
//! | checkpoint | `c` index u64 | [`Image`] as of that entry | once, at a checkpoint boundary or the end of deleted records | when a newer one is the purge point |
//! | table row | `m` [key](flotilla_state::partition::TableRow) | message IDs, a producer or an interval of the applied image | with that image, if changed; from format level 4 on | when the state forgets it |
//! | installation | `l` | log id up to which an installed checkpoint stands for the log | when one is installed; rewritten | with the group |
//! | offset index | `i` base offset u64 | log index u64, largest record timestamp so far i64, time of append i64 | once, at apply | when its records are purged |
//! | rewritten records | `k` run u64, first offset u64 | as in the offset index, with the entry that has them | at apply | when a later run has ended |
//! | aborted transaction | `t` end offset u64, index of the marker u64 | producer u64, first offset u64, offset below which no later abort has records u64 | once, at apply | when its marker is purged |
//! | rejected append | `x` index u64 | empty | once, at apply | when the entry is purged |
//! | parked or new replica | `p` group u64, under the metadata group | its stage | when a replica is found damaged, or is opened after its group; rewritten | when it is rebuilt, dropped or removed |
//! | exclusion | `e` group u64, under the metadata group | log id of the membership that does without this node | when a replica is emptied or dropped; rewritten | when it knows a younger membership, or the group is removed |
//! | address | `n` node u64, under the metadata group | where that node listens for its peers | when this node learns of it; rewritten | when that node is removed |
//! | deletion clock | `d`, under the metadata group | the cluster time, and by how much the deletion time was behind it | each minute, and after a jump of the clocks | never |
//! | recovery | `r`, under the metadata group | the survivors of the latest recovery, and its stage | by that recovery; rewritten | never |
//! | inventory | `s` founding ID u64, node u64, under the metadata group | what that survivor had before the recovery | by that recovery | those of other nodes at its end, all by the next one |
//! | replacement | `h`, under the metadata group | the founding ID, and the first group that the lost data directory cannot have had | when a directory replaces a lost or outdated one; rewritten | by a recovery |
//!
//! Integers are big-endian, so that rows are sorted by position. The letters must never change.

use std::ops::Range;

use bytes::{BufMut, Bytes};
use flotilla_state::partition::AbortedTransaction;
use flotilla_types::{FoundingId, LogIndex, NodeId, Offset, ProducerId, RaftGroupId, Timestamp};

use crate::codec::{DecodeError, FORMAT, Reader, Writer};
use crate::type_config::{RaftLogId, StoredMembership};

pub(crate) const APPLIED: &[u8] = b"a";
pub(crate) const INSTALLED: &[u8] = b"l";
pub(crate) const RECOVERY: &[u8] = b"r";
pub(crate) const DELETION_CLOCK: &[u8] = b"d";
const INVENTORY: u8 = b's';
pub(crate) const REPLACEMENT: &[u8] = b"h";
const CHECKPOINT: u8 = b'c';
const OFFSET_INDEX: u8 = b'i';
const TABLE: u8 = b'm';
const REJECTED: u8 = b'x';
const REWRITTEN: u8 = b'k';
const ABORTED: u8 = b't';
const PARKED: u8 = b'p';
const EXCLUSION: u8 = b'e';
const ADDRESS: u8 = b'n';

pub(crate) fn checkpoint_key(index: LogIndex) -> Vec<u8> {
    positioned(CHECKPOINT, index.get())
}

pub(crate) fn checkpoint_keys_from(index: LogIndex) -> Range<Vec<u8>> {
    checkpoint_key(index)..vec![CHECKPOINT + 1]
}

pub(crate) fn table_key(key: &[u8]) -> Vec<u8> {
    [&[TABLE], key].concat()
}

pub(crate) fn all_table_keys() -> Range<Vec<u8>> {
    vec![TABLE]..vec![TABLE + 1]
}

pub(crate) fn offset_index_key(base_offset: Offset) -> Vec<u8> {
    positioned(OFFSET_INDEX, base_offset.get())
}

pub(crate) fn rejected_key(index: LogIndex) -> Vec<u8> {
    positioned(REJECTED, index.get())
}

pub(crate) fn rewritten_key(run: u64, first: Offset) -> Vec<u8> {
    let mut key = positioned(REWRITTEN, run);
    key.put_u64(first.get());
    key
}

/// The rows of all runs of the compaction before `run`.
pub(crate) fn rewritten_keys_before(run: u64) -> Range<Vec<u8>> {
    vec![REWRITTEN]..positioned(REWRITTEN, run)
}

/// The run of a rewritten row, and the row.
pub(crate) fn decode_rewritten(key: &[u8], value: &[u8]) -> Option<(u64, IndexRow)> {
    let run = position_of(key)?;
    // Behind the run, the key has the form of an index row.
    let row = IndexRow::decode(key.get(8..)?, value)?;
    Some((run, row))
}

/// Key and value of the row.
pub(crate) fn encode_aborted(aborted: &AbortedTransaction) -> (Vec<u8>, Bytes) {
    let mut value = Vec::with_capacity(24);
    value.put_u64(aborted.producer.get());
    value.put_u64(aborted.first_offset.get());
    value.put_u64(aborted.decided_to.get());
    (
        aborted_key(aborted.end_offset, aborted.marker),
        value.into(),
    )
}

pub(crate) fn decode_aborted(key: &[u8], value: &[u8]) -> Option<AbortedTransaction> {
    let (&[end_offset, marker], []) = key.get(1..)?.as_chunks::<8>() else {
        return None;
    };
    let (&[producer, first_offset, decided_to], []) = value.as_chunks::<8>() else {
        return None;
    };
    let offset = |bytes| Offset::new(u64::from_be_bytes(bytes));
    Some(AbortedTransaction {
        producer: ProducerId::new(u64::from_be_bytes(producer)),
        first_offset: offset(first_offset),
        end_offset: offset(end_offset),
        marker: LogIndex::new(u64::from_be_bytes(marker)),
        decided_to: offset(decided_to),
    })
}

/// The aborts whose markers come after the record at `offset`.
pub(crate) fn aborted_keys_after(offset: Offset) -> Range<Vec<u8>> {
    positioned(ABORTED, offset.advance(1).get())..vec![ABORTED + 1]
}

/// The aborts whose markers are at most the entry `index`, after which the partition ends at `end_offset`.
pub(crate) fn aborted_keys_through(index: LogIndex, end_offset: Offset) -> Range<Vec<u8>> {
    vec![ABORTED]..aborted_key(end_offset, index.next())
}

fn aborted_key(end_offset: Offset, marker: LogIndex) -> Vec<u8> {
    let mut key = positioned(ABORTED, end_offset.get());
    key.put_u64(marker.get());
    key
}

/// Stored under the metadata group, because the rows of the parked group itself are deleted during the rebuild.
pub(crate) fn parked_key(group: RaftGroupId) -> Vec<u8> {
    positioned(PARKED, u64::from(group.get()))
}

/// Stored under the metadata group for the same reason as [`parked_key`].
pub(crate) fn exclusion_key(group: RaftGroupId) -> Vec<u8> {
    positioned(EXCLUSION, u64::from(group.get()))
}

pub(crate) fn address_key(node: NodeId) -> Vec<u8> {
    positioned(ADDRESS, node.get())
}

pub(crate) fn all_address_keys() -> Range<Vec<u8>> {
    vec![ADDRESS]..vec![ADDRESS + 1]
}

/// `founding` is that of the cluster that the survivors form.
pub(crate) fn inventory_key(founding: FoundingId, node: NodeId) -> Vec<u8> {
    let mut key = positioned(INVENTORY, founding.get());
    key.put_u64(node.get());
    key
}

pub(crate) fn all_inventory_keys() -> Range<Vec<u8>> {
    vec![INVENTORY]..vec![INVENTORY + 1]
}

pub(crate) fn all_offset_index_keys() -> Range<Vec<u8>> {
    vec![OFFSET_INDEX]..vec![OFFSET_INDEX + 1]
}

pub(crate) fn all_rejected_keys() -> Range<Vec<u8>> {
    vec![REJECTED]..vec![REJECTED + 1]
}

/// Checkpoints below `index`. They are no longer needed when there is a newer purge point.
pub(crate) fn checkpoint_keys_below(index: LogIndex) -> Range<Vec<u8>> {
    vec![CHECKPOINT]..checkpoint_key(index)
}

fn positioned(letter: u8, position: u64) -> Vec<u8> {
    let mut key = Vec::with_capacity(9);
    key.push(letter);
    key.put_u64(position);
    key
}

/// The position in a key that consists of a letter and a u64.
pub(crate) fn position_of(key: &[u8]) -> Option<u64> {
    let digits = key.get(1..9)?;
    Some(u64::from_be_bytes(digits.try_into().ok()?))
}

/// One row of the sparse offset index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexRow {
    pub(crate) base_offset: Offset,
    pub(crate) index: LogIndex,
    pub(crate) max_timestamp: Timestamp,
    pub(crate) appended_at: Timestamp,
}

impl IndexRow {
    pub(crate) fn value(&self) -> Bytes {
        let mut value = Vec::with_capacity(24);
        value.put_u64(self.index.get());
        value.put_i64(self.max_timestamp.as_millis());
        value.put_i64(self.appended_at.as_millis());
        value.into()
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Option<Self> {
        let (&[index, max_timestamp, appended_at], []) = value.as_chunks::<8>() else {
            return None;
        };
        Some(Self {
            base_offset: Offset::new(position_of(key)?),
            index: LogIndex::new(u64::from_be_bytes(index)),
            max_timestamp: Timestamp::from_millis(i64::from_be_bytes(max_timestamp)),
            appended_at: Timestamp::from_millis(i64::from_be_bytes(appended_at)),
        })
    }
}

/// The state of a state machine as of one applied entry. A replica can continue from there.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Image {
    pub(crate) applied: Option<RaftLogId>,
    pub(crate) membership: StoredMembership,
    pub(crate) state: Bytes,
}

impl Image {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(64 + self.state.len());
        out.put_u8(FORMAT);
        out.put_optional_log_id(self.applied.as_ref());
        out.put_stored_membership(&self.membership);
        out.put_slice(&self.state);
        out.into()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        reader.version()?;
        Ok(Self {
            applied: reader.optional_log_id()?,
            membership: reader.stored_membership()?,
            state: reader.rest(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::type_config::{CommittedLeaderId, Membership};

    #[test]
    fn images_round_trip() {
        let log_id = RaftLogId::new(CommittedLeaderId::new(3), 41);
        let image = Image {
            applied: Some(log_id),
            membership: StoredMembership::new(
                Some(log_id),
                Membership::new_with_defaults(vec![[1, 2, 3].into()], []),
            ),
            state: Bytes::from_static(b"state"),
        };
        assert_eq!(Image::decode(image.encode()), Ok(image));
    }

    #[test]
    fn rewritten_rows_sort_by_run_and_offset() {
        let row = IndexRow {
            base_offset: Offset::new(300),
            index: LogIndex::new(17),
            max_timestamp: Timestamp::from_millis(-5),
            appended_at: Timestamp::from_millis(9),
        };
        let key = rewritten_key(7, row.base_offset);
        assert_eq!(decode_rewritten(&key, &row.value()), Some((7, row)));
        assert!(key < rewritten_key(8, Offset::ZERO));
        assert!(rewritten_keys_before(8).contains(&key));
        assert!(!rewritten_keys_before(7).contains(&key));
    }

    #[test]
    fn aborted_rows_are_found_by_offset_and_deleted_by_marker() {
        let aborted = AbortedTransaction {
            producer: ProducerId::new(5),
            first_offset: Offset::new(290),
            end_offset: Offset::new(300),
            marker: LogIndex::new(17),
            decided_to: Offset::new(295),
        };
        let (key, value) = encode_aborted(&aborted);
        assert_eq!(decode_aborted(&key, &value), Some(aborted));
        assert!(aborted_keys_after(Offset::new(299)).contains(&key));
        assert!(!aborted_keys_after(Offset::new(300)).contains(&key));
        let through = |index| aborted_keys_through(LogIndex::new(index), Offset::new(300));
        assert!(through(17).contains(&key) && !through(16).contains(&key));
    }

    #[test]
    fn index_rows_sort_by_offset_and_round_trip() {
        let row = IndexRow {
            base_offset: Offset::new(300),
            index: LogIndex::new(17),
            max_timestamp: Timestamp::from_millis(-5),
            appended_at: Timestamp::from_millis(9),
        };
        let key = offset_index_key(row.base_offset);
        assert_eq!(IndexRow::decode(&key, &row.value()), Some(row));
        assert!(key < offset_index_key(Offset::new(70_000)));
        assert!(all_offset_index_keys().contains(&key));
    }
}
