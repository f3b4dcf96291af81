//! The values of the rows in [`keys`](super::keys). Each value begins with its version.

use std::time::Duration;

use bytes::Bytes;
use flotilla_pages::crc32c_append;
use flotilla_types::{ClusterId, Incarnation, Lineage, LogId, LogIndex, NodeId, RaftGroupId, Term};

use crate::entry::{EntryKind, LogEntry};
use crate::identity::Identity;
use crate::life::Life;
use crate::located::EntryHead;
use crate::tables::keys::EntryKey;

/// The version of a data directory up to format level 3. No older one was released.
pub(crate) const FORMAT_VERSION: u32 = 4;
/// The version of a data directory that may have shared segments.
pub(crate) const SHARED_FORMAT_VERSION: u32 = 5;

pub(super) const VERSION: u8 = 1;

/// A value that this program cannot have written: it is damaged or comes from a newer version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ValueError {
    #[error("the value has an invalid length of {0} bytes")]
    Length(usize),
    #[error("the value has the unknown version {0}")]
    Version(u8),
    #[error("the value contains the unknown variant {0}")]
    Variant(u8),
    #[error("the checksum does not match")]
    Checksum,
}

/// A log entry outside the journal: version u8 · kind u8 · term u64 · crc u32 · payload.
///
/// The checksum also covers the key, so an entry that is stored under a wrong key is detected.
pub(crate) struct StoredEntry;

impl StoredEntry {
    const HEADER_BYTES: usize = 14;

    pub(crate) fn encode(group: RaftGroupId, entry: &LogEntry, out: &mut Vec<u8>) {
        out.clear();
        out.reserve(Self::HEADER_BYTES + entry.payload.len());
        out.push(VERSION);
        out.push(entry.kind.to_byte());
        out.extend_from_slice(&entry.id.term.get().to_be_bytes());
        let key = EntryKey::new(group, entry.id.index);
        let crc = checksum(key, &out[..10], &entry.payload);
        out.extend_from_slice(&crc.to_be_bytes());
        out.extend_from_slice(&entry.payload);
    }

    /// The size of the payload in a value that has not been verified.
    pub(crate) const fn payload_bytes(value: &[u8]) -> usize {
        value.len().saturating_sub(Self::HEADER_BYTES)
    }

    /// The payload is a part of `value`, so it is verified in the buffer that its reader gets.
    pub(crate) fn decode(key: EntryKey, value: &Bytes) -> Result<LogEntry, ValueError> {
        let (id, kind) = Self::verify(key, value)?;
        let payload = value.slice(Self::HEADER_BYTES..);
        Ok(LogEntry { id, kind, payload })
    }

    /// Decodes the first bytes of a value, which cannot be verified without the rest.
    pub(crate) fn decode_head(key: EntryKey, head: &Bytes) -> Option<EntryHead> {
        let (header, payload) = head.split_first_chunk::<{ Self::HEADER_BYTES }>()?;
        let (covered, crc) = header.split_last_chunk()?;
        if header[0] != VERSION {
            return None;
        }
        Some(EntryHead {
            kind: EntryKind::from_byte(header[1])?,
            payload: head.slice_ref(payload),
            checksum_so_far: checksum(key, covered, payload),
            checksum: u32::from_be_bytes(*crc),
        })
    }

    pub(crate) fn verify(key: EntryKey, value: &[u8]) -> Result<(LogId, EntryKind), ValueError> {
        let (header, payload) = value
            .split_first_chunk::<{ Self::HEADER_BYTES }>()
            .ok_or(ValueError::Length(value.len()))?;
        if header[0] != VERSION {
            return Err(ValueError::Version(header[0]));
        }
        let (covered, crc) = header.split_at(10);
        if checksum(key, covered, payload).to_be_bytes() != crc {
            return Err(ValueError::Checksum);
        }
        let mut term = [0; 8];
        term.copy_from_slice(&covered[2..]);
        let id = LogId::new(Term::new(u64::from_be_bytes(term)), key.index);
        let kind = EntryKind::from_byte(covered[1]).ok_or(ValueError::Variant(covered[1]))?;
        Ok((id, kind))
    }
}

fn checksum(key: EntryKey, header: &[u8], payload: &[u8]) -> u32 {
    let crc = crc32c_append(crc32c::crc32c(&key.encode()), header);
    crc32c_append(crc, payload)
}

pub(crate) fn encode_format_version(version: u32) -> Vec<u8> {
    version.to_be_bytes().to_vec()
}

pub(crate) fn decode_format_version(value: &[u8]) -> Result<u32, ValueError> {
    let bytes = value
        .try_into()
        .map_err(|_| ValueError::Length(value.len()))?;
    Ok(u32::from_be_bytes(bytes))
}

