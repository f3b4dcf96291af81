//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum number of properties of a connector.
pub const CONNECTOR_PROPERTIES_MAX: usize = 1_000;
/// Maximum number of hosts of the database of a connector.
pub const CONNECTOR_HOSTS_MAX: usize = 16;
/// Maximum number of transformations of a connector.
pub const CONNECTOR_TRANSFORMS_MAX: usize = 64;
/// Maximum length of a regular expression of a connector, or of a list of them, in bytes.
pub const CONNECTOR_EXPRESSION_BYTES_MAX: usize = 64 << 10;
/// Maximum estimated size of all compiled regular expressions of a connector, in bytes. A character counts 128 bytes, a `\w`
/// 64 KiB, and a repetition multiplies them.
pub const CONNECTOR_PROGRAMS_BYTES_MAX: u64 = 32 << 20;
/// Maximum number of look-aheads in all regular expressions of a connector.
pub const CONNECTOR_LOOK_AHEADS_MAX: usize = 64;
/// Maximum number of groups in a regular expression that renames topics.
pub const RENAMING_GROUPS_MAX: usize = 32;
/// Maximum length of the replacement that renames topics, in bytes. Names are cut to this length before and after each
/// renaming.
pub const RENAMING_BYTES_MAX: usize = 1 << 10;
/// Maximum number of asterisks that mask a column.
pub const MASK_CHARACTERS_MAX: usize = 65_536;
/// Maximum length of the data of a row in the signal table, in bytes.
pub const SIGNAL_BYTES_MAX: usize = 64 << 10;
