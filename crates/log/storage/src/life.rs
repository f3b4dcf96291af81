//! The generations of the log of a group, called lives.
//!
//! A reset ends one life of a log and begins the next one: the same group with an empty log and the same vote. An
//! operation that started in one life, such as writing a segment or purging, must not change a later life. The
//! operation therefore stores its life and is abandoned if that life has ended.

/// The number of resets of the log of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Life(u64);

impl Life {
    pub(crate) const fn new(number: u64) -> Self {
        Self(number)
    }

    pub(crate) const fn get(self) -> u64 {
        self.0
    }

    pub(crate) const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}
