//! All schemas and subjects, with the indexes that are derived from them.

use std::collections::BTreeSet;

use flotilla_types::{SchemaGuid, SchemaId, SubjectMode, SubjectName};
use minicbor::{Decode, Encode};

use super::usage::Usage;
use super::{
    RegisteredSchema, SchemaDigest, Subject, SubjectRejection, SubjectSettings, SubjectVersion,
};
use crate::DecodeError;
use crate::metadata::image::ensure;
use crate::shared_map::SharedMap;

/// After a recovery, at least this many ids are skipped: the lost part of the log may have assigned them.
pub(super) const RECOVERY_SKIPPED_IDS: u32 = 1 << 16;
/// After the n-th recovery, ids are at least n times this. The 127 recoveries that are possible fit into 31 bits.
const RECOVERY_FIRST_ID: u32 = 1 << 24;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SubjectTable {
    pub(super) schemas: SharedMap<SchemaId, RegisteredSchema, Usage>,
    pub(super) subjects: SharedMap<SubjectName, Subject, Usage>,
    /// What the ids of permanently deleted schemas have meant.
    pub(super) retired: SharedMap<SchemaId, SchemaDigest>,
    pub(super) defaults: SubjectSettings,
    /// New schemas get greater ids.
    pub(super) last_id: u32,
    /// The latest recovery for which ids were skipped.
    recovery: u32,
    /// Increases with every change.
    revision: u64,
    // The rest is derived.
    by_digest: Index<SchemaDigest, SchemaId>,
    by_guid: Index<SchemaGuid, SchemaId>,
    subjects_of: Index<SchemaId, SubjectName>,
    referrers_of: Index<SchemaId, SchemaId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Index<K: Clone + Ord, V: Clone + Ord>(SharedMap<K, BTreeSet<V>>);

/// The numbers of fields must never change.
#[derive(Encode, Decode)]
pub(in crate::metadata) struct SubjectsImage {
    #[n(0)]
    schemas: Vec<RegisteredSchema>,
    #[n(1)]
    subjects: Vec<Subject>,
    #[n(2)]
    retired: Vec<(u32, SchemaDigest)>,
    #[n(3)]
    defaults: SubjectSettings,
    #[n(4)]
    last_id: u32,
    #[n(5)]
    recovery: u32,
    #[n(6)]
    revision: u64,
}

impl SubjectTable {
    /// 0 if nothing was ever changed.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether any id has or had a meaning.
    pub fn has_used_ids(&self) -> bool {
        self.schemas.len() + self.retired.len() > 0
    }

    /// By id.
    pub fn schemas(&self) -> impl Iterator<Item = &RegisteredSchema> {
        self.schemas.values()
    }

    /// Whether a schema or a setting has metadata.
    pub fn has_metadata(&self) -> bool {
        self.defaults.has_metadata()
            || self
                .subjects()
                .any(|subject| subject.settings.has_metadata())
            || self.schemas().any(|schema| schema.metadata.is_some())
    }

    pub fn schema(&self, id: SchemaId) -> Option<&RegisteredSchema> {
        self.schemas.get(&id)
    }

    /// After an import, a schema can have several ids.
    pub fn ids_with_guid(&self, guid: SchemaGuid) -> impl Iterator<Item = SchemaId> {
        self.by_guid.get(&guid).copied()
    }

    pub fn ids_with_digest(&self, digest: SchemaDigest) -> impl Iterator<Item = SchemaId> {
        self.by_digest.get(&digest).copied()
    }

    /// The subjects that have a version with this schema, even a deleted one.
    pub fn subjects_of(&self, id: SchemaId) -> impl Iterator<Item = &Subject> {
        (self.subjects_of.get(&id)).filter_map(|name| self.subjects.get(name))
    }

    /// The schemas that refer directly to this one.
    pub fn referrers_of(&self, id: SchemaId) -> impl Iterator<Item = &RegisteredSchema> {
        (self.referrers_of.get(&id)).filter_map(|id| self.schemas.get(id))
    }

    /// The schemas that refer directly to this version.
    pub fn referrers_of_version(
        &self,
        subject: &SubjectName,
        version: &SubjectVersion,
    ) -> impl Iterator<Item = &RegisteredSchema> {
        self.referrers_of(version.id).filter(|schema| {
            let mut references = schema.references.iter();
            references.any(|reference| reference.is_to(subject, version.number))
        })
    }

    /// Whether a version that is not deleted has this schema.
    pub fn is_live(&self, id: SchemaId) -> bool {
        let mut versions = self.subjects_of(id).flat_map(Subject::live_versions);
        versions.any(|version| version.id == id)
    }

    pub fn subject(&self, name: &SubjectName) -> Option<&Subject> {
        self.subjects.get(name)
    }

    /// By name.
    pub fn subjects(&self) -> impl Iterator<Item = &Subject> {
        self.subjects.values()
    }

    /// Finds a version, or else the latest one.
    pub fn require_version(
        &self,
        name: &SubjectName,
        number: Option<u32>,
        includes_deleted: bool,
    ) -> Result<&SubjectVersion, SubjectRejection> {
        let subject = self.require_subject(name, includes_deleted)?;
        let mut newest_first = subject.versions.iter().rev();
        let found = newest_first.find(|version| {
            (includes_deleted || !version.is_deleted)
                && number.is_none_or(|number| number == version.number)
        });
        found.ok_or_else(|| SubjectRejection::UnknownVersion {
            subject: name.clone(),
            version: number.unwrap_or_default(),
        })
    }

    /// Finds a subject that has a version.
    pub fn require_subject(
        &self,
        name: &SubjectName,
        includes_deleted: bool,
    ) -> Result<&Subject, SubjectRejection> {
        let found = self.subject(name).filter(|subject| {
            let mut versions = subject.versions.iter();
            versions.any(|version| includes_deleted || !version.is_deleted)
        });
        found.ok_or_else(|| SubjectRejection::UnknownSubject {
            subject: name.clone(),
        })
    }

    pub fn defaults(&self) -> SubjectSettings {
        self.defaults.clone()
    }

    /// The settings that are in effect for a subject, which need not exist.
    pub fn settings_of(&self, name: &SubjectName) -> SubjectSettings {
        let own = self.subject(name).map(|subject| subject.settings.clone());
        let mut settings = own.unwrap_or_default().or(self.defaults());
        if self.defaults.mode == Some(SubjectMode::ReadOnlyOverride) {
            settings.mode = self.defaults.mode;
        }
        settings
    }

    /// Is called before each change instead of during the recovery, which nodes of an earlier release also apply.
    pub(in crate::metadata) fn skip_ids_of_recovery(&mut self, recovery: u32, founding: u64) {
        if recovery > self.recovery {
            // Two clusters that are restored from one backup should not assign the same ids.
            let spread = (founding as u32) % (RECOVERY_FIRST_ID / 2);
            let skipped = self.last_id.saturating_add(RECOVERY_SKIPPED_IDS);
            let first = skipped.max(recovery.saturating_mul(RECOVERY_FIRST_ID));
            self.last_id = first.saturating_add(spread);
            self.recovery = recovery;
        }
    }

    pub(super) fn count_change(&mut self) {
        self.revision += 1;
    }

    /// A copy of the subject to change, or a new one.
    pub(super) fn draft(&self, name: &SubjectName, payer: Option<&String>) -> Subject {
        match self.subject(name) {
            Some(subject) => subject.clone(),
            None => Subject::new(name.clone(), payer.cloned()),
        }
    }

    /// A subject with this schema must be stored next.
    pub(super) fn insert_schema(&mut self, schema: RegisteredSchema) {
        self.retired.remove(&schema.id);
        self.last_id = self.last_id.max(schema.id.get());
        self.by_digest.insert(schema.digest, schema.id);
        self.by_guid.insert(schema.guid, schema.id);
        for reference in &schema.references {
            self.referrers_of.insert(reference.id, schema.id);
        }
        self.schemas.insert(schema.id, schema);
    }

    /// Stores a changed subject, and retires the schemas that no version has any more.
    pub(super) fn store(&mut self, mut subject: Subject) {
        let before = self.subject(&subject.name);
        if before.map_or_else(|| subject.is_empty(), |before| *before == subject) {
            return;
        }
        let old_ids = before.map(ids_of).unwrap_or_default();
        let new_ids = ids_of(&subject);
        for id in new_ids.difference(&old_ids) {
            self.subjects_of.insert(*id, subject.name.clone());
        }
        for id in old_ids.difference(&new_ids) {
            self.subjects_of.remove(id, &subject.name);
            if self.subjects_of.get(id).next().is_none() {
                self.retire(*id);
            }
        }
        self.count_change();
        subject.revision = self.revision;
        if subject.is_empty() {
            self.subjects.remove(&subject.name);
        } else {
            self.subjects.insert(subject.name.clone(), subject);
        }
    }

    fn retire(&mut self, id: SchemaId) {
        let Some(schema) = self.schemas.remove(&id) else {
            return;
        };
        self.by_digest.remove(&schema.digest, &id);
        self.by_guid.remove(&schema.guid, &id);
        for reference in &schema.references {
            self.referrers_of.remove(&reference.id, &id);
        }
        self.retired.insert(id, schema.digest);
    }
}

fn ids_of(subject: &Subject) -> BTreeSet<SchemaId> {
    subject.versions.iter().map(|version| version.id).collect()
}

impl SubjectsImage {
    pub(in crate::metadata) fn unless_untouched(table: &SubjectTable) -> Option<Self> {
        let retired = table.retired.iter();
        (table.revision > 0).then(|| Self {
            schemas: table.schemas.values().cloned().collect(),
            subjects: table.subjects.values().cloned().collect(),
            retired: retired.map(|(id, digest)| (id.get(), *digest)).collect(),
            defaults: table.defaults(),
            last_id: table.last_id,
            recovery: table.recovery,
            revision: table.revision,
        })
    }

    pub(in crate::metadata) fn restore(self) -> Result<SubjectTable, DecodeError> {
        let mut table = SubjectTable {
            defaults: self.defaults,
            last_id: self.last_id,
            recovery: self.recovery,
            revision: self.revision,
            ..SubjectTable::default()
        };
        for (id, digest) in self.retired {
            table.retired.insert(SchemaId::new(id), digest);
        }
        for schema in self.schemas {
            table.insert_schema(schema);
        }
        for subject in self.subjects {
            let is_ascending =
                (subject.versions).is_sorted_by(|one, next| one.number < next.number);
            ensure(is_ascending, "the versions of a subject are out of order")?;
            for id in ids_of(&subject) {
                ensure(table.schemas.contains_key(&id), "a version has no schema")?;
                table.subjects_of.insert(id, subject.name.clone());
            }
            table.subjects.insert(subject.name.clone(), subject);
        }
        Ok(table)
    }
}

impl<K: Clone + Ord, V: Clone + Ord> Index<K, V> {
    fn get(&self, key: &K) -> impl Iterator<Item = &V> + use<'_, K, V> {
        self.0.get(key).into_iter().flatten()
    }

    fn insert(&mut self, key: K, value: V) {
        match self.0.get_mut(&key) {
            Some(values) => drop(values.insert(value)),
            None => drop(self.0.insert(key, BTreeSet::from([value]))),
        }
    }

    fn remove(&mut self, key: &K, value: &V) {
        let Some(values) = self.0.get_mut(key) else {
            return;
        };
        values.remove(value);
        if values.is_empty() {
            self.0.remove(key);
        }
    }
}

impl<K: Clone + Ord, V: Clone + Ord> Default for Index<K, V> {
    fn default() -> Self {
        Self(SharedMap::new())
    }
}
