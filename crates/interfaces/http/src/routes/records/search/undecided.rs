//! The records of which a search cannot tell whether they match.

use std::ops::Range;

use flotilla_client::PartitionIndex;
use serde::Serialize;
use utoipa::ToSchema;

const EXAMPLES_MAX: usize = 10;

/// Records that are left out although they may match: they cannot be decoded, or the filter fails for them, for example
/// because a field is missing.
#[derive(Debug, Default, Serialize, ToSchema)]
pub(crate) struct UndecidedBody {
    /// Their number among the offsets that this request has searched.
    count: u64,
    /// At most 10 of them.
    records: Vec<UndecidedRecordBody>,
}

#[derive(Clone, Debug, Serialize, ToSchema)]
pub(crate) struct UndecidedRecordBody {
    #[schema(minimum = 0)]
    partition: u32,
    #[schema(minimum = 0)]
    offset: u64,
    reason: String,
}

/// Those of one partition, in the order of the search.
#[derive(Default)]
pub(super) struct Undecided {
    offsets: Vec<u64>,
    /// For the first offsets.
    reasons: Vec<String>,
}

impl Undecided {
    pub(super) fn add(&mut self, offset: u64, reason: String) {
        self.offsets.push(offset);
        if self.reasons.len() < EXAMPLES_MAX {
            self.reasons.push(reason);
        }
    }
}

impl UndecidedBody {
    /// The next request searches the offsets in `left`, and reports their records.
    pub(super) fn add(
        &mut self,
        partition: PartitionIndex,
        undecided: &Undecided,
        left: &Range<u64>,
    ) {
        let searched = undecided
            .offsets
            .iter()
            .take_while(|offset| !left.contains(offset));
        self.count += searched.clone().count() as u64;
        let examples =
            searched
                .zip(&undecided.reasons)
                .map(|(offset, reason)| UndecidedRecordBody {
                    partition: partition.get(),
                    offset: *offset,
                    reason: reason.clone(),
                });
        let room = EXAMPLES_MAX - self.records.len();
        self.records.extend(examples.take(room));
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.count == 0
    }
}
