//! Converts lines of input to records.

use bytes::Bytes;
use clap::ValueEnum;
use flotilla_client::{Header, PartitionIndex, ProducerRecord, TopicName};

use super::json_line::JsonLine;
use crate::error::InputError;

/// The format of a line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum InputFormat {
    /// A value, or a key and a value with --key-separator. The bytes are not changed; the line end is removed
    #[default]
    Lines,
    /// A JSON object with value, key, headers, timestamp (ms) and partition, the format of
    /// `consume -o json`. A key or value that is not a string is stored as compact JSON
    Jsonl,
}

/// Reads lines into records of one topic.
#[derive(Clone, Debug)]
pub(crate) struct RecordReader {
    pub(super) topic: TopicName,
    pub(super) format: InputFormat,
    /// Only used with [`InputFormat::Lines`].
    pub(super) key_separator: Option<String>,
    /// Whether an empty value after a key is a tombstone.
    pub(super) writes_tombstones: bool,
    /// The partition of records that do not specify one.
    pub(super) partition: Option<PartitionIndex>,
    /// Headers of every record, before its own headers.
    pub(super) headers: Vec<Header>,
}

impl RecordReader {
    /// The record in `line`; `None` for a blank line where it cannot be a record.
    pub(super) fn read(&self, line: Bytes) -> Result<Option<ProducerRecord>, InputError> {
        match self.format {
            InputFormat::Lines if self.lacks_key_and_value(&line) => Ok(None),
            InputFormat::Lines => self.read_plain(line).map(Some),
            InputFormat::Jsonl if line.trim_ascii().is_empty() => Ok(None),
            InputFormat::Jsonl => self.read_json(&line).map(Some),
        }
    }

    /// A blank line can contain the separator, if that is a tab or a space.
    fn lacks_key_and_value(&self, line: &[u8]) -> bool {
        let separator = self.key_separator.as_deref();
        line.trim_ascii().is_empty()
            && separator.is_some_and(|separator| find(line, separator.as_bytes()).is_none())
    }

    fn read_plain(&self, mut line: Bytes) -> Result<ProducerRecord, InputError> {
        let mut record = self.blank_record();
        if let Some(separator) = &self.key_separator {
            let Some(at) = find(&line, separator.as_bytes()) else {
                let separator = separator.clone();
                return Err(InputError::NoSeparator { separator });
            };
            record.key = Some(line.split_to(at));
            let _ = line.split_to(separator.len());
        }
        let is_tombstone = self.writes_tombstones && line.is_empty();
        record.value = (!is_tombstone).then_some(line);
        Ok(record)
    }

    fn read_json(&self, line: &[u8]) -> Result<ProducerRecord, InputError> {
        let mut record = self.blank_record();
        JsonLine::parse(line)?.fill(&mut record)?;
        Ok(record)
    }

    fn blank_record(&self) -> ProducerRecord {
        ProducerRecord {
            topic: self.topic.clone(),
            partition: self.partition,
            key: None,
            value: None,
            headers: self.headers.clone(),
            timestamp: None,
        }
    }
}

fn find(line: &[u8], separator: &[u8]) -> Option<usize> {
    let mut windows = line.windows(separator.len());
    windows.position(|window| window == separator)
}

#[cfg(test)]
mod tests {
    use flotilla_client::Timestamp;

    use super::*;

    fn reader(format: InputFormat, key_separator: Option<&str>) -> RecordReader {
        RecordReader {
            writes_tombstones: false,
            topic: TopicName::parse("orders").unwrap(),
            format,
            key_separator: key_separator.map(str::to_owned),
            partition: Some(PartitionIndex::new(7)),
            headers: Vec::new(),
        }
    }

    fn read_json(line: &str) -> Result<ProducerRecord, InputError> {
        let reader = reader(InputFormat::Jsonl, None);
        let record = reader.read(Bytes::copy_from_slice(line.as_bytes()))?;
        Ok(record.expect("the line is not blank"))
    }

