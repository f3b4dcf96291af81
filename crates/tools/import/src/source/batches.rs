//! Selects the committed batches of a fetch, in the form in which Flotilla stores them.
//!
//! | In Kafka | Here |
//! |---|---|
//! | a marker, an aborted batch, or a batch without records | a gap |
//! | a batch of a committed transaction | the same without the transactional attribute |
//! | a batch whose base timestamp is the deadline of its tombstones | the same without that attribute, so its records keep their timestamps |
//! | any other batch, also with holes | the same bytes |

use std::collections::HashSet;

use bytes::{Buf, Bytes, BytesMut};
use flotilla_batch::{BatchError, RecordBatch};

use super::responses::FetchedPartition;

/// The base offset and the length, which counts the bytes after it.
const PREFIX_BYTES: usize = 12;
const MAGIC_AT: usize = 16;
const CHECKSUM_AT: usize = 17;
/// The checksum covers the bytes from here on.
const ATTRIBUTES_AT: usize = 21;
const LAST_OFFSET_DELTA_AT: usize = 23;
const PRODUCER_AT: usize = 43;
const RECORD_COUNT_AT: usize = 57;
const TRANSACTIONAL: u16 = 0x10;
const CONTROL: u16 = 0x20;
const DELETE_HORIZON: u16 = 0x40;
/// No batch is added beyond this size, so that all of them fit into one call.
const SELECTED_BYTES_MAX: usize = 4 << 20;

#[derive(Debug, Default)]
pub(crate) struct Committed {
    pub(crate) batches: Vec<RecordBatch>,
    /// Where the next fetch begins.
    pub(crate) next_offset: u64,
    /// Whether compaction has removed anything in these offsets.
    pub(crate) has_holes: bool,
}

/// A batch that Flotilla cannot store.
#[derive(Debug)]
pub(crate) struct BadBatch {
    pub(crate) offset: u64,
    pub(crate) error: BatchError,
}

/// The fields of a batch that may be one that [`RecordBatch`] refuses.
struct Outline {
    base_offset: u64,
    end_offset: u64,
    attributes: u16,
    producer: i64,
    record_count: i32,
}

/// `offset` is that of the fetch. The first batch may begin below it.
pub(crate) fn committed(fetched: &FetchedPartition, offset: u64) -> Result<Committed, BadBatch> {
    let mut aborted = fetched.aborted.clone();
    aborted.sort_by_key(|(_, first_offset)| *first_offset);
    let mut aborted = aborted.into_iter().peekable();
    let mut aborting = HashSet::new();
    let mut rest = fetched.records.clone();
    let mut selected_bytes = 0;
    let mut committed = Committed {
        next_offset: offset,
        ..Committed::default()
    };
    while selected_bytes < SELECTED_BYTES_MAX {
        let position = committed.next_offset;
        let bad = |offset| move |error| BadBatch { offset, error };
        let Some(bytes) = split_batch(&mut rest).map_err(bad(position))? else {
            break;
        };
        let outline = Outline::read(&bytes).map_err(bad(position))?;
        if outline.base_offset >= fetched.stable_end {
            break;
        }
        if outline.end_offset <= position {
            continue;
        }
        let offset_count = outline.end_offset - outline.base_offset;
        committed.has_holes |= outline.base_offset > position
            || u64::try_from(outline.record_count) != Ok(offset_count);
        committed.next_offset = outline.end_offset;

        while let Some((producer, _)) =
            aborted.next_if(|(_, first)| *first < outline.end_offset as i64)
        {
            aborting.insert(producer);
        }
        if outline.attributes & CONTROL != 0 {
            aborting.remove(&outline.producer);
            continue;
        }
        let is_aborted =
            outline.attributes & TRANSACTIONAL != 0 && aborting.contains(&outline.producer);
        if is_aborted || outline.record_count == 0 {
            continue;
        }
        if outline.base_offset < position && !committed.batches.is_empty() {
            let base_offset = outline.base_offset as i64;
            return Err(bad(position)(BatchError::BaseOffset { base_offset }));
        }
        let batch = storable(bytes, outline.attributes).map_err(bad(outline.base_offset))?;
        selected_bytes += batch.len();
        committed.batches.push(batch);
    }
    Ok(committed)
}

