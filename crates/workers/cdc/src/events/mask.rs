//! Hides or shortens the values of columns.

use std::borrow::Cow;

use flotilla_cdc_config::{ColumnMask, ConnectorSettings};
use sha2::{Digest, Sha256};

use super::value::{truncated, write_hex};
use crate::change::{Column, Table};

/// How the values of a column are masked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mask {
    mask: ColumnMask,
    /// Of a `varchar(n)` or `char(n)`. Hashes are not longer than the column.
    length: Option<usize>,
}

impl Mask {
    /// The first rule that is for the column.
    pub(super) fn of(settings: &ConnectorSettings, table: &Table, column: &Column) -> Option<Self> {
        let name = format!("{}.{}", table.full_name(), column.name);
        let rule = settings
            .columns
            .iter()
            .find(|rule| rule.columns.matches(&name))?;
        let (definition, modifier) = column.base();
        let has_length = matches!(definition.name.as_str(), "varchar" | "bpchar");
        Some(Self {
            mask: rule.mask.clone(),
            // PostgreSQL adds 4 to the length.
            length: usize::try_from(modifier - 4).ok().filter(|_| has_length),
        })
    }

    pub(super) fn apply<'a>(&self, text: &'a str) -> Cow<'a, str> {
        match &self.mask {
            ColumnMask::Asterisks(_) => Cow::Owned(self.constant().unwrap_or_default()),
            ColumnMask::Truncate(characters) => Cow::Borrowed(truncated(text, *characters)),
            ColumnMask::Hash { salt } => {
                let hash = Sha256::new()
                    .chain_update(salt)
                    .chain_update(text)
                    .finalize();
                let hash = write_hex(&hash);
                let length = self.length.unwrap_or(hash.len());
                Cow::Owned(truncated(&hash, length).to_owned())
            }
        }
    }

    /// The replacement for all values, including NULL.
    pub(super) fn constant(&self) -> Option<String> {
        match self.mask {
            ColumnMask::Asterisks(count) => Some("*".repeat(count)),
            ColumnMask::Truncate(_) | ColumnMask::Hash { .. } => None,
        }
    }

    /// Whether the value stays what it is, except that a string can become shorter.
    pub(super) fn only_truncates(&self) -> bool {
        matches!(self.mask, ColumnMask::Truncate(_))
    }

    /// Its description in Debezium's schemas.
    pub(super) fn parameter(&self) -> (&'static str, String) {
        match self.mask {
            ColumnMask::Asterisks(_) | ColumnMask::Hash { .. } => ("masked", "true".to_owned()),
            ColumnMask::Truncate(characters) => ("truncateLength", characters.to_string()),
        }
    }
}
