//! Messages that are about to expire.

pub(crate) mod marks;
