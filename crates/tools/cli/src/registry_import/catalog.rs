//! What is to be imported.

use std::collections::BTreeMap;
use std::fmt;

use flotilla_client::internal::subjects::{SchemaSource, SubjectSettings};
use flotilla_types::{SchemaGuid, SchemaId, SubjectName};

/// The contents of the other registry.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    pub(super) defaults: SubjectSettings,
    /// The own settings of every subject.
    pub(super) subjects: BTreeMap<SubjectName, SubjectSettings>,
    pub(super) versions: BTreeMap<VersionName, Version>,
    pub(super) schemas: BTreeMap<SchemaId, Schema>,
    /// What cannot be imported, each with its reason.
    pub(super) unsupported: Vec<String>,
    /// The schemas that are imported, although nodes cannot work with them, each with its reason.
    pub(super) limitations: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VersionName {
    pub(super) subject: SubjectName,
    pub(super) number: u32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Version {
    pub(super) id: SchemaId,
    pub(super) is_deleted: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Schema {
    pub(super) source: SchemaSource,
    /// Older registries have none.
    pub(super) guid: Option<SchemaGuid>,
    /// The targets of `source.references`, in their order.
    pub(super) targets: Vec<VersionName>,
}

impl fmt::Display for VersionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "version {} of subject {}", self.number, self.subject)
    }
}
