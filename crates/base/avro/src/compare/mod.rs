//! Comparisons of two schemas. Each takes the table of types and the root of both.

mod compatibility;
mod encoding;
mod incompatibility;
mod warnings;

pub(crate) use compatibility::incompatibilities;
pub(crate) use encoding::same_encoding;
pub use incompatibility::{Incompatibility, IncompatibilityKind};
pub(crate) use warnings::{ignored_decimals, warnings};
