//! Estimates what it costs to compile a regular expression, in time that is linear in its length.
//!
//! The library `regex` limits only the size of the result, and finds out by building it: the 7 bytes of `\w{100}` take
//! megabytes and tens of milliseconds. Before that, it adds the other case to each class, one character at a time, which no
//! limit covers. So callers refuse an expression by its estimate, and compile only the others.
//!
//! This crate compiles nothing, and does not know what an expression is for.

mod brackets;
mod estimate;

pub use brackets::has_unmatched_bracket;
pub use estimate::{Case, Estimate};
