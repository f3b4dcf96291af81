//! Expressions that select messages, in the Common Expression Language (CEL).
//!
//! An expression is checked when it is parsed: all names and functions must exist, and its cost is limited. Evaluation
//! takes at most the size of the expression times the size of the message. This crate does no I/O, and depends neither on
//! clocks nor on topics or connections. No other crate uses the library `cel`.

mod check;
mod error;
mod facts;
mod filter;
mod limits;

pub use error::FilterError;
pub use facts::Facts;
pub use filter::Filter;
