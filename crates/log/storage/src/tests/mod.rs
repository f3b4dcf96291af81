//! Tests of the whole store, with their rig and their model.

mod conformance_test;
mod crash_test;
mod dead_space_test;
mod directory_test;
mod erasure_test;
mod fault_test;
mod full_disk_test;
mod model;
mod observed;
#[cfg(target_os = "linux")]
mod replay_test;
mod reset_test;
mod rewrite_test;
pub(crate) mod rig;
mod scrub_test;
mod threads_test;
mod volumes_test;
