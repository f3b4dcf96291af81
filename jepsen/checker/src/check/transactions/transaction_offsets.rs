//! **transaction-offsets.** The offset of a group is that of a transaction that may have committed. It is at least that of
//! every transaction whose commit was acknowledged before, and at the end at least that of every transaction of which
//! anything was read. `torn-transaction` reports an offset without its records.
//!
//! Source: offsets and records commit together, and a commit is readable when it returns.

use std::collections::HashMap;

use crate::check::Checker;
use crate::check::prefix_max::PrefixMax;
use crate::history::{Nanos, Offset};
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct TransactionOffsets;

/// The time from which an offset is only known to be committed at the end.
const END: Nanos = Nanos::new(u64::MAX - 1);

impl Checker for TransactionOffsets {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        let committed = committed_offsets(view);
        for read in &view.transactions.offset_reads {
            let request = read.request;
            let group = request.group.as_str();
            if let Some(offset) = read.offset {
                let sender = view.transactions.committer_of(group, offset);
                if sender.is_none_or(|sender| !sender.may_be_committed_at(read.completed_at)) {
                    let what = || format!("group {group} has {offset}, which was not committed");
                    findings.add(Property::TransactionOffsets, None, &[read.operation], what);
                }
            }
            let moment = if request.is_final {
                Nanos::new(u64::MAX)
            } else {
                read.invoked_at
            };
            let least = committed.get(group).and_then(|known| known.before(moment));
            if let Some((least, transaction)) = least
                && read.offset < Some(least)
            {
                let what = || format!("group {group} lacks the committed offset {least}");
                let operations = [transaction, read.operation];
                findings.add(Property::TransactionOffsets, None, &operations, what);
            }
        }
    }
}

/// For each group, the offsets that are known to be committed, with their transactions.
fn committed_offsets<'a>(view: &View<'a>) -> HashMap<&'a str, PrefixMax<(Offset, usize)>> {
    let mut groups = HashMap::<_, Vec<_>>::new();
    for transaction in &view.transactions.all {
        let request = transaction.request;
        let acknowledged = transaction.outcome.ok().map(|(at, _)| at);
        let is_visible = transaction.seen_by.is_some() && transaction.may_be_committed_at(END);
        let visible = is_visible.then_some(END);
        if let (Some(sent), Some(since)) = (&request.offset, acknowledged.or(visible)) {
            let known = groups.entry(sent.group.as_str()).or_default();
            known.push((since, (sent.offset, transaction.operation)));
        }
    }
    let groups = groups.into_iter();
    groups
        .map(|(group, known)| (group, PrefixMax::new(known)))
        .collect()
}
