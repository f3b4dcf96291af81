//! Limits of the text protocol.

use std::time::Duration;

use flotilla_types::limits::{RECORD_BYTES_DEFAULT, RECORD_BYTES_MAX};

/// Maximum length of a line with a token, in bytes.
pub(crate) const TOKEN_LINE_BYTES_MAX: usize = 16 << 10;
/// A refused payload up to this size is read and discarded. For a larger one, the connection is closed.
pub(crate) const DISCARDED_BYTES_MAX: u64 = RECORD_BYTES_MAX as u64;
/// Maximum number of records in one response.
pub(crate) const FETCH_RECORDS_MAX: usize = 1_000;
/// Maximum size of the records in one response. The first record is returned even if it is larger.
pub(crate) const FETCH_BYTES_MAX: usize = 1 << 20;
/// Maximum time to wait for a record.
pub(crate) const WAIT_MAX: Duration = Duration::from_millis(30_000);

/// Configuration of the text protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextConfig {
    /// Maximum length of a line in bytes, without its line end. A line with a token can have 16 KiB.
    pub line_bytes_max: usize,
    /// Maximum size of a payload in bytes. Larger payloads are refused with `too-large`.
    pub payload_bytes_max: usize,
    /// Whether `PUB` creates a missing topic, with one partition.
    pub create_topics: bool,
    /// Maximum number of connections. Further connections are refused with `too-many-connections`.
    pub connections_max: usize,
    /// Maximum number of commands in flight for one connection. Further commands are read later.
    pub commands_in_flight_max: usize,
    /// Maximum size of the payloads in flight for one connection. Further commands are read later.
    pub bytes_in_flight_max: usize,
    /// Time after which a connection without a command is closed.
    pub idle_limit: Duration,
    /// Timeout for receiving a line or a payload, from its first byte to its last.
    pub unfinished_timeout: Duration,
    /// Timeout for a client that does not read its responses. After that, the connection is closed.
    pub write_stall_timeout: Duration,
    /// Timeout for commands in flight when the server stops.
    pub drain_limit: Duration,
    /// Address of the HTTP port, for errors to clients that use the wrong port.
    pub http_address: Option<String>,
    /// Address of the gRPC port, for errors to clients that use the wrong port.
    pub grpc_address: Option<String>,
}

impl Default for TextConfig {
    fn default() -> Self {
        Self {
            line_bytes_max: 4 << 10,
            payload_bytes_max: RECORD_BYTES_DEFAULT,
            create_topics: true,
            connections_max: 4_096,
            commands_in_flight_max: 128,
            bytes_in_flight_max: 2 << 20,
            idle_limit: Duration::from_secs(5 * 60),
            unfinished_timeout: Duration::from_secs(30),
            write_stall_timeout: Duration::from_secs(30),
            drain_limit: Duration::from_secs(10),
            http_address: None,
            grpc_address: None,
        }
    }
}

const _: () = assert!(RECORD_BYTES_DEFAULT as u64 <= DISCARDED_BYTES_MAX);