/// version u8 · cluster 16 bytes · node u64 · each start of the lineage u64 · crc u32
pub(crate) fn encode_identity(identity: &Identity) -> Vec<u8> {
    let mut out = vec![VERSION];
    out.extend_from_slice(&identity.cluster.to_bytes());
    out.extend_from_slice(&identity.node.get().to_be_bytes());
    for start in identity.lineage.starts() {
        out.extend_from_slice(&start.get().to_be_bytes());
    }
    let crc = crc32c::crc32c(&out);
    out.extend_from_slice(&crc.to_be_bytes());
    out
}

pub(crate) fn decode_identity(value: &[u8]) -> Result<Identity, ValueError> {
    let mut fields = Fields::of(value)?;
    let cluster = ClusterId::new(fields.take()?);
    let node = NodeId::new(fields.u64()?);
    let mut starts = Vec::new();
    while fields.rest.len() >= size_of::<u64>() {
        starts.push(Incarnation::new(fields.u64()?));
    }
    let crc = u32::from_be_bytes(fields.take()?);
    fields.end()?;
    if crc != crc32c::crc32c(&value[..value.len() - 4]) {
        return Err(ValueError::Checksum);
    }
    Ok(Identity {
        cluster,
        node,
        lineage: Lineage::from_starts(starts).ok_or(ValueError::Length(value.len()))?,
    })
}

/// Marks a removed group. Its number is never used again.
pub(crate) fn encode_tombstone() -> Vec<u8> {
    vec![VERSION]
}

pub(crate) fn decode_tombstone(value: &[u8]) -> Result<(), ValueError> {
    Fields::of(value)?.end()
}

/// version u8 · number of the life u64
pub(crate) fn encode_life(life: Life) -> Vec<u8> {
    let mut out = vec![VERSION];
    out.extend_from_slice(&life.get().to_be_bytes());
    out
}

pub(crate) fn decode_life(value: &[u8]) -> Result<Life, ValueError> {
    let mut fields = Fields::of(value)?;
    let life = Life::new(fields.u64()?);
    fields.end()?;
    Ok(life)
}

/// version u8 · seconds u64
pub(crate) fn encode_age(age: Duration) -> Vec<u8> {
    [&[VERSION][..], &age.as_secs().to_be_bytes()].concat()
}

pub(crate) fn decode_age(value: &[u8]) -> Result<Duration, ValueError> {
    let mut fields = Fields::of(value)?;
    let age = Duration::from_secs(fields.u64()?);
    fields.end()?;
    Ok(age)
}

/// A complete run of entries of a group in `leftovers`. The first index is in the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeftoverRun {
    pub(crate) last: LogIndex,
    pub(crate) bytes: u64,
    /// The run ends a checkpoint interval: later entries begin a new run.
    pub(crate) closed: bool,
}

impl LeftoverRun {
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut out = vec![VERSION];
        out.extend_from_slice(&self.last.get().to_be_bytes());
        out.extend_from_slice(&self.bytes.to_be_bytes());
        out.push(u8::from(self.closed));
        out
    }

    pub(crate) fn decode(value: &[u8]) -> Result<Self, ValueError> {
        let mut fields = Fields::of(value)?;
        let last = LogIndex::new(fields.u64()?);
        let bytes = fields.u64()?;
        let closed = fields.bool()?;
        let run = Self {
            last,
            bytes,
            closed,
        };
        fields.end()?;
        Ok(run)
    }
}

/// Where a pass of the scrub continues: version u8 · variant u8 · the fields of the variant
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScrubPosition {
    /// At the journal file with this sequence number, or at the first one after it.
    Journal {
        next_file: u32,
    },
    Group(UnreadEntries),
}

/// The entries of a group that a pass of the scrub has yet to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnreadEntries {
    pub(crate) group: RaftGroupId,
    pub(crate) next: LogIndex,
    pub(crate) last: LogIndex,
}

impl ScrubPosition {
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut out = vec![VERSION];
        match self {
            Self::Journal { next_file } => {
                out.push(0);
                out.extend_from_slice(&next_file.to_be_bytes());
            }
            Self::Group(unread) => {
                out.push(1);
                out.extend_from_slice(&unread.group.get().to_be_bytes());
                out.extend_from_slice(&unread.next.get().to_be_bytes());
                out.extend_from_slice(&unread.last.get().to_be_bytes());
            }
        }
        out
    }

    pub(crate) fn decode(value: &[u8]) -> Result<Self, ValueError> {
        let mut fields = Fields::of(value)?;
        let position = match fields.take()? {
            [0] => Self::Journal {
                next_file: u32::from_be_bytes(fields.take()?),
            },
            [1] => Self::Group(UnreadEntries {
                group: RaftGroupId::new(u32::from_be_bytes(fields.take()?)),
                next: LogIndex::new(fields.u64()?),
                last: LogIndex::new(fields.u64()?),
            }),
            [other] => return Err(ValueError::Variant(other)),
        };
        fields.end()?;
        Ok(position)
    }
}

/// Reads fields of a fixed size from the front of a value.
pub(super) struct Fields<'a> {
    rest: &'a [u8],
    length: usize,
}