/// `None` at the end. A broker may cut the last batch off.
fn split_batch(rest: &mut Bytes) -> Result<Option<Bytes>, BatchError> {
    if rest.len() < PREFIX_BYTES {
        return Ok(None);
    }
    let length = (&rest[8..]).get_i32();
    let bytes =
        PREFIX_BYTES + usize::try_from(length).map_err(|_| BatchError::Length { length })?;
    Ok((bytes <= rest.len()).then(|| rest.split_to(bytes)))
}

impl Outline {
    fn read(batch: &[u8]) -> Result<Self, BatchError> {
        if let Some(&magic) = batch.get(MAGIC_AT).filter(|magic| **magic != 2) {
            return Err(BatchError::Magic { magic });
        }
        if batch.len() < RecordBatch::HEADER_BYTES {
            return Err(BatchError::Truncated {
                needed_bytes: RecordBatch::HEADER_BYTES,
                actual_bytes: batch.len(),
            });
        }
        // A damaged attribute must not turn records into a gap.
        let stored = (&batch[CHECKSUM_AT..]).get_u32();
        let computed = crc32c::crc32c(&batch[ATTRIBUTES_AT..]);
        if stored != computed {
            return Err(BatchError::Checksum { stored, computed });
        }
        let base_offset = (&batch[..]).get_i64();
        let last_offset_delta = (&batch[LAST_OFFSET_DELTA_AT..]).get_i32();
        let end_offset = base_offset.checked_add(i64::from(last_offset_delta) + 1);
        match end_offset {
            Some(end_offset) if base_offset >= 0 && last_offset_delta >= 0 => Ok(Self {
                base_offset: base_offset as u64,
                end_offset: end_offset as u64,
                attributes: (&batch[ATTRIBUTES_AT..]).get_u16(),
                producer: (&batch[PRODUCER_AT..]).get_i64(),
                record_count: (&batch[RECORD_COUNT_AT..]).get_i32(),
            }),
            _ => Err(BatchError::BaseOffset { base_offset }),
        }
    }
}

fn storable(mut bytes: Bytes, attributes: u16) -> Result<RecordBatch, BatchError> {
    let kept = attributes & !(TRANSACTIONAL | DELETE_HORIZON);
    if kept != attributes {
        bytes = with_attributes(&bytes, kept);
    }
    let batch = RecordBatch::parse_trusted(bytes)?;
    // The node does not read the records, and a consumer must be able to.
    batch.visit_records(|_| {})?;
    Ok(batch)
}

fn with_attributes(batch: &[u8], attributes: u16) -> Bytes {
    let mut changed = BytesMut::from(batch);
    changed[ATTRIBUTES_AT..LAST_OFFSET_DELTA_AT].copy_from_slice(&attributes.to_be_bytes());
    let checksum = crc32c::crc32c(&changed[ATTRIBUTES_AT..]);
    changed[CHECKSUM_AT..ATTRIBUTES_AT].copy_from_slice(&checksum.to_be_bytes());
    changed.freeze()
}

#[cfg(test)]
mod tests {
    use flotilla_batch::{BatchBuilder, Compression, Header, empty_batch};
    use flotilla_types::{LeaderEpoch, Offset, Timestamp};
    use proptest::prelude::*;

    use super::*;

    /// A batch with one record.
    fn batch(offset: u64, producer: i64, attributes: u16) -> Vec<u8> {
        let header = Header {
            key: "name".to_owned(),
            value: None,
        };
        let mut builder = BatchBuilder::new(Compression::None);
        builder
            .push(Timestamp::from_millis(7), Some(b"key"), None, &[header])
            .unwrap();
        let mut bytes = BytesMut::new();
        let built = builder.build(None).unwrap();
        built.stamp_into(Offset::new(offset), LeaderEpoch::new(3), &mut bytes);
        bytes[PRODUCER_AT..RECORD_COUNT_AT].fill(0);
        bytes[PRODUCER_AT..PRODUCER_AT + 8].copy_from_slice(&producer.to_be_bytes());
        with_attributes(&bytes, attributes).to_vec()
    }

