//! **old-generation.** An offset commit fails if a member already knew a later generation of the partition when it
//! was invoked, or if a commit of a later generation was already stored.
//!
//! Source: an offset commit contains the generation of its grant, and a later grant fences it.

use crate::check::Checker;
use crate::check::prefix_max::PrefixMax;
use crate::report::{Findings, Property};
use crate::view::View;

pub(crate) struct OldGeneration;

impl Checker for OldGeneration {
    fn check(&self, view: &View<'_>, findings: &mut Findings) {
        for found in &view.groups {
            let grants = found.grants.iter();
            let heard = grants.map(|(at, generation, operation)| (*at, (*generation, *operation)));
            let stored = found.commits.iter().filter_map(|commit| {
                let evidence = (commit.generation, commit.operation);
                Some((commit.ok_at?, evidence))
            });
            let known = PrefixMax::new(heard.chain(stored).collect());
            for commit in found.commits.iter().filter(|c| c.ok_at.is_some()) {
                let Some((newest, witness)) = known.before(commit.invoked_at) else {
                    continue;
                };
                if commit.generation < newest {
                    let operations = [witness, commit.operation];
                    let what = || {
                        let (group, old) = (found.group, commit.generation);
                        format!("{group} committed in generation {old} after {newest} began")
                    };
                    let property = Property::OldGeneration;
                    findings.add(property, Some(found.partition), &operations, what);
                }
            }
        }
    }
}
