//! Requests of operators.

pub(crate) mod prepare;
