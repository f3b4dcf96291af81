//! What users say about a schema. From format level 4 on. The numbers of fields must never change.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

/// What an entry costs besides its text.
const ENTRY_BYTES: usize = 64;

/// Schemas and settings store `None` instead of empty metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SchemaMetadata {
    #[n(0)]
    pub properties: BTreeMap<String, String>,
    /// By the path of a field.
    #[n(1)]
    pub tags: BTreeMap<String, BTreeSet<String>>,
    /// Names of properties.
    #[n(2)]
    pub sensitive: BTreeSet<String>,
}

impl SchemaMetadata {
    pub fn is_empty(&self) -> bool {
        self.properties.is_empty() && self.tags.is_empty() && self.sensitive.is_empty()
    }

    /// What counts against the limits.
    pub fn bytes(&self) -> usize {
        let properties = self
            .properties
            .iter()
            .map(|(key, value)| key.len() + value.len());
        let names = self
            .tags
            .keys()
            .chain(self.tags.values().flatten())
            .chain(&self.sensitive);
        let entries = properties.chain(names.map(String::len));
        entries.map(|bytes| ENTRY_BYTES + bytes).sum()
    }

    /// Adds the entries of `other`. They replace those with the same keys.
    pub fn merge(&mut self, other: &Self) {
        self.properties.extend(other.properties.clone());
        self.tags.extend(other.tags.clone());
        self.sensitive.extend(other.sensitive.iter().cloned());
    }
}
