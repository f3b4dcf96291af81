//! The responses of the text protocol.

use std::fmt::Write;

use bytes::{BufMut, Bytes, BytesMut};
use flotilla_client::{Offset, PartitionIndex};

use crate::error::TextError;

/// Maximum length of an error message. Longer ones are truncated, because they can come from other systems.
const ERROR_CHARS_MAX: usize = 1_000;

/// The response to `HELP`. Each line is sent with the prefix `#`, which no other response has.
const HELP: [&str; 12] = [
    "PUB <topic> <size> [key=<key>] [id=<id>]   send a line end and <size> bytes; returns OK <offset>",
    "  a record with an id is stored only once, even if it is sent again",
    "  <topic>/<partition> selects a partition; without it, OK can also contain the partition",
    "FETCH <topic> <offset> [wait=<ms>]         returns MSG <offset> <size>, a line end and <size> bytes",
    "FETCH <topic> <offset> <count> [wait=<ms>] returns up to <count> MSG, then END <next offset>",
    "  <offset> is a number, earliest, or latest (the next record)",
    "AUTH <token>                               authenticates the connection; returns OK",
    "PING                                       returns PONG",
    "HELP                                       returns this text",
    "QUIT                                       returns BYE and closes the connection",
    "a command that fails returns ERR <code> <text>",
    "example: send PUB greetings 5, then hello on the next line, then FETCH greetings 0",
];

/// The response to one command, or an error before the connection is closed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Response {
    Bye,
    Done,
    Error(TextError),
    Help,
    Pong,
    /// One record, without a line end after its payload.
    Record(TextRecord),
    /// Records, and the next offset.
    Records(Vec<TextRecord>, Offset),
    /// The position of a stored record. The partition is included only if the client does not know it.
    Stored(Offset, Option<PartitionIndex>),
}

/// A record in the text protocol: its offset and its payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextRecord {
    pub offset: Offset,
    /// `None` for a tombstone, which is sent as an empty payload.
    pub value: Option<Bytes>,
}

impl Response {
    /// The outcome of the command, for metrics.
    pub(crate) const fn outcome(&self) -> &'static str {
        match self {
            Self::Error(error) => error.code.as_str(),
            _ => "ok",
        }
    }

    pub(crate) fn write(&self, out: &mut BytesMut) {
        match self {
            Self::Bye => out.put_slice(b"BYE\r\n"),
            Self::Done => out.put_slice(b"OK\r\n"),
            Self::Error(error) => write_error(error, out),
            Self::Help => {
                for line in HELP {
                    write_line(out, format_args!("# {line}"));
                }
                out.put_slice(b"OK\r\n");
            }
            Self::Pong => out.put_slice(b"PONG\r\n"),
            Self::Record(record) => write_record(record, out),
            Self::Records(records, next_offset) => {
                for record in records {
                    write_record(record, out);
                }
                write_line(out, format_args!("END {next_offset}"));
            }
            Self::Stored(offset, None) => write_line(out, format_args!("OK {offset}")),
            Self::Stored(offset, Some(partition)) => {
                write_line(out, format_args!("OK {offset} {partition}"));
            }
        }
    }
}

fn write_record(record: &TextRecord, out: &mut BytesMut) {
    let payload = record.value.as_deref().unwrap_or_default();
    write_line(out, format_args!("MSG {} {}", record.offset, payload.len()));
    out.put_slice(payload);
}

/// Writes an error. Control characters are escaped, so that the text is one line.
fn write_error(error: &TextError, out: &mut BytesMut) {
    let mut text = String::with_capacity(error.text.len());
    for character in error.text.chars().take(ERROR_CHARS_MAX) {
        if character.is_control() {
            text.extend(character.escape_default())
        } else {
            text.push(character)
        }
    }
    write_line(out, format_args!("ERR {} {text}", error.code));
}

fn write_line(out: &mut BytesMut, line: std::fmt::Arguments<'_>) {
    out.write_fmt(line)
        .expect("invariant: a buffer takes what is written");
    out.put_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use flotilla_client::ErrorCode;

    use super::super::error::TextCode;
    use super::*;

    fn written(response: &Response) -> String {
        let mut out = BytesMut::new();
        response.write(&mut out);
        String::from_utf8(out.to_vec()).unwrap()
    }

    #[test]
    fn responses_have_the_documented_format() {
        let offset = Offset::new(50);
        assert_eq!(written(&Response::Stored(offset, None)), "OK 50\r\n");
        let partition = Some(PartitionIndex::new(2));
        assert_eq!(written(&Response::Stored(offset, partition)), "OK 50 2\r\n");
        let value = Some(Bytes::from_static(br#"{"order_id":101}"#));
        let record = TextRecord { offset, value };
        assert_eq!(
            written(&Response::Record(record.clone())),
            "MSG 50 16\r\n{\"order_id\":101}"
        );
        let tombstone = TextRecord {
            offset: Offset::new(51),
            value: None,
        };
        let both = Response::Records(vec![record, tombstone], Offset::new(52));
        assert_eq!(
            written(&both),
            "MSG 50 16\r\n{\"order_id\":101}MSG 51 0\r\nEND 52\r\n"
        );
    }

    #[test]
    fn error_response_is_one_line() {
        let code = TextCode::Broker(ErrorCode::Internal);
        let error = TextError::new(code, "a\r\nOK 1\r\n\u{7}é\u{85}");
        assert_eq!(
            written(&Response::Error(error)),
            "ERR INTERNAL a\\r\\nOK 1\\r\\n\\u{7}é\\u{85}\r\n"
        );
        let long = TextError::new(code, "x".repeat(5_000));
        assert_eq!(written(&Response::Error(long)).len(), 1_000 + 15);
    }

    #[test]
    fn help_ends_with_ok() {
        let help = written(&Response::Help);
        let (lines, last) = help.split_at(help.len() - 4);
        assert_eq!(last, "OK\r\n");
        assert!(lines.lines().all(|line| line.starts_with("# ")));
    }
}
