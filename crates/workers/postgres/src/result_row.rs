//! Rows that queries return.

use std::str::FromStr;

/// A row of a query, with all values as text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResultRow(pub(crate) Vec<Option<String>>);

impl ResultRow {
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
