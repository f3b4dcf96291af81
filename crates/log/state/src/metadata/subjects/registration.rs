//! Adds versions to subjects, and changes their settings.

use flotilla_types::{SchemaGuid, SchemaId, SubjectMode, SubjectName};

use super::{
    Import, NewSchema, RegisteredSchema, Registration, SchemaDigest, SettingsChange, Subject,
    SubjectRejection, SubjectSettings, SubjectTable, SubjectVersion,
};
use crate::metadata::{WorkKind, WorkTable};

/// The distance between the ids of a registry that is still in use and those that this one assigns.
const IDS_LEFT_FOR_IMPORTS: u32 = 1_000_000;

impl SubjectTable {
    pub(super) fn register(&mut self, registration: &Registration) -> Result<(), SubjectRejection> {
        let payer = registration.payer.as_ref();
        let mut subject = self.draft(&registration.subject, payer);
        require_revision(&subject, registration.revision)?;
        self.require_mode(&subject.name, |mode| mode == SubjectMode::ReadWrite)?;
        let schema = &registration.schema;
        self.require_references(schema, false)?;
        let known = self.ids_with_digest(schema.digest).next();
        let id = match known {
            Some(id) => id,
            None => {
                let id = self.next_id()?;
                self.insert_schema(identified(schema, id, None, payer));
                id
            }
        };
        subject.add(SubjectVersion {
            number: subject.next_number(),
            id,
            is_deleted: false,
            created_at: registration.now,
        })?;
        self.store(subject);
        Ok(())
    }

    pub(super) fn import(&mut self, import: &Import) -> Result<(), SubjectRejection> {
        let mut subject = self.draft(&import.subject, None);
        self.require_meaning(import.id, import.schema.digest)?;
        if import.find_in(&subject).is_some() {
            return Ok(());
        }
        if import.requires_import_mode {
            self.require_mode(&subject.name, |mode| mode == SubjectMode::Import)?;
        }
        let number = import.version.unwrap_or_else(|| subject.next_number());
        require_free(&subject, number)?;
        self.require_references(&import.schema, true)?;
        if !import.requires_import_mode {
            let last_free = import.id.get().saturating_add(IDS_LEFT_FOR_IMPORTS);
            self.last_id = self.last_id.max(last_free);
        }
        self.adopt(identified(&import.schema, import.id, import.guid, None))?;
        subject.add(SubjectVersion {
            number,
            id: import.id,
            is_deleted: import.is_deleted,
            created_at: import.now,
        })?;
        self.store(subject);
        Ok(())
    }

    pub(super) fn configure(&mut self, change: &SettingsChange) -> Result<(), SubjectRejection> {
        let Some(name) = &change.subject else {
            let has_versions = self.subjects().any(has_live_version);
            let defaults =
                change.applied_to(self.defaults(), self.defaults.mode(), has_versions)?;
            if defaults != self.defaults {
                self.defaults = defaults;
                self.count_change();
            }
            return Ok(());
        };
        let mut subject = self.draft(name, change.payer.as_ref());
        let mode = self.settings_of(name).mode();
        let has_versions = has_live_version(&subject);
        subject.settings = change.applied_to(subject.settings, mode, has_versions)?;
        self.store(subject);
        Ok(())
    }

    /// Also forgets the connectors that no longer exist.
    pub(super) fn add_connector(
        &mut self,
        name: &SubjectName,
        connector: &str,
        work: &WorkTable,
    ) -> Result<(), SubjectRejection> {
        let mut subject = self.require_subject(name, true)?.clone();
        let existing = work.of_kind(WorkKind::Connector);
        subject.connectors = existing
            .map(|(id, _)| id.name.as_str())
            .filter(|other| *other == connector || subject.has_connector(other))
            .map(str::to_owned)
            .collect();
        self.store(subject);
        Ok(())
    }

    /// Adds a schema with the id that another registry gave it, unless it is here already.
    pub(super) fn adopt(&mut self, schema: RegisteredSchema) -> Result<(), SubjectRejection> {
        self.require_meaning(schema.id, schema.digest)?;
        if let Some(present) = self.schema(schema.id) {
            // Records of the other registry can name the schema by its GUID.
            if present.guid != schema.guid && schema.guid != schema.digest.to_guid() {
                let id = schema.id;
                return Err(SubjectRejection::OtherGuid { id });
            }
            return Ok(());
        }
        let namesake = self.ids_with_guid(schema.guid).next();
        let namesake = namesake.and_then(|id| self.schema(id));
        if namesake.is_some_and(|other| other.digest != schema.digest) {
            return Err(SubjectRejection::GuidTaken { guid: schema.guid });
        }
        self.insert_schema(schema);
        Ok(())
    }

