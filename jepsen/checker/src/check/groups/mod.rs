//! Checks of consumer groups.

pub(super) mod committed_offset;
pub(super) mod group_coverage;
pub(super) mod offset_commit_back;
pub(super) mod old_generation;
