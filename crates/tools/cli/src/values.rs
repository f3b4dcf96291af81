//! Parsers for values on the command line.

use flotilla_batch::Compression;
use flotilla_client::internal::group_names::id_of;
pub(crate) use flotilla_config::units::{parse_bytes, parse_duration};
use flotilla_types::{GroupId, NameError, NodeId, PartitionIndex};

/// `KEY=VALUE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyValue {
    pub(crate) key: String,
    pub(crate) value: String,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum KeyValueError {
    #[error("the key is empty")]
    EmptyKey,
    #[error("expected KEY=VALUE")]
    NoValue,
}

/// Records per second, above zero.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rate(f64);

impl Rate {
    pub(crate) const fn per_second(self) -> f64 {
        self.0
    }
}

/// The id of a group, or the name that Kafka's clients use for it.
pub(crate) fn parse_group(text: &str) -> Result<GroupId, NameError> {
    GroupId::parse(&id_of(text))
}

pub(crate) fn parse_key_value(text: &str) -> Result<KeyValue, KeyValueError> {
    match text.split_once('=') {
        Some(("", _)) => Err(KeyValueError::EmptyKey),
        Some((key, value)) => Ok(KeyValue {
            key: key.to_owned(),
            value: value.to_owned(),
        }),
        None => Err(KeyValueError::NoValue),
    }
}

pub(crate) fn parse_partition(text: &str) -> Result<PartitionIndex, String> {
    let index = text.parse().map(PartitionIndex::new);
    index.map_err(|_| "expected the number of a partition".to_owned())
}

pub(crate) fn parse_node(text: &str) -> Result<NodeId, String> {
    let id = text.parse().map(NodeId::new);
    id.map_err(|_| "expected the number of a node".to_owned())
}

pub(crate) fn parse_compression(text: &str) -> Result<Compression, String> {
    let names = Compression::ALL.map(Compression::as_str).join(", ");
    Compression::parse(text).ok_or_else(|| format!("expected one of {names}"))
}

/// `500`, `500/s`, `0.5` or `10k/s`.
pub(crate) fn parse_rate(text: &str) -> Result<Rate, String> {
    let count = text.strip_suffix("/s").unwrap_or(text);
    let (count, factor) = match count.strip_suffix(['k', 'K']) {
        Some(thousands) => (thousands, 1_000.0),
        None => (count, 1.0),
    };
    match count.parse::<f64>().map(|count| count * factor) {
        Ok(rate) if rate > 0.0 && rate.is_finite() => Ok(Rate(rate)),
        _ => Err("expected records per second such as 500 or 10k/s".to_owned()),
    }
}

/// Text that is not empty, with the escapes of [`read_escape`].
pub(crate) fn parse_separator(text: &str) -> Result<String, String> {
    let mut separator = String::new();
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        separator.push(match character {
            '\\' => read_escape(characters.next())?.into(),
            other => other,
        });
    }
    if separator.is_empty() {
        Err("it must not be empty".to_owned())
    } else {
        Ok(separator)
    }
}

/// The character that a backslash and `escape` stand for.
pub(crate) fn read_escape(escape: Option<char>) -> Result<u8, String> {
    match escape {
        Some('n') => Ok(b'\n'),
        Some('t') => Ok(b'\t'),
        Some('r') => Ok(b'\r'),
        Some('0') => Ok(0),
        Some('\\') => Ok(b'\\'),
        Some(other) => Err(format!(
            "\\{other} is not a valid escape sequence: use \\n \\t \\r \\0 or \\\\"
        )),
        None => Err(
            "the escape sequence at the end is incomplete: a character must follow \\".to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_above_zero() {
        assert_eq!(parse_rate("500"), Ok(Rate(500.0)));
        assert_eq!(parse_rate("10k/s"), Ok(Rate(10_000.0)));
        assert_eq!(parse_rate("0.5/s"), Ok(Rate(0.5)));
        for wrong in ["0", "-1", "inf", "NaN", "fast", ""] {
            assert!(parse_rate(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn separators_may_be_written_as_escapes() {
        assert_eq!(parse_separator(r"\t").unwrap(), "\t");
        assert_eq!(parse_separator("::").unwrap(), "::");
        assert!(parse_separator("").is_err());
        assert!(parse_separator(r"\x").is_err());
    }

    #[test]
    fn only_the_first_equals_sign_separates() {
        let pair = parse_key_value("a=b=c").unwrap();
        assert_eq!((pair.key.as_str(), pair.value.as_str()), ("a", "b=c"));
        assert_eq!(parse_key_value("a=").unwrap().value, "");
        assert!(parse_key_value("=b").is_err());
        assert!(parse_key_value("a").is_err());
    }
}
