//! Dead letters.

pub(crate) mod dead_letter;