    fn fetched(batches: &[Vec<u8>], aborted: &[(i64, i64)]) -> FetchedPartition {
        FetchedPartition {
            stable_end: 100,
            end: 100,
            aborted: aborted.to_vec(),
            records: batches.concat().into(),
        }
    }

    fn offsets(committed: &Committed) -> Vec<u64> {
        committed
            .batches
            .iter()
            .map(|batch| batch.base_offset().get())
            .collect()
    }

    #[test]
    fn markers_and_aborted_batches_become_gaps() {
        let batches = [
            batch(0, 1, TRANSACTIONAL),
            batch(1, 1, TRANSACTIONAL | CONTROL),
            batch(2, 1, TRANSACTIONAL),
            batch(3, 2, TRANSACTIONAL),
            batch(4, 1, TRANSACTIONAL | CONTROL),
            batch(5, 1, TRANSACTIONAL),
            batch(6, 1, TRANSACTIONAL | CONTROL),
        ];
        let committed = committed(&fetched(&batches, &[(1, 2)]), 0).unwrap();
        assert_eq!(offsets(&committed), [0, 3, 5]);
        assert_eq!((committed.next_offset, committed.has_holes), (7, false));
        assert!(!committed.batches.iter().any(RecordBatch::is_transactional));
    }

    #[test]
    fn batches_of_compaction_are_dropped_or_made_storable() {
        let batches = [
            empty_batch(Offset::ZERO, 5).to_vec(),
            batch(5, -1, DELETE_HORIZON),
        ];
        let committed = committed(&fetched(&batches, &[]), 0).unwrap();
        assert_eq!((offsets(&committed), committed.has_holes), (vec![5], true));
        let stored = RecordBatch::parse(committed.batches[0].as_bytes().clone()).unwrap();
        assert_eq!(stored.records().unwrap()[0].timestamp.as_millis(), 7);
    }

    #[test]
    fn reading_ends_at_a_cut_batch_and_at_an_open_transaction() {
        let cut = batch(1, -1, 0)[..70].to_vec();
        for last in [cut, batch(100, 1, TRANSACTIONAL)] {
            let committed = committed(&fetched(&[batch(0, -1, 0), last], &[]), 0).unwrap();
            assert_eq!((offsets(&committed), committed.next_offset), (vec![0], 1));
        }
    }

    #[test]
    fn batch_that_cannot_be_stored_is_named_by_its_offset() {
        let changed = |at: usize, byte: u8| {
            let mut bytes = batch(1, -1, 0);
            bytes[at] = byte;
            bytes
        };
        let name_at = batch(1, -1, 0).len() - 2;
        let old_format = changed(MAGIC_AT, 1);
        let damaged = changed(ATTRIBUTES_AT + 1, CONTROL as u8);
        let binary_header_name = with_attributes(&changed(name_at, 0xff), 0).to_vec();
        for bad in [old_format, damaged, binary_header_name] {
            let refused = committed(&fetched(&[batch(0, -1, 0), bad], &[]), 0).unwrap_err();
            assert_eq!(refused.offset, 1, "{}", refused.error);
        }
    }

    proptest! {
        #[test]
        fn changed_bytes_give_an_error_or_valid_batches_in_order(
            changes in prop::collection::vec((0..61_usize, any::<u8>()), 1..4),
        ) {
            let mut bytes = batch(1, 1, 0);
            for (at, byte) in changes {
                bytes[at] = byte;
            }
            let resealed = with_attributes(&bytes, (&bytes[ATTRIBUTES_AT..]).get_u16()).to_vec();
            let batches = [batch(0, -1, 0), resealed, batch(50, -1, 0)];
            if let Ok(committed) = committed(&fetched(&batches, &[]), 0) {
                let mut end = Offset::ZERO;
                for batch in committed.batches {
                    prop_assert!(RecordBatch::parse(batch.as_bytes().clone()).is_ok());
                    prop_assert!(batch.base_offset() >= end);
                    end = batch.end_offset();
                }
                prop_assert!(end.get() <= committed.next_offset);
            }
        }
    }
}
