//! Rows that queries return.

use std::str::FromStr;

use bytes::{Buf, Bytes};

use crate::PostgresError;
use crate::transcoder::Transcoder;

/// A row of a query, with all values as text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResultRow(pub(crate) Vec<Option<String>>);

impl ResultRow {
    pub(crate) fn read(mut body: Bytes, transcoder: &Transcoder) -> Result<Self, PostgresError> {
        let incomplete = || PostgresError::Protocol("an incomplete row".to_owned());
        let count = body.try_get_u16().map_err(|_| incomplete())?;
        let values = (0..count).map(|_| {
            let length = body.try_get_i32().map_err(|_| incomplete())?;
            match usize::try_from(length) {
                Err(_) => Ok(None),
                Ok(length) if length > body.len() => Err(incomplete()),
                Ok(length) => Ok(Some(transcoder.decode_string(body.split_to(length)))),
            }
        });
        values.collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn memory(&self) -> usize {
        let texts: usize = self.0.iter().flatten().map(String::len).sum();
        size_of::<Self>() + size_of_val(self.0.as_slice()) + texts
    }

    /// `None` is NULL.
    pub fn value(&self, column: usize) -> Option<&str> {
        self.0.get(column)?.as_deref()
    }

    /// NULL is an empty text.
    pub fn text(&self, column: usize) -> &str {
        self.value(column).unwrap_or_default()
    }

    /// `None` for NULL and for everything that is not such a number.
    pub fn number<N: FromStr>(&self, column: usize) -> Option<N> {
        self.value(column)?.parse().ok()
    }

    pub fn is_true(&self, column: usize) -> bool {
        self.text(column) == "t"
    }
}