impl<'a> Fields<'a> {
    pub(super) fn of(value: &'a [u8]) -> Result<Self, ValueError> {
        match value.split_first() {
            Some((&VERSION, rest)) => Ok(Self {
                rest,
                length: value.len(),
            }),
            Some((&version, _)) => Err(ValueError::Version(version)),
            None => Err(ValueError::Length(0)),
        }
    }

    pub(super) fn take<const N: usize>(&mut self) -> Result<[u8; N], ValueError> {
        let (field, rest) = self
            .rest
            .split_first_chunk::<N>()
            .ok_or(ValueError::Length(self.length))?;
        self.rest = rest;
        Ok(*field)
    }

    pub(super) fn u64(&mut self) -> Result<u64, ValueError> {
        self.take().map(u64::from_be_bytes)
    }

    pub(super) fn bool(&mut self) -> Result<bool, ValueError> {
        match self.take()? {
            [0] => Ok(false),
            [1] => Ok(true),
            [other] => Err(ValueError::Variant(other)),
        }
    }

    pub(super) fn end(&self) -> Result<(), ValueError> {
        if self.rest.is_empty() {
            Ok(())
        } else {
            Err(ValueError::Length(self.length))
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn entry(index: u64, term: u64, kind: u8, payload: Vec<u8>) -> LogEntry {
        LogEntry {
            id: LogId::new(Term::new(term), LogIndex::new(index)),
            kind: EntryKind::from_byte(kind).unwrap(),
            payload: payload.into(),
        }
    }

    proptest! {
        #[test]
        fn scrub_positions_round_trip(number: u32, next: u64, last: u64) {
            let unread = UnreadEntries {
                group: RaftGroupId::new(number),
                next: LogIndex::new(next),
                last: LogIndex::new(last),
            };
            for position in [ScrubPosition::Journal { next_file: number }, ScrubPosition::Group(unread)] {
                let value = position.encode();
                prop_assert_eq!(ScrubPosition::decode(&value), Ok(position));
                prop_assert!(ScrubPosition::decode(&value[..value.len() - 1]).is_err());
            }
        }

        #[test]
        fn stored_entries_round_trip_and_any_flipped_bit_is_found(
            group: u32, index: u64, term: u64, kind in 0u8..3,
            payload in prop::collection::vec(any::<u8>(), 0..200),
            flip: prop::sample::Index,
        ) {
            let id = RaftGroupId::new(group);
            let entry = entry(index, term, kind, payload);
            let key = EntryKey::new(id, entry.id.index);
            let mut value = Vec::new();
            StoredEntry::encode(id, &entry, &mut value);
            let read = StoredEntry::decode(key, &Bytes::from(value.clone())).unwrap();
            prop_assert_eq!((read.id, read.kind, &read.payload), (entry.id, entry.kind, &entry.payload));

            let neighbour = EntryKey::new(id, LogIndex::new(index ^ 1));
            prop_assert!(StoredEntry::verify(neighbour, &value).is_err());
            let bit = flip.index(value.len() * 8);
            value[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(StoredEntry::verify(key, &value).is_err());
        }

        #[test]
        fn identities_round_trip(cluster: [u8; 16], node: u64, marks in prop::collection::vec(any::<u32>(), 1..9)) {
            let lineage = marks[1..].iter().fold(Lineage::first(marks[0]), |lineage, mark| {
                lineage.started_again(*mark)
            });
            let identity = Identity {
                cluster: ClusterId::new(cluster),
                node: NodeId::new(node),
                lineage,
            };
            prop_assert_eq!(decode_identity(&encode_identity(&identity)), Ok(identity));
        }

        #[test]
        fn leftover_runs_round_trip(last: u64, bytes: u64, closed: bool) {
            let run = LeftoverRun { last: LogIndex::new(last), bytes, closed };
            prop_assert_eq!(LeftoverRun::decode(&run.encode()), Ok(run));
        }

        #[test]
        fn lives_round_trip(number: u64) {
            let life = Life::new(number);
            prop_assert_eq!(decode_life(&encode_life(life)), Ok(life));
        }

        #[test]
        fn decoders_never_panic(bytes: Vec<u8>) {
            let key = EntryKey::new(RaftGroupId::new(1), LogIndex::new(1));
            prop_assert!(StoredEntry::verify(key, &bytes).is_err());
            let _ = decode_identity(&bytes);
            let _ = decode_format_version(&bytes);
            let _ = decode_tombstone(&bytes);
            let _ = LeftoverRun::decode(&bytes);
            let _ = decode_life(&bytes);
        }
    }

    #[test]
    fn tombstones_and_the_format_version_round_trip() {
        assert_eq!(decode_tombstone(&encode_tombstone()), Ok(()));
        let version = encode_format_version(FORMAT_VERSION);
        assert_eq!(decode_format_version(&version), Ok(FORMAT_VERSION));
        assert_eq!(decode_tombstone(&[2]), Err(ValueError::Version(2)));
        assert_eq!(decode_tombstone(&[1, 0]), Err(ValueError::Length(2)));
    }
}
