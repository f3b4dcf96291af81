//! The size of the registry, in all and for each principal. Every node keeps it in memory, and every recovery point has it.

use std::collections::BTreeMap;

use super::{RegisteredSchema, Subject, SubjectRejection, SubjectTable};
use crate::limits::{CLUSTER_SCHEMA_BYTES_MAX, PRINCIPAL_SCHEMA_BYTES_MAX};
use crate::shared_map::Summary;

/// What a schema, a subject or a reference costs besides its text and its names.
const ENTRY_BYTES: usize = 256;
/// What a version or the id of a deleted schema costs.
const VERSION_BYTES: usize = 48;

#[derive(Debug, Default)]
pub(super) struct Usage {
    bytes: usize,
    by_payer: BTreeMap<String, usize>,
}

impl SubjectTable {
    /// What counts against the limit for all schemas of the cluster.
    pub fn bytes(&self) -> usize {
        let parts = self.usage().map(|usage| usage.bytes);
        parts.sum::<usize>() + self.retired.len() * VERSION_BYTES
    }

    /// A change that needs no more room than `before` is always allowed. `topic_bytes` is the size of the schemas of topics.
    pub(super) fn refuse_excess(
        &self,
        before: &Self,
        topic_bytes: usize,
    ) -> Result<(), SubjectRejection> {
        if self.bytes() <= before.bytes() {
            return Ok(());
        }
        let bytes = self.bytes() + topic_bytes;
        if bytes > CLUSTER_SCHEMA_BYTES_MAX {
            return Err(SubjectRejection::ClusterFull { bytes });
        }
        let earlier = before.bytes_by_payer();
        for (payer, bytes) in self.bytes_by_payer() {
            if bytes > PRINCIPAL_SCHEMA_BYTES_MAX && Some(&bytes) > earlier.get(payer) {
                let principal = payer.to_owned();
                return Err(SubjectRejection::ShareUsedUp { principal, bytes });
            }
        }
        Ok(())
    }

    /// What counts against the limit of each principal.
    pub fn bytes_by_payer(&self) -> BTreeMap<&str, usize> {
        let mut sums = BTreeMap::new();
        for (payer, bytes) in self.usage().flat_map(|usage| &usage.by_payer) {
            *sums.entry(payer.as_str()).or_default() += bytes;
        }
        sums
    }

    fn usage(&self) -> impl Iterator<Item = &Usage> {
        self.schemas.summaries().chain(self.subjects.summaries())
    }
}

impl Usage {
    fn charge(&mut self, payer: Option<&String>, bytes: usize) {
        self.bytes += bytes;
        if let Some(payer) = payer {
            *self.by_payer.entry(payer.clone()).or_default() += bytes;
        }
    }
}

impl Summary<RegisteredSchema> for Usage {
    fn add(&mut self, schema: &RegisteredSchema) {
        let references = schema
            .references
            .iter()
            .map(|reference| ENTRY_BYTES + reference.name.len() + reference.subject.as_str().len());
        let metadata = schema
            .metadata
            .as_ref()
            .map_or(0, |metadata| metadata.bytes());
        let bytes = ENTRY_BYTES + schema.text.len() + references.sum::<usize>() + metadata;
        self.charge(schema.payer.as_ref(), bytes);
    }
}

impl Summary<Subject> for Usage {
    fn add(&mut self, subject: &Subject) {
        let connectors = subject.connectors.iter().map(String::len).sum::<usize>();
        let versions = subject.versions.len() * VERSION_BYTES;
        let bytes = ENTRY_BYTES
            + subject.name.as_str().len()
            + versions
            + connectors
            + subject.settings.metadata_bytes();
        self.charge(subject.payer.as_ref(), bytes);
    }
}