    #[test]
    fn empty_value_is_a_tombstone_only_on_request() {
        let mut reader = reader(InputFormat::Lines, Some(":"));
        let value = |reader: &RecordReader, line: &'static str| {
            reader.read(line.into()).unwrap().unwrap().value
        };
        assert_eq!(value(&reader, "a:"), Some(Bytes::new()));
        reader.writes_tombstones = true;
        assert_eq!(value(&reader, "a:"), None);
        assert_eq!(value(&reader, "a: "), Some(" ".into()));
    }

    #[test]
    fn a_plain_line_is_a_value_byte_for_byte() {
        let line = Bytes::from_static(b" a\xff\r");
        let record = reader(InputFormat::Lines, None)
            .read(line.clone())
            .unwrap()
            .unwrap();
        assert_eq!(record.value, Some(line));
        assert_eq!(record.key, None);
        assert_eq!(record.partition, Some(PartitionIndex::new(7)));
    }

    #[test]
    fn an_empty_plain_line_is_an_empty_value() {
        let record = reader(InputFormat::Lines, None).read(Bytes::new()).unwrap();
        assert_eq!(record.unwrap().value, Some(Bytes::new()));
    }

    #[test]
    fn the_first_separator_divides_key_and_value() {
        let reader = reader(InputFormat::Lines, Some("::"));
        let record = reader.read("k::v::w".into()).unwrap().unwrap();
        assert_eq!(record.key, Some("k".into()));
        assert_eq!(record.value, Some("v::w".into()));
        let record = reader.read("::".into()).unwrap().unwrap();
        assert_eq!(
            (record.key, record.value),
            (Some("".into()), Some("".into()))
        );
        assert_eq!(reader.read(" ".into()).unwrap(), None);
        let error = reader.read("k:v".into()).unwrap_err();
        assert!(matches!(error, InputError::NoSeparator { .. }));
    }

    #[test]
    fn json_line_sets_all_record_fields() {
        let record = read_json(
            r#"{"key": "k\n", "value": {"n": 12345678901234567890.10, "s": "a b"},
                "headers": [{"key": "h", "value": "1"}, {"key": "h", "value_base64": "/w=="},
                {"key": "none", "value": null}], "timestamp": -5, "partition": 2,
                "topic": "elsewhere", "offset": 9}"#,
        )
        .unwrap();
        assert_eq!(record.key, Some("k\n".into()));
        let value: Bytes = r#"{"n":12345678901234567890.10,"s":"a b"}"#.into();
        assert_eq!(record.value, Some(value));
        assert_eq!(record.topic.as_str(), "orders");
        assert_eq!(record.partition, Some(PartitionIndex::new(2)));
        assert_eq!(record.timestamp, Some(Timestamp::from_millis(-5)));
        let headers: Vec<_> = record.headers.into_iter().map(|h| h.value).collect();
        let binary = Bytes::from_static(b"\xff");
        assert_eq!(headers, [Some("1".into()), Some(binary), None]);
    }

    #[test]
    fn headers_can_be_an_object() {
        let record = read_json(r#"{"value": "", "headers": {"b": "1", "a": 2, "c": null}}"#);
        let headers = record.unwrap().headers;
        let headers: Vec<_> = headers.into_iter().map(|h| (h.key, h.value)).collect();
        let header =
            |key: &str, value: Option<&'static str>| (key.to_owned(), value.map(Bytes::from));
        let expected = [
            header("b", Some("1")),
            header("a", Some("2")),
            header("c", None),
        ];
        assert_eq!(headers, expected);
    }

    #[test]
    fn null_value_is_tombstone_and_missing_value_is_rejected() {
        let tombstone = read_json(r#"{"key": "k", "value": null}"#).unwrap();
        assert_eq!(tombstone.value, None);
        assert!(matches!(
            read_json(r#"{"key": "k"}"#),
            Err(InputError::Missing { field: "value" })
        ));
    }

    #[test]
    fn numbers_and_times_accept_common_notations() {
        let timestamp = |text: &str| -> Result<Option<i64>, String> {
            let line = format!(r#"{{"value": "", "timestamp": {text}, "partition": "2"}}"#);
            let record = read_json(&line).map_err(|error| error.to_string())?;
            assert_eq!(record.partition, Some(PartitionIndex::new(2)));
            Ok(record.timestamp.map(|time| time.as_millis()))
        };
        for text in [
            "1700000000000",
            "1.7e12",
            "1700000000000.0",
            "\"1700000000000\"",
            "\"2023-11-14T22:13:20Z\"",
        ] {
            assert_eq!(timestamp(text), Ok(Some(1_700_000_000_000)), "{text}");
        }
        assert_eq!(timestamp("null"), Ok(None));
        let seconds = timestamp("1700000000");
        assert!(
            seconds
                .unwrap_err()
                .ends_with("1700000000 looks like seconds")
        );
        assert!(timestamp("\"yesterday\"").is_err());
        let copy = read_json(r#"{"value": "", "timestamp": 1700000000, "offset": 3}"#).unwrap();
        let millis = copy.timestamp.map(|time| time.as_millis());
        assert_eq!(millis, Some(1_700_000_000));
    }

    #[test]
    fn blank_lines_between_json_objects_are_skipped() {
        let reader = reader(InputFormat::Jsonl, None);
        assert_eq!(reader.read(" \t".into()).unwrap(), None);
    }

    #[test]
    fn invalid_lines_report_the_reason() {
        for (line, reason) in [
            ("{", "not a JSON object"),
            ("[]", "one JSON object in each line"),
            (
                r#"[null, null, "v", null, null, null, null, null, null]"#,
                "one JSON object in each line",
            ),
            (r#"{"value": "v", "vlaue": 1}"#, "not a JSON object"),
            (
                r#"{"value": "v", "partition": -1}"#,
                "a number from 0, not -1",
            ),
            (r#"{"value": "v", "headers": "h"}"#, "not a JSON object"),
            (
                r#"{"value_base64": "?"}"#,
                "value_base64 is not valid base64",
            ),
            (
                r#"{"value": "v", "value_base64": ""}"#,
                "cannot be combined",
            ),
            ("{\"value\": \"\u{0}\"}", "not a JSON object"),
        ] {
            let error = read_json(line).unwrap_err();
            assert!(error.to_string().contains(reason), "{line}: {error}");
        }
        let reader = reader(InputFormat::Jsonl, None);
        assert!(
            reader
                .read(Bytes::from_static(b"{\"value\": \"\xff\"}"))
                .is_err()
        );
    }
}
