//! Keeps the batches of a fetch response within `fetch.max.bytes`. Nodes read a little more than they are asked for, but librdkafka
//! closes the connection if a response exceeds `receive.message.max.bytes`, which may be only 512 bytes higher.

use bytes::Bytes;
use flotilla_batch::RecordBatch;

/// Removes the batches of each partition from the first one on that does not fit. As in Kafka, the first batch of the response
/// always stays, so that the consumer makes progress. A batch may be divided among several pieces.
pub(crate) fn limit_size<'a>(
    partitions: impl Iterator<Item = &'a mut Vec<Bytes>>,
    bytes_max: usize,
) {
    let mut used = 0;
    for pieces in partitions {
        let room = bytes_max.saturating_sub(used);
        let mut bytes = pieces.iter().map(Bytes::len).sum();
        if bytes > room {
            let fits = |(at, end): &(usize, usize)| *end <= room || used == 0 && *at == 0;
            bytes = batch_ends(pieces)
                .enumerate()
                .take_while(fits)
                .last()
                .map_or(0, |(_, end)| end);
            truncate(pieces, bytes);
        }
        used += bytes;
    }
}

fn batch_ends(pieces: &[Bytes]) -> impl Iterator<Item = usize> {
    let mut bytes = pieces.iter().flat_map(|piece| piece.iter().copied());
    let (mut end, mut skipped) = (0, 0);
    std::iter::from_fn(move || {
        let mut head = [0; RecordBatch::HEADER_BYTES];
        for byte in &mut head {
            *byte = bytes.nth(std::mem::take(&mut skipped))?;
        }
        let length = RecordBatch::declared_bytes(&head).ok()?;
        skipped = length - head.len();
        end += length;
        Some(end)
    })
}

fn truncate(pieces: &mut Vec<Bytes>, mut left: usize) {
    pieces.retain_mut(|piece| {
        piece.truncate(left);
        left -= piece.len();
        !piece.is_empty()
    });
}

#[cfg(test)]
mod tests {
    use flotilla_batch::{BatchBuilder, Compression, empty_batch};
    use flotilla_types::{Offset, Timestamp};
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// With a value of this length. Without one, it is only a header.
    fn batch(length: usize) -> Vec<u8> {
        if length == 0 {
            return empty_batch(Offset::ZERO, 1).into();
        }
        let mut builder = BatchBuilder::new(Compression::None);
        builder
            .push(Timestamp::from_millis(0), None, Some(&vec![7; length]), &[])
            .unwrap();
        builder.build(None).unwrap().into_bytes().into()
    }

    proptest! {
        #[test]
        fn a_response_has_as_many_whole_batches_as_fit_and_at_least_one(
            lengths in vec(vec(0..60_usize, 0..5), 0..4),
            piece_bytes in 1..200_usize,
            bytes_max in 1..1_200_usize,
        ) {
            let (mut expected, mut partitions, mut used) = (Vec::new(), Vec::new(), 0);
            for lengths in &lengths {
                let batches: Vec<_> = lengths.iter().copied().map(batch).collect();
                let kept = batches.iter().take_while(|batch| {
                    let fits = used == 0 || used + batch.len() <= bytes_max;
                    used += if fits { batch.len() } else { 0 };
                    fits
                });
                expected.push(kept.flatten().copied().collect::<Vec<_>>());
                let all = batches.concat();
                partitions.push(all.chunks(piece_bytes).map(Bytes::copy_from_slice).collect());
            }
            limit_size(partitions.iter_mut(), bytes_max);
            let found: Vec<Vec<u8>> = partitions.iter().map(|pieces| pieces.concat()).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
