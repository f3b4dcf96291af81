//! The row that lists the runs in a shared segment.
//!
//! ```text
//! list   version u8 · class 4 bytes · bytes of all entries u64 · number of runs u32 · run*
//! run    group u32 · life u64 · first u64 · last u64 · bytes u64 · closed u8
//! ```
//!
//! It is durable before its file exists, and never changes. Purge points, lives and tombstones decide which runs are still needed.

use flotilla_types::{LogIndex, RaftGroupId};

use crate::life::Life;
use crate::retention::RunClass;
use crate::tables::values::{Fields, VERSION, ValueError};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RunList {
    pub(crate) class: RunClass,
    /// Includes the entries of runs that could not be completed, and are not listed.
    pub(crate) entry_bytes: u64,
    pub(crate) runs: Vec<ListedRun>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ListedRun {
    pub(crate) group: RaftGroupId,
    pub(crate) life: Life,
    pub(crate) first: LogIndex,
    pub(crate) last: LogIndex,
    pub(crate) bytes: u64,
    /// The run ends a checkpoint interval.
    pub(crate) closed: bool,
}

impl RunList {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        out.extend(self.class.to_bytes());
        out.extend(self.entry_bytes.to_be_bytes());
        out.extend((self.runs.len() as u32).to_be_bytes());
        for run in &self.runs {
            out.extend(run.group.get().to_be_bytes());
            for number in [run.life.get(), run.first.get(), run.last.get(), run.bytes] {
                out.extend(number.to_be_bytes());
            }
            out.push(u8::from(run.closed));
        }
        out
    }

    pub(crate) fn decode(value: &[u8]) -> Result<Self, ValueError> {
        let mut fields = Fields::of(value)?;
        let mut list = Self {
            class: RunClass::from_bytes(fields.take()?),
            entry_bytes: fields.u64()?,
            runs: Vec::new(),
        };
        for _ in 0..u32::from_be_bytes(fields.take()?) {
            list.runs.push(ListedRun {
                group: RaftGroupId::new(u32::from_be_bytes(fields.take()?)),
                life: Life::new(fields.u64()?),
                first: LogIndex::new(fields.u64()?),
                last: LogIndex::new(fields.u64()?),
                bytes: fields.u64()?,
                closed: fields.bool()?,
            });
        }
        fields.end()?;
        Ok(list)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn run((group, [life, first, last, bytes], closed): (u32, [u64; 4], bool)) -> ListedRun {
        ListedRun {
            group: RaftGroupId::new(group),
            life: Life::new(life),
            first: LogIndex::new(first),
            last: LogIndex::new(last),
            bytes,
            closed,
        }
    }

    proptest! {
        #[test]
        fn lists_round_trip_and_their_prefixes_are_refused(
            class: [u8; 4],
            entry_bytes: u64,
            runs: Vec<(u32, [u64; 4], bool)>,
            end: prop::sample::Index,
        ) {
            let runs = runs.into_iter().map(run).collect();
            let list = RunList { class: RunClass::from_bytes(class), entry_bytes, runs };
            let value = list.encode();
            prop_assert_eq!(RunList::decode(&value), Ok(list));
            prop_assert!(RunList::decode(&value[..end.index(value.len())]).is_err());
        }
    }

    #[test]
    fn format_never_changes() {
        let list = RunList {
            class: RunClass::from_bytes([1, 2, 3, 4]),
            entry_bytes: 5,
            runs: vec![run((6, [7, 8, 9, 10], true))],
        };
        let head = [
            1, 1, 2, 3, 4, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 1, 0, 0, 0, 6,
        ];
        let numbers = [7_u64, 8, 9, 10].map(u64::to_be_bytes);
        assert_eq!(
            list.encode(),
            [&head[..], numbers.as_flattened(), &[1]].concat()
        );
    }
}
