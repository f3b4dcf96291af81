//! The limits that this crate enforces. `docs/limits.md` lists them.

use flotilla_types::limits::{RECORD_BYTES_MAX, RECORD_HEADERS_MAX};

/// Maximum size of a record batch as sent and stored, in bytes.
pub const BATCH_BYTES_MAX: usize = RECORD_BYTES_MAX + (64 << 10);
/// Maximum size of a record batch after decompression, in bytes. Protects against decompression bombs.
pub const BATCH_DECOMPRESSED_BYTES_MAX: usize = 32 << 20;
/// Maximum number of records in one batch.
pub const BATCH_RECORDS_MAX: usize = 100_000;
/// Maximum number of records in one batch of a Kafka client. Decoded, they take less memory than a decompressed batch.
pub const KAFKA_BATCH_RECORDS_MAX: usize = 250_000;
/// Maximum number of headers in one batch. An empty header takes two bytes in a batch, but dozens of bytes when
/// decoded.
pub const BATCH_HEADERS_MAX: usize = 1_000_000;

const _: () = assert!(RECORD_HEADERS_MAX <= BATCH_HEADERS_MAX);
const _: () = assert!(BATCH_RECORDS_MAX <= KAFKA_BATCH_RECORDS_MAX);
const _: () = assert!(BATCH_BYTES_MAX < BATCH_DECOMPRESSED_BYTES_MAX);
