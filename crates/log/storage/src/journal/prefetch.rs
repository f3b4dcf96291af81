//! Plans the reads of small entries that are no longer in the page cache.
//!
//! The entries of a group lie between those of all others. Read one by one, each would wait for the disk, and take one of its
//! operations. So they are requested together, with the gaps between them, which the readers of other groups usually need next.

use std::ops::Range;

use super::format::{FRAME_HEADER_BYTES, FileSequence, PAGE_BYTES};
use super::group::Place;

/// A longer gap is skipped.
const GAP_BYTES_MAX: u64 = 256 << 10;
/// A sync of the journal can wait behind this much.
const BYTES_MAX: u64 = 2 << 20;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Prefetch {
    pub(super) ranges: Vec<(FileSequence, Range<u64>)>,
    /// How many of the frames the ranges cover.
    pub(super) frame_count: usize,
}

impl Prefetch {
    /// Takes the place and the payload size of each frame, in the order in which they are needed.
    pub(super) fn covering(frames: impl Iterator<Item = (Place, u32)>) -> Self {
        let mut prefetch = Self::default();
        let mut bytes = 0;
        for (place, payload_bytes) in frames {
            if bytes >= BYTES_MAX {
                break;
            }
            let start = u64::from(place.position);
            let end = start + FRAME_HEADER_BYTES as u64 + u64::from(payload_bytes);
            match prefetch.ranges.last_mut() {
                Some((file, last))
                    if *file == place.file
                        && (last.end..=last.end + GAP_BYTES_MAX).contains(&start) =>
                {
                    bytes += end - last.end;
                    last.end = end;
                }
                _ => {
                    bytes += (end - start).max(PAGE_BYTES);
                    prefetch.ranges.push((place.file, start..end));
                }
            }
            prefetch.frame_count += 1;
        }
        prefetch
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: FileSequence = FileSequence::FIRST;

    fn frame(file: FileSequence, position: u32) -> (Place, u32) {
        (Place { file, position }, 68)
    }

    #[test]
    fn near_frames_share_a_range_and_distant_ones_do_not() {
        let frames = [
            frame(FILE, 5_000),
            frame(FILE, 90_000),
            frame(FILE, 900_000),
            frame(FILE.next(), 900_100),
            // An entry that was copied forward can lie before its predecessor.
            frame(FILE.next(), 8_000),
        ];
        let ranges = vec![
            (FILE, 5_000..90_100),
            (FILE, 900_000..900_100),
            (FILE.next(), 900_100..900_200),
            (FILE.next(), 8_000..8_100),
        ];
        let frame_count = frames.len();
        assert_eq!(
            Prefetch::covering(frames.into_iter()),
            Prefetch {
                ranges,
                frame_count
            }
        );
    }

    #[test]
    fn long_replay_is_prefetched_in_parts() {
        for (distance, expected) in [(100_000, 22), (1_000_000, 512)] {
            let frames = (1..4_000).map(|number| frame(FILE, number * distance));
            assert_eq!(Prefetch::covering(frames).frame_count, expected);
        }
    }
}
