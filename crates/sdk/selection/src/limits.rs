//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum number of recent records on which a new filter is tried.
pub const FILTER_TRIAL_RECORDS_MAX: usize = 200;
/// Maximum time for trying a new filter on records, and again for comparing it with schemas, in milliseconds.
pub const FILTER_TRIAL_MS_MAX: u64 = 5_000;
/// Maximum number of subjects of one topic with which a filter is compared.
pub const FILTER_CHECK_SUBJECTS_MAX: usize = 50;
/// Number of the latest versions of a subject with which a filter is compared.
pub const FILTER_CHECK_VERSIONS_MAX: usize = 10;
