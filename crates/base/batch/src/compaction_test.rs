use bytes::BytesMut;
use proptest::prelude::*;

use crate::{BatchBuilder, Compression, Header, Record, RecordBatch};
use flotilla_types::{LeaderEpoch, Offset, Timestamp};

/// A stored batch with one record for each value.
fn batch(values: &[Option<Vec<u8>>], compression: Compression) -> RecordBatch {
    let mut builder = BatchBuilder::new(compression);
    for (position, value) in values.iter().enumerate() {
        let header = Header {
            key: "position".to_owned(),
            value: Some(position.to_string().into()),
        };
        let time = Timestamp::from_millis(1_000 - position as i64);
        let pushed = builder.push(time, Some(b"key"), value.as_deref(), &[header]);
        pushed.unwrap();
    }
    let mut bytes = BytesMut::new();
    let batch = builder.build(None).unwrap();
    batch.stamp_into(Offset::new(50), LeaderEpoch::new(3), &mut bytes);
    RecordBatch::parse(bytes.freeze()).unwrap()
}

fn compressions() -> impl Strategy<Value = Compression> {
    (0..Compression::ALL.len()).prop_map(|at| Compression::ALL[at])
}

proptest! {
    #[test]
    fn retained_records_are_unchanged(
        records in prop::collection::vec((any::<bool>(), any::<Option<Vec<u8>>>()), 1..40),
        compression in compressions(),
    ) {
        let values: Vec<_> = records.iter().map(|(_, value)| value.clone()).collect();
        let batch = batch(&values, compression);
        let is_kept = |offset: Offset| records[offset.get() as usize - 50].0;
        let kept: Vec<Record> = batch
            .records()
            .unwrap()
            .into_iter()
            .filter(|record| is_kept(record.offset))
            .collect();
        let left = batch.retain(|record| is_kept(record.offset)).unwrap();
        prop_assert_eq!(left.is_some(), !kept.is_empty());
        let Some(left) = left else { return Ok(()) };
        let left = RecordBatch::parse(left.into_bytes()).unwrap();
        prop_assert_eq!(&left.records().unwrap(), &kept);
        let end = kept.last().map(|record| record.offset.advance(1));
        prop_assert_eq!((left.base_offset(), Some(left.end_offset())), (batch.base_offset(), end));
        prop_assert_eq!(left.leader_epoch(), batch.leader_epoch());
        let latest = kept.iter().map(|record| record.timestamp).max();
        prop_assert_eq!(Some(left.max_timestamp()), latest);
        prop_assert_eq!(left.verify_records().is_err(), left.has_gaps());

        let parts = left.split_at_gaps().unwrap();
        prop_assert!(parts.iter().all(|part| part.verify_records().is_ok()));
        let records: Vec<_> = parts.iter().flat_map(|part| part.records().unwrap()).collect();
        prop_assert_eq!(records, kept);
    }
}

#[test]
fn a_record_without_a_value_is_a_tombstone() {
    let batch = batch(&[None, Some(b"value".to_vec())], Compression::None);
    let mut found = Vec::new();
    let visited =
        batch.visit_records(|record| found.push((record.offset.get(), record.is_tombstone)));
    visited.unwrap();
    assert_eq!(found, [(50, true), (51, false)]);
}
