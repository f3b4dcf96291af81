//! Packs leased messages into record batches. A consumer gets exactly the records that it holds.

use bytes::Bytes;
use flotilla_batch::{BatchBuilder, BatchError, Compression, Header, TimestampType};
use flotilla_client::Timestamp;
use flotilla_client::internal::share_groups::LeasedMessage;

/// The records of one partition in a response.
#[derive(Debug, Default)]
pub(super) struct Acquired {
    pub(super) batches: Vec<Bytes>,
    pub(super) ranges: Vec<AcquiredRange>,
}

/// Consecutive offsets with the same number of deliveries.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct AcquiredRange {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) attempt: u32,
}

impl Acquired {
    /// The messages must have ascending offsets. Each run of consecutive ones becomes a batch.
    pub(super) fn pack(
        messages: &mut [LeasedMessage],
        timestamps: TimestampType,
    ) -> Result<Self, BatchError> {
        let mut acquired = Self::default();
        // A batch has one append time for all its records.
        let has_append_time = timestamps == TimestampType::LogAppend;
        let follows = |one: &LeasedMessage, next: &LeasedMessage| {
            one.offset + 1 == next.offset
                && (!has_append_time || one.timestamp_ms == next.timestamp_ms)
        };
        for run in messages.chunk_by_mut(follows) {
            let ranges = run
                .chunk_by(|one, next| one.attempt == next.attempt)
                .map(|range| AcquiredRange {
                    first: range[0].offset,
                    last: range[range.len() - 1].offset,
                    attempt: range[0].attempt,
                });
            acquired.ranges.extend(ranges);
            let append_time = has_append_time.then(|| Timestamp::from_millis(run[0].timestamp_ms));
            acquired.add_run(run, append_time)?;
        }
        Ok(acquired)
    }

    fn add_run(
        &mut self,
        run: &mut [LeasedMessage],
        append_time: Option<Timestamp>,
    ) -> Result<(), BatchError> {
        let mut base_offset = run[0].offset;
        let mut builder = BatchBuilder::new(Compression::None);
        for message in run {
            let headers: Vec<_> = message.headers.drain(..).map(Header::from).collect();
            let timestamp = Timestamp::from_millis(message.timestamp_ms);
            let push = |builder: &mut BatchBuilder| {
                builder.push(
                    timestamp,
                    message.key.as_deref(),
                    message.value.as_deref(),
                    &headers,
                )
            };
            if push(&mut builder).is_err() {
                // Records of different batches can exceed the limits of one.
                let full = std::mem::replace(&mut builder, BatchBuilder::new(Compression::None));
                self.add_batch(full, base_offset, append_time)?;
                base_offset = message.offset;
                push(&mut builder)?;
            }
        }
        self.add_batch(builder, base_offset, append_time)
    }

    /// The checksum of a batch does not cover its first field, which is the base offset.
    fn add_batch(
        &mut self,
        builder: BatchBuilder,
        base_offset: u64,
        append_time: Option<Timestamp>,
    ) -> Result<(), BatchError> {
        let mut batch = builder.build(None)?;
        if let Some(time) = append_time {
            batch = batch.with_append_time(time);
        }
        let batch = batch.into_bytes();
        self.batches
            .push(Bytes::copy_from_slice(&base_offset.to_be_bytes()));
        self.batches.push(batch.slice(size_of::<u64>()..));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use flotilla_batch::RecordBatch;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn batches_and_ranges_have_exactly_the_messages(
            leased in prop::collection::btree_map(0..20_u64, (1..3_u32, prop_oneof![0..9_i64, Just(i64::MIN), Just(i64::MAX)]), 0..15),
            timestamps in prop_oneof![Just(TimestampType::Create), Just(TimestampType::LogAppend)],
        ) {
            let messages = leased.iter().map(|(&offset, &(attempt, timestamp_ms))| LeasedMessage {
                offset,
                attempt,
                timestamp_ms,
                ..LeasedMessage::default()
            });
            let acquired = Acquired::pack(&mut Vec::from_iter(messages), timestamps).unwrap();
            let mut bytes = Bytes::from(acquired.batches.concat());
            let mut read = BTreeMap::new();
            while let Some(batch) = RecordBatch::parse_first(&mut bytes).unwrap() {
                prop_assert_eq!(batch.append_time().is_some(), timestamps == TimestampType::LogAppend);
                for record in batch.records().unwrap() {
                    let offset = record.offset.get();
                    let range = acquired.ranges.iter().find(|range| (range.first..=range.last).contains(&offset));
                    read.insert(offset, (range.unwrap().attempt, record.timestamp.as_millis()));
                }
            }
            let ranged: u64 = acquired.ranges.iter().map(|range| range.last - range.first + 1).sum();
            prop_assert_eq!(ranged, leased.len() as u64);
            prop_assert_eq!(read, leased);
        }
    }
}
