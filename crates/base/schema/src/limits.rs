//! The limits that this crate enforces. `docs/limits.md` lists them.

use flotilla_types::limits::RECORD_BYTES_DEFAULT;

/// Maximum size of a JSON Schema with which nodes validate, in bytes of its text. In the registry, white space, titles,
/// descriptions, comments and examples do not count.
pub const SCHEMA_BYTES_MAX: usize = 64 << 10;
/// Maximum size of a schema in the registry, in bytes.
pub const SUBJECT_SCHEMA_BYTES_MAX: usize = 1 << 20;
/// Maximum nesting depth of arrays and objects in a JSON Schema.
pub const SCHEMA_DEPTH_MAX: usize = 32;
/// Maximum number of JSON values in a JSON Schema, including the schema itself. The cost of validation is at
/// most this number times the number of values in the payload.
pub const SCHEMA_NODES_MAX: usize = 10_000;
/// Maximum nesting depth of schemas with `unevaluatedProperties` or `unevaluatedItems`. Each level evaluates
/// the levels inside it again, so the cost at least doubles with each level.
pub const SCHEMA_UNEVALUATED_DEPTH_MAX: usize = 4;
/// Maximum length of a chain of references in a JSON Schema that apply to the same value.
pub const SCHEMA_REFERENCES_DEPTH_MAX: usize = 32;
/// Maximum number of JSON values in the referenced parts of a JSON Schema that apply to the same value, counted
/// once per reference. The cost of validation is at most this number times the number of values in the payload.
pub const SCHEMA_REFERRED_NODES_MAX: usize = 20_000;
/// Maximum number of regular expressions in a JSON Schema.
pub const SCHEMA_PATTERNS_MAX: usize = 200;
/// Maximum length of a regular expression in a JSON Schema, in bytes.
pub const SCHEMA_PATTERN_BYTES_MAX: usize = 1_000;
/// Maximum size of one compiled regular expression of a JSON Schema, in bytes.
pub const SCHEMA_PATTERN_PROGRAM_BYTES_MAX: usize = 1 << 20;
/// Maximum total size of the compiled regular expressions of a JSON Schema, in bytes. The size of each is
/// rounded up to a power of four.
pub const SCHEMA_PROGRAMS_BYTES_MAX: usize = 8 << 20;
/// Maximum number of steps to validate one payload. A step is a keyword that applies to a value, or a byte
/// that a part of a regular expression reads. All branches of `anyOf` and `oneOf` count.
pub const SCHEMA_VALIDATION_STEPS_MAX: u64 = 250_000_000;
/// Maximum number of violations that are reported for one payload, and of incompatibilities for one schema.
pub const VIOLATIONS_MAX: usize = 20;
/// Maximum number of steps to compare two JSON Schemas. A step takes at most about a microsecond. If the
/// comparison needs more steps, the schemas count as incompatible.
pub const SCHEMA_COMPARISON_STEPS_MAX: u64 = 1_000_000;

const _: () = assert!(SCHEMA_BYTES_MAX < RECORD_BYTES_DEFAULT);
const _: () = assert!(SCHEMA_PATTERN_PROGRAM_BYTES_MAX <= SCHEMA_PROGRAMS_BYTES_MAX);
