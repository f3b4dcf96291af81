//! Decimals that JSON has as strings or objects, so that no reader rounds them.

use std::ops::Range;

/// For filters, an object that stands for a decimal has its number in this field. No Avro field can have this name.
pub const DECIMAL_FIELD: &str = "@number";

/// How the JSON for a filter differs at a decimal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecimalSpan {
    pub span: Range<usize>,
    pub replacement: String,
}
