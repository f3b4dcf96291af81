//! Decimals that JSON has as strings or objects, so that no reader rounds them.

use std::ops::Range;

/// A value in a JSON text that stands for a decimal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecimalSpan {
    /// The whole value, with its quotes or braces.
    pub span: Range<usize>,
    /// The decimal as a JSON number.
    pub number: String,
}
