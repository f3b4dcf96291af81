//! The start history of a node's data directory. It is used to detect an outdated copy of the directory.

use std::fmt;

/// One start of a node: the number of starts of its data directory so far, and a random number for this start.
/// If a directory is copied, the copies have different starts from then on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Incarnation(u64);

impl Incarnation {
    const MARK_BITS: u32 = 32;

    pub const fn new(value: u64) -> Self {
        Self(value)
    }

    pub const fn get(self) -> u64 {
        self.0
    }

    const fn numbered(start: u32, mark: u32) -> Self {
        Self(((start as u64) << Self::MARK_BITS) | mark as u64)
    }

    /// The number of this start, from 1.
    pub const fn start(self) -> u32 {
        (self.0 >> Self::MARK_BITS) as u32
    }

    /// Whether both belong to one process. A process changes the number of its start if it
    /// [replaces](Lineage::replacing) another data directory.
    pub const fn is_same_process(self, other: Self) -> bool {
        self.mark() == other.mark()
    }

    const fn mark(self) -> u32 {
        self.0 as u32
    }
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start {} ({:08x})", self.start(), self.mark())
    }
}

/// The starts of a node that may be the one that the cluster registered last: the last start that the node
/// knows to be registered, and all later ones. The newest is the current start.
///
/// If a directory was wiped, or is an old copy that has been started since, the registered start is not in this
/// list. One case cannot be detected: a copy that was taken while its newest start was running, and restored
/// after that start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lineage {
    /// Sorted by start number, never empty.
    starts: Vec<Incarnation>,
}

impl Lineage {
    /// Maximum number of remembered starts. If a node starts more often without being registered, the second
    /// oldest start is removed. The oldest is kept, because it is known to be registered.
    pub const STARTS_MAX: usize = 1_000;

    /// The first start on a new directory.
    pub fn first(mark: u32) -> Self {
        Self::only(Incarnation::numbered(1, mark))
    }

    /// The history of a node of which only one start is known.
    pub fn only(start: Incarnation) -> Self {
        Self {
            starts: vec![start],
        }
    }

    /// `None` if the list is empty, too long or not ascending.
    pub fn from_starts(starts: Vec<Incarnation>) -> Option<Self> {
        let ascending = starts
            .windows(2)
            .all(|pair| pair[0].start() < pair[1].start());
        let valid = ascending && (1..=Self::STARTS_MAX).contains(&starts.len());
        valid.then_some(Self { starts })
    }

    /// Adds the next start on the same directory.
    #[must_use]
    pub fn started_again(mut self, mark: u32) -> Self {
        if self.starts.len() == Self::STARTS_MAX {
            self.starts.remove(1);
        }
        let next = self.current().start().saturating_add(1);
        self.starts.push(Incarnation::numbered(next, mark));
        self
    }

    /// The history of a directory that takes the place of the one with the start `registered`. The current start gets
    /// a number that is well ahead, because the lost directory may have had later starts that peers have seen.
    #[must_use]
    pub fn replacing(&self, registered: Incarnation) -> Self {
        let start = registered.start().saturating_add(Self::STARTS_MAX as u32);
        let current = Incarnation::numbered(start, self.current().mark());
        Self {
            starts: vec![registered, current],
        }
    }

    /// The history that the current process would have on a new directory.
    #[must_use]
    pub fn forgotten(&self) -> Self {
        Self::first(self.current().mark())
    }

    /// Removes the starts before the current one, which is now registered.
    #[must_use]
    pub fn registered(&self) -> Self {
        Self::only(self.current())
    }

    pub fn starts(&self) -> &[Incarnation] {
        &self.starts
    }

    /// The current start.
    pub fn current(&self) -> Incarnation {
        self.starts[self.starts.len() - 1]
    }

    /// Whether this directory has seen the given start, and may not have seen a later one registered.
    pub fn remembers(&self, start: Incarnation) -> bool {
        self.starts.contains(&start)
    }

    /// Whether this can be the node that was last seen with the start `known`. The observer may not know the
    /// node's latest registration, so this is true if the node remembers that start, or only later ones.
    pub fn may_follow(&self, known: Incarnation) -> bool {
        known.start() < self.starts[0].start() || self.remembers(known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_follows_its_own_starts() {
        let first = Lineage::first(0xa);
        let second = first.clone().started_again(0xb);
        assert!(first.may_follow(first.current()));
        assert!(second.may_follow(first.current()));
        assert!(!first.may_follow(second.current()));
        assert_eq!(second.current().to_string(), "start 2 (0000000b)");
    }

    #[test]
    fn a_wiped_directory_follows_nothing_however_often_it_starts() {
        let known = Lineage::first(0xa).started_again(0xb);
        let mut wiped = Lineage::first(0xc);
        for mark in 0xd..0x10 {
            assert!(!wiped.may_follow(known.current()));
            assert!(!wiped.remembers(known.current()));
            wiped = wiped.started_again(mark);
        }
    }

    #[test]
    fn an_old_copy_does_not_follow_what_was_started_since_however_often_it_starts() {
        let copied = Lineage::first(0xa).registered();
        let original = copied.clone().started_again(0xb);
        let mut copy = copied;
        for mark in 0xc..0x10 {
            copy = copy.started_again(mark);
            assert!(!copy.may_follow(original.current()));
            assert!(!copy.remembers(original.current()));
        }
    }

    #[test]
    fn any_start_since_the_last_registered_one_is_accepted() {
        let registered = Lineage::first(0xa).started_again(0xb).registered();
        let unsure = registered.clone().started_again(0xc).started_again(0xd);
        for start in unsure.starts() {
            assert!(unsure.remembers(*start));
        }
        assert_eq!(unsure.starts()[0], registered.current());
    }

    #[test]
    fn outdated_observer_accepts_a_node_that_forgot_its_known_start() {
        let old = Lineage::first(0xa);
        let later = old.clone().started_again(0xb).registered();
        assert!(later.may_follow(old.current()));
        assert!(!later.remembers(old.current()));
    }

    #[test]
    fn node_that_never_registers_keeps_the_registered_start() {
        let mut lineage = Lineage::first(0xa);
        let registered = lineage.current();
        for mark in 0..2_000 {
            lineage = lineage.started_again(mark);
        }
        assert_eq!(lineage.starts().len(), Lineage::STARTS_MAX);
        assert_eq!(lineage.current().start(), 2_001);
        assert!(lineage.remembers(registered));
        assert_eq!(
            Lineage::from_starts(lineage.starts().to_vec()),
            Some(lineage)
        );
    }

    #[test]
    fn non_ascending_starts_are_refused() {
        let start = Incarnation::numbered;
        assert_eq!(Lineage::from_starts(vec![]), None);
        assert_eq!(Lineage::from_starts(vec![start(2, 1), start(2, 2)]), None);
        let many = (1..=1_001).map(|number| start(number, 7)).collect();
        assert_eq!(Lineage::from_starts(many), None);
    }

    #[test]
    fn replacement_follows_the_lost_directory_and_shuts_it_out() {
        let lost = Lineage::first(1).started_again(2).registered();
        let seen_later = lost.clone().started_again(3);
        let new = Lineage::first(4);
        let replacement = new.replacing(lost.current());
        assert!(replacement.remembers(lost.current()));
        assert!(replacement.current().is_same_process(new.current()));
        let replacement = replacement.registered();
        assert!(replacement.may_follow(seen_later.current()));
        assert!(!seen_later.may_follow(replacement.current()));
    }
}
