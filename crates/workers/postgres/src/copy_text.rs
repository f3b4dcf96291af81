//! Reads rows that `COPY ... TO STDOUT` writes in its text format.

use bytes::Bytes;
use memchr::{memchr, memchr_iter};

use crate::{Row, Value};

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a copied row is invalid")]
pub struct CopyTextError;

/// Reads one line, with or without its line feed.
pub fn read_copy_row(line: &Bytes) -> Result<Row, CopyTextError> {
    let end = if line.last() == Some(&b'\n') {
        line.len() - 1
    } else {
        line.len()
    };
    let mut values = Vec::with_capacity(memchr_iter(b'\t', line).count() + 1);
    let mut start = 0;
    loop {
        let length = memchr(b'\t', &line[start..end]).unwrap_or(end - start);
        values.push(read_value(line.slice(start..start + length))?);
        start += length + 1;
        if start > end {
            return Ok(Row(values));
        }
    }
}

fn read_value(text: Bytes) -> Result<Value, CopyTextError> {
    if memchr(b'\\', &text).is_none() {
        return Ok(Value::Text(text));
    }
    if text.as_ref() == b"\\N" {
        return Ok(Value::Null);
    }
    let mut plain = Vec::with_capacity(text.len());
    let mut rest = text.as_ref();
    while let Some(at) = memchr(b'\\', rest) {
        plain.extend_from_slice(&rest[..at]);
        let escaped = *rest.get(at + 1).ok_or(CopyTextError)?;
        plain.push(match escaped {
            b'b' => 0x08,
            b'f' => 0x0c,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'v' => 0x0b,
            other => other,
        });
        rest = &rest[at + 2..];
    }
    plain.extend_from_slice(rest);
    Ok(Value::Text(plain.into()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// As PostgreSQL writes it.
    fn write(values: &[Option<String>]) -> String {
        let fields = values.iter().map(|value| match value {
            None => "\\N".to_owned(),
            Some(text) => text
                .replace('\\', "\\\\")
                .replace('\n', "\\n")
                .replace('\r', "\\r")
                .replace('\t', "\\t"),
        });
        fields.collect::<Vec<_>>().join("\t") + "\n"
    }

    proptest! {
        #[test]
        fn copied_rows_round_trip(values in prop::collection::vec(prop::option::of("[a-z\\\\\t\n\rN]{0,6}"), 1..5)) {
            let row = read_copy_row(&write(&values).into()).unwrap();
            let expected = values.into_iter().map(|value| match value {
                None => Value::Null,
                Some(text) => Value::Text(text.into()),
            });
            prop_assert_eq!(row, Row(expected.collect()));
        }

        #[test]
        fn arbitrary_copy_data_causes_no_panic(line in prop::collection::vec(any::<u8>(), 0..40)) {
            let _ = read_copy_row(&line.into());
        }
    }
}
