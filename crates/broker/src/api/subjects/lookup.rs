//! Finds the version of a subject that has a schema with its metadata.

use flotilla_protocol::{ApiError, v1};
use flotilla_state::metadata::{SchemaMetadata, Subject, SubjectVersion};

use super::candidate::{Candidate, Deleted, ResolvedSource};
use super::metadata::{self, WantedMetadata};
use super::service::{Registry, SubjectService, compute_until, deadline};
use crate::core::origin::Origin;

pub(super) struct Lookup<'a> {
    pub(super) source: Option<&'a v1::SchemaSource>,
    pub(super) normalizes: bool,
    pub(super) deleted: Deleted,
}

impl Lookup<'_> {
    /// `subject` has the versions that the caller may read.
    pub(super) async fn find_in(
        self,
        subject: Subject,
        service: &SubjectService,
        origin: &Origin,
        registry: &Registry,
    ) -> Result<Option<SubjectVersion>, ApiError> {
        let table = &registry.table;
        let source =
            ResolvedSource::new(&service.node, origin, table, self.source, Deleted::Included)?;
        let wanted = WantedMetadata::new(table, &subject.name, self.source)?;
        let normalizes = self.normalizes || table.settings_of(&subject.name).normalizes();
        let deleted = self.deleted;
        let registry = registry.clone();
        compute_until(origin, deadline(), move || {
            let candidate = source.parse(&registry.table, normalizes)?;
            let search = Search {
                candidate: &candidate,
                wanted: &wanted,
                registry: &registry,
                deleted,
            };
            let found = search.with_any_metadata(&subject)?;
            if found.is_none() {
                candidate.refuse_invalid()?;
            }
            Ok(found)
        })
        .await
    }
}

/// Its methods can take long.
pub(super) struct Search<'a> {
    pub(super) candidate: &'a Candidate,
    pub(super) wanted: &'a WantedMetadata,
    pub(super) registry: &'a Registry,
    pub(super) deleted: Deleted,
}

impl Search<'_> {
    /// With the metadata of the request, or else with what a new version would get.
    pub(super) fn with_any_metadata(
        &self,
        subject: &Subject,
    ) -> Result<Option<SubjectVersion>, ApiError> {
        let found = self.with(subject, &self.wanted.given)?;
        if found.is_some() || self.wanted.given == self.wanted.effective {
            return Ok(found);
        }
        self.with(subject, &self.wanted.effective)
    }

    pub(super) fn with(
        &self,
        subject: &Subject,
        metadata: &SchemaMetadata,
    ) -> Result<Option<SubjectVersion>, ApiError> {
        let table = &self.registry.table;
        let mut subject = subject.clone();
        subject.versions.retain(|version| {
            let stored = metadata::stored(table, version.id);
            (self.deleted == Deleted::Included || !version.is_deleted)
                && self.wanted.matches(metadata, version.number, stored)
        });
        // The digest of the candidate finds only schemas without metadata.
        let schema = &self.candidate.schema;
        let identical = subject.versions.iter().rev().find(|version| {
            table.schema(version.id).is_some_and(|stored| {
                stored.schema_type == schema.schema_type
                    && stored.text == schema.text
                    && stored.references == schema.references
            })
        });
        match identical {
            Some(version) => Ok(Some(*version)),
            None => self
                .candidate
                .find_in(self.registry, &subject, self.deleted),
        }
    }
}
