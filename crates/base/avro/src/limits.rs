//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum size of an Avro schema, in bytes of its text, both as it is sent and as it is stored.
pub const AVRO_SCHEMA_BYTES_MAX: usize = 1 << 20;
/// Maximum total size of the schemas that an Avro schema refers to, in bytes.
pub const AVRO_REFERENCES_BYTES_MAX: usize = 8 << 20;
/// Maximum number of types, fields, symbols and aliases in an Avro schema and its references.
pub const AVRO_SCHEMA_PARTS_MAX: usize = 50_000;
/// Maximum nesting depth of JSON objects and arrays in an Avro schema.
pub const AVRO_SCHEMA_DEPTH_MAX: usize = 127;
/// Maximum length of a name in an Avro schema, in bytes, including its namespace.
pub const AVRO_NAME_BYTES_MAX: usize = 512;
/// Maximum nesting depth of records, arrays, maps and wrappers of unions in an Avro value.
pub const AVRO_VALUE_DEPTH_MAX: usize = 100;
/// Number of fields and items that an Avro value of any size may have.
pub const AVRO_STEPS_BASE: usize = 1_024;
/// Number of further fields and items for each byte of an Avro value. Nulls and empty records take no bytes.
pub const AVRO_STEPS_PER_BYTE: usize = 32;
/// Number of steps to encode JSON of any size as Avro, which fills in defaults and tries the branches of unions.
pub const AVRO_ENCODING_STEPS_BASE: usize = 200_000;
/// Maximum number of steps to encode JSON as Avro.
pub const AVRO_ENCODING_STEPS_MAX: usize = 32_000_000;
/// Maximum number of values in JSON that is encoded as Avro.
pub const AVRO_JSON_VALUES_MAX: usize = 1_000_000;
/// Maximum size of an Avro value that is encoded from JSON, in bytes.
pub const AVRO_ENCODED_BYTES_MAX: usize = 64 << 20;
/// Maximum precision of an Avro decimal. A type with more digits is treated as plain bytes.
pub const AVRO_DECIMAL_DIGITS_MAX: usize = 1_000;
/// Maximum size of an Avro decimal, in bytes.
pub const AVRO_DECIMAL_BYTES_MAX: usize = 512;
/// Maximum number of types, fields and symbols that one pass over two Avro schemas compares.
pub const AVRO_COMPARISON_STEPS_MAX: usize = 1_000_000;
/// Maximum nesting depth of types that a comparison of two Avro schemas follows.
pub const AVRO_COMPARISON_DEPTH_MAX: usize = 400;
/// Maximum number of incompatibilities, and of warnings, that are reported for two Avro schemas.
pub const AVRO_FINDINGS_MAX: usize = 20;

// A digit takes less than half a byte.
const _: () = assert!(AVRO_DECIMAL_DIGITS_MAX / 2 < AVRO_DECIMAL_BYTES_MAX);
// The JSON of every valid value can be parsed again.
const _: () = assert!(AVRO_VALUE_DEPTH_MAX < AVRO_SCHEMA_DEPTH_MAX);
