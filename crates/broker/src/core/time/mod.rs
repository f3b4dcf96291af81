//! The clock of this machine, and the time of the cluster.

pub(crate) mod agreed;
pub(crate) mod clock;
pub(crate) mod deletion;
pub(crate) mod suspension;
