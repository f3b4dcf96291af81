//! The condition of a store and of its disk: failures, damage, free space, write pressure and statistics.

pub(crate) mod ballast;
pub(crate) mod damage;
pub(crate) mod dead_space;
pub(crate) mod failure;
pub(crate) mod scrub_meter;
pub(crate) mod sealing_failures;
pub(crate) mod space;
pub(crate) mod usage;
pub(crate) mod write_pressure;
