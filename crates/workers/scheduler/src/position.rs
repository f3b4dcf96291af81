//! How much of a round a target partition has.

use flotilla_client::SourcePosition;

/// The source position of a batch: the number of its round, and how many messages of the round are stored or refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RoundPosition {
    pub(crate) round: u64,
    pub(crate) done: u32,
}

impl RoundPosition {
    pub(crate) fn write(self) -> SourcePosition {
        let mut bytes = self.round.to_be_bytes().to_vec();
        bytes.extend_from_slice(&self.done.to_be_bytes());
        SourcePosition::new(bytes).expect("invariant: 12 bytes are within the limit")
    }

    pub(crate) fn read(position: &SourcePosition) -> Option<Self> {
        let (round, done) = position.as_bytes().split_first_chunk()?;
        Some(Self {
            round: u64::from_be_bytes(*round),
            done: u32::from_be_bytes(done.try_into().ok()?),
        })
    }

    /// How many messages of this round a partition with the latest position `self` has. Rounds of one partition are
    /// published one after the other.
    pub(crate) fn done_of(self, round: u64) -> usize {
        match self.round.cmp(&round) {
            std::cmp::Ordering::Less => 0,
            std::cmp::Ordering::Equal => self.done as usize,
            std::cmp::Ordering::Greater => usize::MAX,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_round_trip() {
        let position = RoundPosition { round: 7, done: 3 };
        assert_eq!(RoundPosition::read(&position.write()), Some(position));
        let other = SourcePosition::new(&b"row 7"[..]).unwrap();
        assert_eq!(RoundPosition::read(&other), None);
        assert_eq!(
            [6, 7, 8].map(|round| position.done_of(round)),
            [usize::MAX, 3, 0]
        );
    }
}
