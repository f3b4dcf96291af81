//! How much of the source a partition has.

use flotilla_client::{ProducerRecord, SourcePosition, Timestamp};
use flotilla_postgres::Lsn;
use minicbor::{Decode, Encode};
use sha2::{Digest, Sha256};

/// Identifies a replication slot among all that a job has had, including those of deleted connectors with the same name.
pub(crate) fn slot_id(created_at: Timestamp, number: u64) -> u64 {
    const NUMBER_BITS: u32 = 16;
    let number = number & ((1 << NUMBER_BITS) - 1);
    (created_at.as_millis().unsigned_abs() << NUMBER_BITS) | number
}

/// The change or piece that a group of records belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    /// A change, with the position of its commit and its number within the transaction.
    Change { commit: Lsn, number: u64 },
    /// A piece of a copied table.
    Piece(u64),
}

/// The source position of a batch. Changes and pieces of copies alternate in a partition, so it contains the latest of both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Position {
    /// See [`slot_id`]. Positions of an earlier slot say nothing about the present one.
    #[n(0)]
    slot: u64,
    #[n(1)]
    commit: u64,
    #[n(2)]
    number: u64,
    #[n(3)]
    piece: u64,
    /// The change after the latest one, if it does not fit into one batch.
    #[n(4)]
    partial_change: Option<Partial>,
    #[n(5)]
    partial_piece: Option<Partial>,
}

/// A part of which the partition has only the first records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct Partial {
    #[n(0)]
    part: (u64, u64),
    #[n(1)]
    records: u64,
    /// Recognises these records. A piece can have other rows when it is read again.
    #[n(2)]
    digest: u64,
}

const FORMAT: u8 = 2;

impl Part {
    fn numbers(self) -> (u64, u64) {
        match self {
            Self::Change { commit, number } => (commit.get(), number),
            Self::Piece(piece) => (piece, 0),
        }
    }
}

impl Position {
    pub(crate) fn start(slot: u64) -> Self {
        Self {
            slot,
            ..Self::default()
        }
    }

    /// Whether the partition already has this part. Parts before a partial one are complete.
    pub(crate) fn has(mut self, part: Part) -> bool {
        let complete = match part {
            Part::Change { .. } => (self.commit, self.number),
            Part::Piece(_) => (self.piece, 0),
        };
        let partial = *self.partial_mut(part);
        part.numbers() <= complete || partial.is_some_and(|partial| part.numbers() < partial.part)
    }

    /// The latest change that the partition has records of: its commit, and its number in the transaction.
    pub(crate) fn latest_change(self) -> Option<(Lsn, u64)> {
        let partial = self.partial_change.map(|partial| partial.part);
        let (commit, number) = partial.unwrap_or((self.commit, self.number));
        (commit > 0).then(|| (Lsn::new(commit), number))
    }

    /// After all records of a part.
    #[must_use]
    pub(crate) fn after(mut self, part: Part) -> Self {
        match part {
            Part::Change { .. } => (self.commit, self.number) = part.numbers(),
            Part::Piece(piece) => self.piece = piece,
        }
        *self.partial_mut(part) = None;
        self
    }

    /// After the first records of a part.
    #[must_use]
    pub(crate) fn within(mut self, part: Part, first: &[ProducerRecord]) -> Self {
        *self.partial_mut(part) = Some(Partial {
            part: part.numbers(),
            records: first.len() as u64,
            digest: digest(first),
        });
        self
    }

    /// The number of records at the beginning of a part that the partition already has.
    pub(crate) fn records_of(mut self, part: Part, records: &[ProducerRecord]) -> usize {
        let partial = self
            .partial_mut(part)
            .filter(|partial| partial.part == part.numbers());
        let first = partial.and_then(|partial| {
            let first = records.get(..usize::try_from(partial.records).ok()?)?;
            (digest(first) == partial.digest).then_some(first)
        });
        first.map_or(0, <[_]>::len)
    }

    fn partial_mut(&mut self, part: Part) -> &mut Option<Partial> {
        match part {
            Part::Change { .. } => &mut self.partial_change,
            Part::Piece(_) => &mut self.partial_piece,
        }
    }

    pub(crate) fn write(self) -> SourcePosition {
        let mut bytes = vec![FORMAT];
        minicbor::encode(self, &mut bytes).expect("invariant: writing to a vector cannot fail");
        SourcePosition::new(bytes).expect("invariant: 12 numbers are within the limit")
    }

    /// The position of a partition for this slot.
    pub(crate) fn read(position: Option<&SourcePosition>, slot: u64) -> Self {
        let read = position.and_then(|position| {
            let (&FORMAT, body) = position.as_bytes().split_first()? else {
                return None;
            };
            minicbor::decode::<Self>(body).ok()
        });
        read.filter(|position| position.slot == slot)
            .unwrap_or_else(|| Self::start(slot))
    }
}

/// Of the keys. Records without a key are recognised by their value, which contains the time of the capture: only the same
/// node recognises them.
fn digest(records: &[ProducerRecord]) -> u64 {
    let mut hash = Sha256::new();
    for record in records {
        let identity = record.key.as_ref().or(record.value.as_ref());
        let identity = identity.map(|bytes| &bytes[..]).unwrap_or_default();
        hash.update((identity.len() as u64).to_be_bytes());
        hash.update(identity);
    }
    let hash = hash.finalize();
    hash.iter()
        .take(8)
        .fold(0, |digest, byte| (digest << 8) | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use flotilla_client::TopicName;

    use super::*;

    fn change(commit: u64, number: u64) -> Part {
        let commit = Lsn::new(commit);
        Part::Change { commit, number }
    }

    fn records(keys: &[&'static str]) -> Vec<ProducerRecord> {
        let topic = TopicName::parse("t").unwrap();
        let records = keys
            .iter()
            .map(|key| ProducerRecord::new(topic.clone(), "value").key(*key));
        records.collect()
    }

    #[test]
    fn position_covers_earlier_changes_and_pieces() {
        let position = Position::start(3)
            .after(change(100, 2))
            .after(Part::Piece(7));
        let position = Position::read(Some(&position.write()), 3);
        for part in [change(99, 9), change(100, 2), Part::Piece(7)] {
            assert!(position.has(part), "{part:?}");
        }
        for part in [change(100, 3), change(101, 1), Part::Piece(8)] {
            assert!(!position.has(part), "{part:?}");
        }
    }

    #[test]
    fn positions_of_an_earlier_slot_do_not_count() {
        let position = Position::start(3).after(change(100, 2)).write();
        assert_eq!(Position::read(Some(&position), 4), Position::start(4));
        assert_eq!(Position::read(None, 4), Position::start(4));
    }

    #[test]
    fn the_first_records_of_a_part_are_recognised() {
        let (part, piece) = (change(u64::MAX, u64::MAX), Part::Piece(u64::MAX));
        let position = Position::start(u64::MAX)
            .after(change(u64::MAX, 0))
            .after(Part::Piece(0))
            .within(part, &records(&["a", "b"]))
            .within(piece, &records(&["c"]));
        let position = Position::read(Some(&position.write()), u64::MAX);
        assert_eq!(position.records_of(part, &records(&["a", "b", "c"])), 2);
        assert_eq!(position.records_of(piece, &records(&["c", "d"])), 1);
        assert!(position.has(change(u64::MAX, 1)) && position.has(Part::Piece(1)));
        for others in [records(&["a", "c", "d"]), records(&["a"])] {
            assert_eq!(position.records_of(part, &others), 0);
        }
        assert_eq!(position.records_of(change(1, 1), &records(&["a", "b"])), 0);
    }
}
