//! A subject with its versions and settings. The numbers of fields must never change.

use std::collections::BTreeSet;

use flotilla_types::{CompatibilityLevel, SchemaId, SubjectMode, SubjectName, Timestamp};
use minicbor::{Decode, Encode};

use super::{SchemaMetadata, SubjectRejection, stored};
use crate::limits::{SUBJECT_VERSION_NUMBER_MAX, SUBJECT_VERSIONS_MAX};

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Subject {
    #[cbor(n(0), with = "stored")]
    pub name: SubjectName,
    /// Ascending by number.
    #[n(1)]
    pub versions: Vec<SubjectVersion>,
    #[n(2)]
    pub settings: SubjectSettings,
    /// Changes with every change of the subject, and never has an earlier value again. 0 while the subject does not exist.
    #[n(3)]
    pub revision: u64,
    /// The connectors that have written records with its schemas.
    #[n(4)]
    pub(super) connectors: BTreeSet<String>,
    /// The principal against whose share it counts. `None` for administrators.
    #[n(5)]
    pub(super) payer: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SubjectVersion {
    #[n(0)]
    pub number: u32,
    #[cbor(n(1), with = "stored")]
    pub id: SchemaId,
    /// Whether it is softly deleted.
    #[n(2)]
    pub is_deleted: bool,
    #[cbor(n(3), with = "stored")]
    pub created_at: Timestamp,
}

/// Absent settings are inherited.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SubjectSettings {
    #[cbor(n(0), with = "stored")]
    pub compatibility: Option<CompatibilityLevel>,
    #[cbor(n(1), with = "stored")]
    pub mode: Option<SubjectMode>,
    #[n(2)]
    pub normalizes: Option<bool>,
    /// What the metadata of a new version has unless it says otherwise.
    #[n(3)]
    pub default_metadata: Option<Box<SchemaMetadata>>,
    /// What the metadata of a new version has in any case.
    #[n(4)]
    pub override_metadata: Option<Box<SchemaMetadata>>,
}

impl Subject {
    pub(super) fn new(name: SubjectName, payer: Option<String>) -> Self {
        Self {
            name,
            versions: Vec::new(),
            settings: SubjectSettings::default(),
            revision: 0,
            connectors: BTreeSet::new(),
            payer,
        }
    }

    /// The versions that are not deleted, oldest first.
    pub fn live_versions(&self) -> impl DoubleEndedIterator<Item = &SubjectVersion> {
        self.versions.iter().filter(|version| !version.is_deleted)
    }

    pub fn version(&self, number: u32) -> Option<&SubjectVersion> {
        let found = (self.versions).binary_search_by_key(&number, |version| version.number);
        found.ok().map(|index| &self.versions[index])
    }

    pub fn has_connector(&self, name: &str) -> bool {
        self.connectors.contains(name)
    }

    pub fn next_number(&self) -> u32 {
        self.versions.last().map_or(1, |last| last.number + 1)
    }

    /// The subject must not have a version with this number.
    pub(super) fn add(&mut self, version: SubjectVersion) -> Result<(), SubjectRejection> {
        if self.versions.len() >= SUBJECT_VERSIONS_MAX
            || !(1..=SUBJECT_VERSION_NUMBER_MAX).contains(&version.number)
        {
            let subject = self.name.clone();
            return Err(SubjectRejection::TooManyVersions { subject });
        }
        let index = (self.versions).partition_point(|other| other.number < version.number);
        self.versions.insert(index, version);
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.versions.is_empty() && self.settings == SubjectSettings::default()
    }
}

impl SubjectSettings {
    pub fn compatibility(&self) -> CompatibilityLevel {
        self.compatibility.unwrap_or(CompatibilityLevel::Backward)
    }

    pub fn mode(&self) -> SubjectMode {
        self.mode.unwrap_or(SubjectMode::ReadWrite)
    }

    pub fn normalizes(&self) -> bool {
        self.normalizes.unwrap_or(false)
    }

    pub fn has_metadata(&self) -> bool {
        self.default_metadata.is_some() || self.override_metadata.is_some()
    }

    pub fn metadata_bytes(&self) -> usize {
        let both = self.default_metadata.iter().chain(&self.override_metadata);
        both.map(|metadata| metadata.bytes()).sum()
    }

    /// Takes the absent settings from `others`.
    pub(super) fn or(self, others: Self) -> Self {
        Self {
            compatibility: self.compatibility.or(others.compatibility),
            mode: self.mode.or(others.mode),
            normalizes: self.normalizes.or(others.normalizes),
            default_metadata: self.default_metadata.or(others.default_metadata),
            override_metadata: self.override_metadata.or(others.override_metadata),
        }
    }
}
