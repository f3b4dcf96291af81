//! What a successor needs to know about verifications.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Verified {
    /// The latest result without its tables, as the API encodes it. Empty if there is none.
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) last: Vec<u8>,
    /// When the latest verification on the schedule has ended.
    #[n(1)]
    pub(crate) scheduled_at_ms: Option<i64>,
    /// The number of keys that differed when each table was last verified, if there were any.
    #[n(2)]
    pub(crate) differences: BTreeMap<String, u64>,
    /// For each table, the commit time in milliseconds and the position of its latest truncate that has no event. The topic
    /// keeps the rows from before, and nothing else says that this is intended.
    #[n(3)]
    pub(crate) skipped_truncates: BTreeMap<String, (i64, u64)>,
    /// The connector has a schedule, and the latest verification of all tables has failed or could not compare all rows.
    #[n(4)]
    pub(crate) is_schedule_incomplete: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum VerifiedEvent {
    /// Replaces the fields of [`Verified`] that have these names.
    #[n(0)]
    Ended {
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        last: Vec<u8>,
        #[n(1)]
        scheduled_at_ms: Option<i64>,
        #[n(2)]
        differences: BTreeMap<String, u64>,
        #[n(3)]
        is_schedule_incomplete: bool,
    },
    #[n(1)]
    TruncateSkipped {
        #[n(0)]
        table: String,
        #[n(1)]
        time_ms: i64,
        #[n(2)]
        lsn: u64,
    },
}

impl Verified {
    pub(super) fn apply(&mut self, event: &VerifiedEvent) {
        match event {
            VerifiedEvent::Ended {
                last,
                scheduled_at_ms,
                differences,
                is_schedule_incomplete,
            } => {
                self.last.clone_from(last);
                self.scheduled_at_ms = *scheduled_at_ms;
                self.differences.clone_from(differences);
                self.is_schedule_incomplete = *is_schedule_incomplete;
            }
            VerifiedEvent::TruncateSkipped {
                table,
                time_ms,
                lsn,
            } => {
                self.skipped_truncates
                    .insert(table.clone(), (*time_ms, *lsn));
            }
        }
    }
}
