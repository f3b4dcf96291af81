//! What a table and its topic say about each key, and the comparison of the two. It knows neither databases nor events.

mod comparison;
#[cfg(test)]
mod comparison_test;
mod entry;
mod ranges;

pub(super) use self::comparison::{Comparison, Rules, Verdict};
pub(super) use self::entry::{Content, Entry, Stamp};
pub(super) use self::ranges::{RANGES, Ranges, entries};
