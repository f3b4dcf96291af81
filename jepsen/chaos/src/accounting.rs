//! Every record of a subscription's topic is counted exactly once, whatever the faults were: as delivered, filtered, undecided,
//! dead-lettered or open.

use flotilla_checker::history::PublishedRecord;
use flotilla_client::admin::DetailedSubscription;

/// Is true, fails and is false for offsets in turn.
pub(crate) const FILTER: &str = "offset % 3 == 0 || (offset % 3 == 1 && headers.absent == 'x')";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Account {
    read: u64,
    filtered: u64,
    undecided: u64,
}

impl Account {
    /// What the subscription reports. `None` if it reports no totals, or has open messages, which its filter has not seen yet.
    pub(crate) fn reported(subscription: &DetailedSubscription) -> Option<Self> {
        let totals = subscription.details.selection.totals?;
        let is_idle = subscription.details.backlog.lag_messages == Some(0);
        is_idle.then_some(Self {
            read: totals.delivered + totals.filtered + totals.undecided + totals.dead_lettered,
            filtered: totals.filtered,
            undecided: totals.undecided,
        })
    }

    /// What follows from the records of its topic.
    pub(crate) fn expected(
        subscription: &DetailedSubscription,
        records: &[PublishedRecord],
    ) -> Self {
        let count = |remainder| {
            let offsets = records.iter().map(|record| record.offset.get());
            offsets.filter(|offset| offset % 3 == remainder).count() as u64
        };
        let mut account = Self {
            read: records.len() as u64,
            ..Self::default()
        };
        if subscription.work.config.filter.is_some() {
            account.undecided = count(1);
            account.filtered = count(2);
        }
        account
    }
}
