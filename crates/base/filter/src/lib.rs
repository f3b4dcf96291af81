//! Expressions that select messages, in the Common Expression Language (CEL).
//!
//! An expression is checked when it is parsed: all names and functions must exist (`check`), and it must not be expensive
//! whatever the message is (`estimate`). Each evaluation has a budget of steps and memory (`budget`), which is enforced by
//! calls that are inserted into the expression (`metering`). This crate does no I/O, and depends neither on clocks nor on
//! topics or connections. No other crate uses the library `cel`.

mod budget;
mod check;
mod comparison;
mod decimal_objects;
mod error;
mod estimate;
mod facts;
mod fields;
mod filter;
mod limits;
mod metering;
mod names;
mod unchanged;

pub use error::{FilterError, OverBudget};
pub use facts::{Facts, KeyFormat, ValueType};
pub use fields::{Field, FieldUse, Usage};
pub use filter::{Evaluation, Filter};
