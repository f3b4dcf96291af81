//! **committed-offset.** A read of a committed offset returns the offset of an offset commit C with two properties:
//!
//! - C was invoked before the read completed.
//! - No other offset commit was definitely between C and the read. Such a commit is invoked after C was known to be
//!   stored, and is itself known to be stored before the read is invoked.
//!
//! The read returns that there is no committed offset only if no offset commit was known to be stored before. Until
//! then, it may also return 0, which is the initial offset of a group that begins at the log start.
//!
//! Source: a committed offset is a linearizable register. The check covers the requirements for each single read.
//! It does not search for one order that explains all reads together.

use std::collections::HashMap;

use crate::check::Checker;
use crate::check::prefix_max::PrefixMax;
use crate::history::{Nanos, Offset};
use crate::report::{Findings, Property};
use crate::view::{CommitTry, CommittedRead, View};

/// Offset at which consumer groups begin. No records are deleted from the partitions that they read.
const LOG_START: Offset = Offset::new(0);

pub(crate) struct CommittedOffset;

impl Checker for CommittedOffset {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for found in &view.groups {
            let stored = PrefixMax::new(invocations_of_stored(&found.commits));
            let candidates = Candidates::of(&found.commits);
            for read in &found.reads {
                let newest = stored.before(read.invoked_at);
                if candidates.explain(read, newest.map(|(invoked_at, _)| invoked_at)) {
                    continue;
                }
                let mut operations: Vec<_> = newest.iter().map(|newest| newest.1).collect();
                operations.push(read.operation);
                let what = || {
                    let group = found.group;
                    match read.offset {
                        Some(offset) => {
                            format!("{group} read the committed offset {offset}, which was not it")
                        }
                        None => format!("{group} read no committed offset, though there was one"),
                    }
                };
                let property = Property::CommittedOffset;
                findings.add(property, Some(found.partition), &operations, what);
            }
        }
    }
}

/// For each offset commit that was known to be stored: the time from which this was known, the time of its invocation,
/// and its operation.
fn invocations_of_stored(commits: &[CommitTry]) -> Vec<(Nanos, (Nanos, usize))> {
    let stored = |commit: &CommitTry| Some((commit.ok_at?, (commit.invoked_at, commit.operation)));
    commits.iter().filter_map(stored).collect()
}

/// Offset commits by their offset, sorted by the time of their invocation.
struct Candidates {
    /// Each commit has the latest time at which it, or an earlier one with the same offset, may have taken effect.
    /// `None` means no limit.
    by_offset: HashMap<Offset, Vec<(Nanos, Option<Nanos>)>>,
}

impl Candidates {
    fn of(commits: &[CommitTry]) -> Self {
        let mut by_offset: HashMap<_, Vec<_>> = HashMap::new();
        for commit in commits {
            let of_this = by_offset.entry(commit.offset).or_default();
            of_this.push((commit.invoked_at, commit.ok_at));
        }
        for commits in by_offset.values_mut() {
            commits.sort_unstable();
            for index in 1..commits.len() {
                let before = commits[index - 1].1;
                let until = &mut commits[index].1;
                *until = until.zip(before).map(|(until, before)| until.max(before));
            }
        }
        Self { by_offset }
    }

    /// Whether an offset commit explains the result of `read`. `newest_invoked_at` is the latest invocation of a
    /// commit that was known to be stored before the read.
    fn explain(&self, read: &CommittedRead, newest_invoked_at: Option<Nanos>) -> bool {
        let Some(offset) = read.offset else {
            return newest_invoked_at.is_none();
        };
        if offset == LOG_START && newest_invoked_at.is_none() {
            return true;
        }
        let Some(commits) = self.by_offset.get(&offset) else {
            return false;
        };
        let count = commits.partition_point(|(invoked_at, _)| *invoked_at <= read.completed_at);
        let Some((_, until)) = count.checked_sub(1).map(|last| commits[last]) else {
            return false;
        };
        let (Some(until), Some(newest)) = (until, newest_invoked_at) else {
            return true;
        };
        until >= newest
    }
}
