//! Values without parts.

use crate::decimal::Decimal;

/// Dates and times are integers, whose meaning is in their schema.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Scalar {
    Boolean(bool),
    Integer(i64),
    Float32(f32),
    Float64(f64),
    Decimal(Decimal),
    Text(String),
    Bytes(Vec<u8>),
}