    pub(super) fn require_mode(
        &self,
        subject: &SubjectName,
        is_allowed: fn(SubjectMode) -> bool,
    ) -> Result<(), SubjectRejection> {
        let mode = self.settings_of(subject).mode();
        if is_allowed(mode) {
            return Ok(());
        }
        let subject = Some(subject.clone());
        Err(SubjectRejection::WrongMode { subject, mode })
    }

    /// Fails if the id has or had another meaning.
    fn require_meaning(&self, id: SchemaId, digest: SchemaDigest) -> Result<(), SubjectRejection> {
        let present = self.schema(id).map(|schema| &schema.digest);
        match present.or_else(|| self.retired.get(&id)) {
            Some(own) if *own != digest => Err(SubjectRejection::IdTaken { id }),
            Some(_) | None => Ok(()),
        }
    }

    /// The versions that the proposer has found may have been deleted since.
    fn require_references(
        &self,
        schema: &NewSchema,
        includes_deleted: bool,
    ) -> Result<(), SubjectRejection> {
        for reference in &schema.references {
            let version = Some(reference.version);
            match self.require_version(&reference.subject, version, includes_deleted) {
                Ok(version) if version.id == reference.id => {}
                Ok(_) | Err(_) => {
                    let subject = reference.subject.clone();
                    return Err(SubjectRejection::Changed { subject });
                }
            }
        }
        Ok(())
    }

    fn next_id(&self) -> Result<SchemaId, SubjectRejection> {
        if self.last_id >= SchemaId::MAX.get() {
            return Err(SubjectRejection::IdsExhausted);
        }
        Ok(SchemaId::new(self.last_id + 1))
    }
}

impl Import {
    /// The version that this import has added, or would repeat.
    pub fn find_in<'a>(&self, subject: &'a Subject) -> Option<&'a SubjectVersion> {
        let mut newest_first = subject.versions.iter().rev();
        newest_first.find(|version| {
            version.id == self.id
                && match self.version {
                    Some(number) => number == version.number,
                    None => version.is_deleted == self.is_deleted,
                }
        })
    }
}

impl SettingsChange {
    /// `mode` is the one in effect.
    fn applied_to(
        &self,
        mut settings: SubjectSettings,
        mode: SubjectMode,
        has_versions: bool,
    ) -> Result<SubjectSettings, SubjectRejection> {
        let changes_compatibility = self.resets_compatibility
            || self.set.compatibility.is_some()
            || self.set.normalizes.is_some()
            || self.set.has_metadata();
        if changes_compatibility && mode.is_read_only() && self.set.mode.is_none() {
            let subject = self.subject.clone();
            return Err(SubjectRejection::WrongMode { subject, mode });
        }
        let starts_import =
            self.set.mode == Some(SubjectMode::Import) && mode != SubjectMode::Import;
        if starts_import && has_versions && !self.is_forced {
            return Err(SubjectRejection::NotEmptyForImport);
        }
        if self.resets_compatibility {
            settings = SubjectSettings {
                mode: settings.mode,
                ..SubjectSettings::default()
            };
        }
        if self.resets_mode {
            settings.mode = None;
        }
        settings = self.set.clone().or(settings);
        settings
            .default_metadata
            .take_if(|metadata| metadata.is_empty());
        settings
            .override_metadata
            .take_if(|metadata| metadata.is_empty());
        Ok(settings)
    }
}

pub(super) fn require_revision(subject: &Subject, revision: u64) -> Result<(), SubjectRejection> {
    if subject.revision == revision {
        return Ok(());
    }
    let subject = subject.name.clone();
    Err(SubjectRejection::Changed { subject })
}

pub(super) fn require_free(subject: &Subject, number: u32) -> Result<(), SubjectRejection> {
    match subject.version(number) {
        None => Ok(()),
        Some(version) => Err(SubjectRejection::VersionTaken {
            subject: subject.name.clone(),
            version: number,
            id: version.id,
        }),
    }
}

fn has_live_version(subject: &Subject) -> bool {
    subject.live_versions().next().is_some()
}

fn identified(
    schema: &NewSchema,
    id: SchemaId,
    guid: Option<SchemaGuid>,
    payer: Option<&String>,
) -> RegisteredSchema {
    RegisteredSchema {
        id,
        guid: guid.unwrap_or_else(|| schema.digest.to_guid()),
        digest: schema.digest,
        schema_type: schema.schema_type,
        text: schema.text.clone(),
        references: schema.references.clone(),
        payer: payer.cloned(),
        metadata: schema.metadata.clone(),
    }
}
