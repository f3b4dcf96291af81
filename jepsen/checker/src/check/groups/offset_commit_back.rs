//! **offset-commit-back.** Within one generation, an offset commit that is invoked after another one was stored has
//! no smaller offset.
//!
//! Source: a member only moves forward in its partitions. The next member may start earlier, with records that the
//! previous member has processed but could not commit.

use std::collections::BTreeMap;

use crate::check::Checker;
use crate::check::prefix_max::PrefixMax;
use crate::history::{Generation, Nanos, Offset};
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct OffsetCommitBack;

/// For each generation, the stored offsets: the time from which each was known to be stored, the offset, and its
/// operation.
type Stored = BTreeMap<Generation, Vec<(Nanos, (Offset, usize))>>;

impl Checker for OffsetCommitBack {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for found in &view.groups {
            let mut stored = Stored::new();
            for commit in &found.commits {
                if let Some(at) = commit.ok_at {
                    let of_this = stored.entry(commit.generation).or_default();
                    of_this.push((at, (commit.offset, commit.operation)));
                }
            }
            let stored: BTreeMap<_, _> = stored
                .into_iter()
                .map(|(generation, known)| (generation, PrefixMax::new(known)))
                .collect();
            for commit in found.commits.iter().filter(|c| c.ok_at.is_some()) {
                let Some((before, witness)) = stored
                    .get(&commit.generation)
                    .and_then(|known| known.before(commit.invoked_at))
                else {
                    continue;
                };
                if commit.offset < before {
                    let operations = [witness, commit.operation];
                    let what = || {
                        let (group, offset) = (found.group, commit.offset);
                        format!("{group} went back from the committed offset {before} to {offset}")
                    };
                    let property = Property::OffsetCommitBack;
                    findings.add(property, Some(found.partition), &operations, what);
                }
            }
        }
    }
}
