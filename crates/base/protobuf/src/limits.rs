//! The limits that this crate enforces. `docs/limits.md` lists them.

/// Maximum size of a Protobuf schema, in bytes of its text, both as it is sent and as it is stored.
pub const PROTOBUF_SCHEMA_BYTES_MAX: usize = 1 << 20;
/// Maximum total size of a Protobuf schema and all files that it imports, in bytes.
pub const PROTOBUF_IMPORTED_BYTES_MAX: usize = 5 << 20;
/// Maximum number of files that a Protobuf schema imports, directly or through other files.
pub const PROTOBUF_IMPORTS_MAX: usize = 1_000;
/// Maximum length of a chain of imports in a Protobuf schema.
pub const PROTOBUF_IMPORT_DEPTH_MAX: usize = 32;
/// Maximum nesting depth of declarations and options in a Protobuf schema, and maximum number of dots in a name.
pub const PROTOBUF_SCHEMA_DEPTH_MAX: usize = 31;
/// Maximum length of a name in a Protobuf schema, in bytes, including its package and the messages around it.
pub const PROTOBUF_NAME_BYTES_MAX: usize = 512;
/// Maximum total length of all full names in a Protobuf schema and its imports, in bytes.
pub const PROTOBUF_NAMES_BYTES_MAX: usize = 4 << 20;
/// Maximum number of messages, fields, enum values and other declarations in a Protobuf schema and its imports.
pub const PROTOBUF_DECLARATIONS_MAX: usize = 50_000;
/// Maximum number of extension fields in a Protobuf schema and its imports.
pub const PROTOBUF_EXTENSIONS_MAX: usize = 1_000;
/// Maximum number of reserved ranges and extension ranges in one Protobuf message or enum.
pub const PROTOBUF_RANGES_MAX: usize = 1_000;
/// Maximum number of incompatibilities that are reported for two Protobuf schemas.
pub const PROTOBUF_INCOMPATIBILITIES_MAX: usize = 20;
/// Maximum nesting depth of messages in a Protobuf payload.
pub const PROTOBUF_PAYLOAD_DEPTH_MAX: usize = 100;
/// Maximum number of groups directly inside one another in a Protobuf payload.
pub const PROTOBUF_GROUP_DEPTH_MAX: usize = 16;
/// Maximum number of steps to convert one Protobuf payload to JSON. Each field that a message declares is one
/// step, and each field that it contains is 16 more.
pub const PROTOBUF_JSON_STEPS_MAX: usize = 32_000_000;
/// Maximum number of digits, and maximum scale, of a Protobuf decimal that is a string in JSON. A larger decimal
/// is an object with its fields.
pub const PROTOBUF_DECIMAL_DIGITS_MAX: usize = 1_000;

const _: () = assert!(PROTOBUF_SCHEMA_BYTES_MAX <= PROTOBUF_IMPORTED_BYTES_MAX);
// An option nests by the dots in its name and by the braces in its value. prost decodes 100 levels.
const _: () = assert!(2 * PROTOBUF_SCHEMA_DEPTH_MAX < 100);
