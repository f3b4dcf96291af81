//! The text protocol: publishes and fetches records over a plain TCP connection, by hand or from any language.
//!
//! ```text
//! $ nc localhost 7403
//! PUB orders 16                      a line with the command, the topic and the number of bytes
//! {"order_id":101}                   exactly these bytes are the record
//! OK 50                              the record is stored on a majority, at offset 50
//! FETCH orders 50
//! MSG 50 16
//! {"order_id":101}
//! ```
//!
//! # Commands
//!
//! A command is a line of UTF-8 with words between spaces. It ends with CRLF, with LF, or with the end of the input.
//! The first word is the command, in upper or lower case. A line can have up to 4 KiB by default, and a line with a
//! token 16 KiB. Empty lines are ignored. Every line of a response ends with CRLF.
//!
//! | Command | Response |
//! |---|---|
//! | `PUB <topic> <size> [key=<key>] [id=<id>]`, a line end, `<size>` bytes | `OK <offset>` or `OK <offset> <partition>` |
//! | `FETCH <topic> <offset> [wait=<ms>]` | `MSG <offset> <size>`, CRLF, `<size>` bytes |
//! | `FETCH <topic> <offset> <count> [wait=<ms>]` | up to `<count>` such `MSG`, then `END <next offset>` |
//! | `AUTH <token>` | `OK` |
//! | `PING` | `PONG` |
//! | `HELP` | lines that begin with `#`, then `OK` |
//! | `QUIT` | `BYE`, and the connection is closed |
//! | any command that fails | `ERR <code> <text>` |
//!
//! Responses arrive in the order of the commands, one for each. Only the error before the node closes a connection can
//! be an additional line.
//!
//! # Topics and partitions
//!
//! `PUB` creates a missing topic with one partition, unless this is disabled. For a topic with several partitions,
//! `<topic>/<partition>` selects one, for example `orders/2`. `FETCH` requires the partition. `PUB` accepts it. Without
//! it, the key selects the partition, or else the id, or else the node, and the response is `OK <offset> <partition>`.
//!
//! # PUB
//!
//! `OK` means that the record is stored on a majority of the replicas. A record with an id of 1 to 256 bytes is stored
//! once within the deduplication window of the topic, even if it is sent again over another connection. The response
//! then contains the offset of the first record. A key or an id cannot contain spaces. An error states whether the
//! record may be stored.
//!
//! Exactly `<size>` bytes are stored. The size counts bytes, not characters. One line end after the payload is skipped,
//! so that a payload can be typed. After that, the next command must follow. If it does not, the size was too small, and
//! nothing is stored: the response is `ERR size-mismatch expected=<size> …`. For example, `PUB orders 15` with the 16
//! bytes above is refused. A single extra byte is skipped. With more extra bytes, the rest of the line is skipped, unless
//! the client waits for the response and then sends a command.
//!
//! If the extra bytes arrive only after the node has accepted the payload, its first `<size>` bytes are stored. Then the
//! next command is not executed, and its response is this error.
//!
//! A payload can have up to 1 MiB by default. The payload of a refused `PUB` is read and discarded, up to 8 MiB. A
//! payload that ends early is not stored: `ERR half-sent`.
//!
//! # FETCH
//!
//! `<offset>` is a number, `earliest`, or `latest`, which is the next record. No line end follows the payload of a
//! `MSG`, because its size determines where it ends. A tombstone has size 0.
//!
//! Without a count, the response is the record at this offset, or `ERR no-such-offset` with the available offsets. With
//! a count, the response is up to 1,000 records and about 1 MiB, possibly none, and the next offset. `wait=<ms>` waits
//! up to 30,000 ms for a record if there is none at this offset yet.
//!
//! # Pipelining
//!
//! A client can send commands without waiting for the responses. Records of one connection for one partition are stored
//! in the order in which they were sent. Records with an id and records without an id each keep their own order. If one
//! record is refused, the others are still stored. `FETCH` and `AUTH` start when all commands before them have a
//! response, so a `FETCH` sees the records that were published before it. Up to 128 commands or 2 MiB of payloads are
//! in flight. Further commands are read later. A client that closes its sending side still receives all responses.
//!
//! # Errors
//!
//! The meaning of `<code>` never changes. `<text>` is for people: one line with the cause and an action. Codes in
//! capitals are those of all interfaces, such as `UNKNOWN_TOPIC` and `OVERLOADED`. The text protocol adds:
//!
//! | Code | Meaning | Connection |
//! |---|---|---|
//! | `bad-arguments` | the arguments do not fit the command | stays open; closed after a `PUB` without a size |
//! | `foreign-protocol` | the client sent TLS, HTTP or Kafka | closed |
//! | `half-sent` | a line or a payload was not complete within 30 s, or the input ended | closed |
//! | `idle` | no command arrived for 5 minutes | closed |
//! | `line-too-long` | the line exceeds the limit | closed, because it may have been a `PUB` |
//! | `no-such-offset` | the offset has no record, or not yet | stays open |
//! | `partition-required` | the topic has several partitions | stays open |
//! | `size-mismatch` | the payload has more bytes than its size | stays open |
//! | `tls-required` | the port accepts TLS only | closed |
//! | `too-large` | the payload exceeds the limit | stays open; closed above 8 MiB |
//! | `too-many-connections` | the node has reached the connection limit | closed |
//! | `unknown-verb` | the command does not exist | stays open |
//!
//! After an `AUTH` that fails, the connection is not authenticated, even if it was before. A TLS client certificate
//! authenticates a connection without a token. Without TLS, tokens cross the network unencrypted. When the node stops,
//! it completes the commands in flight and sends `ERR SHUTTING_DOWN`. Commands without a response before this line were
//! not executed. A client that does not read its responses for 30 s is disconnected.
//!
//! # Modules
//!
//! `command` parses a line, `framing` separates lines and payloads, `session` handles a connection, and `server`
//! accepts connections. [`TextBackend`] executes the commands. This module does not depend on the broker.

mod backend;
mod client_backend;
mod command;
#[cfg(test)]
mod command_test;
mod config;
mod error;
mod foreign;
mod framing;
#[cfg(test)]
mod framing_test;
mod meters;
mod payload_memory;
mod read_timer;
mod reader;
mod response;
mod server;
mod session;
#[cfg(test)]
mod tests;
mod work;
mod writer;

pub use backend::{Receipt, TextBackend, TextFetch, TextFetched};
pub use client_backend::{ClientBackend, TextCaller};
pub use config::TextConfig;
pub use error::{TextCode, TextError};
pub use response::TextRecord;
pub use server::TextServer;
