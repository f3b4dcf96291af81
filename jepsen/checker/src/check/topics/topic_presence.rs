//! Determines when a topic definitely exists, and when it definitely does not.
//!
//! After a successful creation, a topic exists until a deletion begins that may come after it. This is any deletion
//! that was not completed before the creation was invoked. A deletion with an unknown outcome may take effect at
//! any time. The same applies with creation and deletion exchanged. A topic also definitely does not exist before
//! its first creation was invoked.

use std::collections::BTreeMap;

use crate::history::{Action, Nanos, Operation, Outcome};
use crate::view::View;

/// A period in which a topic definitely exists, or definitely does not. Both ends are exclusive.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    pub(super) start: Nanos,
    /// `None` if nothing ends it.
    pub(super) end: Option<Nanos>,
    /// The operation that began it.
    pub(super) operation: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    There,
    Gone,
}

#[derive(Default)]
struct Changes {
    creations: Vec<Change>,
    deletions: Vec<Change>,
    /// The first attempt to create the topic, regardless of its outcome.
    first_attempt: Option<usize>,
}

/// A creation or deletion that may have taken effect.
#[derive(Clone, Copy)]
struct Change {
    operation: usize,
    invoked_at: Nanos,
    ok_at: Option<Nanos>,
}

impl Window {
    /// Whether the window contains all of `start..=end`.
    pub(super) fn covers(&self, start: Nanos, end: Nanos) -> bool {
        self.start < start && self.end.is_none_or(|own| end < own)
    }
}

/// The windows of each topic, sorted by their start.
pub(super) fn windows<'a>(view: &View<'a>, presence: Presence) -> BTreeMap<&'a str, Vec<Window>> {
    let mut changes: BTreeMap<&str, Changes> = BTreeMap::new();
    for (index, operation) in view.operations.iter().enumerate() {
        note(&mut changes, index, operation);
    }
    let windows = changes.into_iter().map(|(topic, changes)| {
        let windows = match presence {
            Presence::There => windows_after(&changes.creations, changes.deletions),
            Presence::Gone => {
                let mut windows = Vec::from_iter(window_before_all(&changes));
                windows.extend(windows_after(&changes.deletions, changes.creations));
                windows
            }
        };
        (topic, windows)
    });
    windows.collect()
}

fn note<'a>(changes: &mut BTreeMap<&'a str, Changes>, index: usize, operation: &'a Operation) {
    let change = |outcome: &Outcome<()>| Change {
        operation: index,
        invoked_at: operation.invoked_at,
        ok_at: outcome.ok().map(|(at, ())| at),
    };
    match &operation.action {
        Action::CreateTopic(call) => {
            let of_topic = changes.entry(&call.request.topic).or_default();
            of_topic.first_attempt.get_or_insert(index);
            if !call.outcome.is_failed() {
                of_topic.creations.push(change(&call.outcome));
            }
        }
        Action::DeleteTopic(call) if !call.outcome.is_failed() => {
            let of_topic = changes.entry(&call.request.topic).or_default();
            of_topic.deletions.push(change(&call.outcome));
        }
        _ => {}
    }
}

fn window_before_all(changes: &Changes) -> Option<Window> {
    let creations = changes.creations.iter();
    Some(Window {
        start: Nanos::new(0),
        end: creations.map(|creation| creation.invoked_at).min(),
        operation: changes.first_attempt?,
    })
}

fn windows_after(begins: &[Change], mut ends: Vec<Change>) -> Vec<Window> {
    // Sorted by completion, with the latest first. The changes that may come after a given one are then at the front.
    ends.sort_by_key(|end| std::cmp::Reverse((end.ok_at.is_none(), end.ok_at)));
    let mut earliest = Vec::with_capacity(ends.len());
    for end in &ends {
        let before = earliest.last().copied().unwrap_or(end.invoked_at);
        earliest.push(end.invoked_at.min(before));
    }
    let window = |begin: &Change| {
        let may_follow = |end: &Change| end.ok_at.is_none_or(|at| at >= begin.invoked_at);
        let count = ends.partition_point(may_follow);
        Some(Window {
            start: begin.ok_at?,
            end: count.checked_sub(1).map(|last| earliest[last]),
            operation: begin.operation,
        })
    };
    let mut windows: Vec<_> = begins.iter().filter_map(window).collect();
    windows.sort_by_key(|window| window.start);
    windows
}
