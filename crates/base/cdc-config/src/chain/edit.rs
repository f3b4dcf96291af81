//! Transformations that change only the key, or only the value.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    /// `ExtractField`.
    Extract(FieldPath),
    /// `HoistField`.
    Hoist(String),
    /// `ReplaceField`.
    Replace(FieldSelection),
    /// `MaskField`.
    Mask {
        fields: BTreeSet<String>,
        replacement: Option<String>,
    },
    /// `InsertField`.
    Insert(Vec<InsertedField>),
    Flatten {
        delimiter: String,
    },
    Cast(Casts),
}

/// A field, which can be within other fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldPath {
    /// As in the property.
    pub written: String,
    /// From the outermost field on.
    pub names: Vec<String>,
}

/// The options of `ReplaceField`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FieldSelection {
    /// Empty for all fields.
    pub included: BTreeSet<String>,
    pub excluded: BTreeSet<String>,
    /// New names by old names.
    pub renamed: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InsertedField {
    pub name: String,
    pub content: Inserted,
    pub is_optional: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Inserted {
    Topic,
    Partition,
    Timestamp,
    Static(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Casts {
    Whole(CastType),
    Fields(BTreeMap<String, CastType>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CastType {
    Int8,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    Boolean,
    String,
}

impl Edit {
    pub(super) fn may_hide(&self) -> bool {
        match self {
            Self::Extract(_) | Self::Mask { .. } | Self::Cast(_) => true,
            Self::Replace(fields) => !fields.included.is_empty() || !fields.excluded.is_empty(),
            Self::Hoist(_) | Self::Insert(_) | Self::Flatten { .. } => false,
        }
    }
}

impl FieldSelection {
    /// The name that a field gets. `None` if it is left out.
    pub fn name_of<'a>(&'a self, field: &'a str) -> Option<&'a str> {
        let is_included = self.included.is_empty() || self.included.contains(field);
        let name = self.renamed.get(field).map_or(field, String::as_str);
        (is_included && !self.excluded.contains(field)).then_some(name)
    }
}
