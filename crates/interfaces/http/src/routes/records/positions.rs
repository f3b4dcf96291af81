//! A position in all partitions of a topic.

use std::collections::BTreeMap;

use flotilla_client::{ConsumerRecord, Offset, PartitionIndex};

use crate::extract::read_number;

/// The next offset to read in each partition. As text, `0-17.1-4` is offset 17 of partition 0 and offset 4 of partition
/// 1.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Positions(pub(crate) BTreeMap<PartitionIndex, Offset>);

impl Positions {
    /// The position from which these records, which were the last ones read, are read again.
    pub(crate) fn before(mut self, records: &[ConsumerRecord]) -> Self {
        let last_to_first = records.iter().rev();
        self.0
            .extend(last_to_first.map(|record| (record.partition, record.offset)));
        self
    }

    pub(crate) fn to_text(&self) -> String {
        let positions = self.0.iter();
        let positions: Vec<_> = positions
            .map(|(partition, offset)| format!("{partition}-{offset}"))
            .collect();
        positions.join(".")
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let parse = |part: &str| {
            let (partition, offset) = part.split_once('-')?;
            let partition = PartitionIndex::new(read_number(partition)?);
            Some((partition, Offset::new(read_number(offset)?)))
        };
        let positions = text.split('.').filter(|part| !part.is_empty()).map(parse);
        let positions: Option<_> = positions.collect();
        positions.map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_round_trip() {
        let positions = [(0, 17), (3, u64::MAX)]
            .map(|(partition, offset)| (PartitionIndex::new(partition), Offset::new(offset)));
        let positions = Positions(positions.into());
        assert_eq!(positions.to_text(), format!("0-17.3-{}", u64::MAX));
        let read = Positions::parse(&positions.to_text()).unwrap();
        assert_eq!(read, positions);
        assert!(Positions::parse("").unwrap().0.is_empty());
        for wrong in ["17", "0-", "-1", "0-1-2", "0-1,1-2", "a-b", "+0-1", "0-+1"] {
            assert!(Positions::parse(wrong).is_none(), "{wrong}");
        }
    }
}
