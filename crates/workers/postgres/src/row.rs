//! Rows in PostgreSQL's text format.

use bytes::Bytes;

/// A value of a column.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Value {
    Null,
    /// A large value that the change did not touch. PostgreSQL does not write it to the log again.
    Unchanged,
    /// UTF-8.
    Text(Bytes),
}

impl Value {
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => std::str::from_utf8(text).ok(),
            Self::Null | Self::Unchanged => None,
        }
    }
}

/// The values of a row, in the order of the columns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Row(pub Vec<Value>);

impl Row {
    /// Number of bytes of its values, approximately.
    pub fn size(&self) -> usize {
        self.text_bytes() + 16 * self.0.len()
    }

    /// Number of bytes that it takes in memory.
    pub fn memory(&self) -> usize {
        self.text_bytes() + size_of_val(self.0.as_slice()) + size_of::<Self>()
    }

    fn text_bytes(&self) -> usize {
        let sizes = self.0.iter().map(|value| match value {
            Value::Text(text) => text.len(),
            Value::Null | Value::Unchanged => 0,
        });
        sizes.sum()
    }
}
