//! The commands of the schema registry. The numbers of variants and fields must never change.

use std::sync::Arc;

use flotilla_types::{FoundingId, SchemaGuid, SchemaId, SchemaType, SubjectName, Timestamp};
use minicbor::{Decode, Encode};

use super::{
    SchemaDigest, SchemaMetadata, SchemaReference, SubjectRejection, SubjectSettings, SubjectTable,
    stored,
};
use crate::metadata::apply::Effect;
use crate::metadata::{FormatLevel, MetadataChange, MetadataOutcome, MetadataState};

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SubjectCommand {
    #[n(0)]
    Register(#[n(0)] Registration),
    #[n(1)]
    Import(#[n(0)] Import),
    #[n(2)]
    Delete(#[n(0)] Deletion),
    #[n(3)]
    Configure(#[n(0)] SettingsChange),
    /// Notes that a connector writes records with the schemas of an existing subject.
    #[n(4)]
    AddConnector(#[cbor(n(0), with = "stored")] SubjectName, #[n(1)] String),
}

/// A schema that the proposer has parsed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NewSchema {
    #[n(0)]
    pub digest: SchemaDigest,
    #[cbor(n(1), with = "stored")]
    pub schema_type: SchemaType,
    #[cbor(n(2), with = "stored")]
    pub text: Arc<str>,
    #[n(3)]
    pub references: Vec<SchemaReference>,
    #[n(4)]
    pub metadata: Option<Box<SchemaMetadata>>,
}

/// Adds the next version of a subject.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Registration {
    #[cbor(n(0), with = "stored")]
    pub subject: SubjectName,
    /// The revision of the subject with which the schema was compared.
    #[n(1)]
    pub revision: u64,
    #[n(2)]
    pub schema: NewSchema,
    /// `None` for administrators.
    #[n(3)]
    pub payer: Option<String>,
    #[cbor(n(4), with = "stored")]
    pub now: Timestamp,
}

/// Adds a version of another registry. Repeating it changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Import {
    #[cbor(n(0), with = "stored")]
    pub subject: SubjectName,
    #[n(1)]
    pub schema: NewSchema,
    #[cbor(n(2), with = "stored")]
    pub id: SchemaId,
    #[cbor(n(3), with = "stored")]
    pub guid: Option<SchemaGuid>,
    /// `None` is the version that has this id, or else the next one.
    #[n(4)]
    pub version: Option<u32>,
    #[n(5)]
    pub is_deleted: bool,
    /// If false, ids are left free for later imports from the same registry.
    #[n(6)]
    pub requires_import_mode: bool,
    #[cbor(n(7), with = "stored")]
    pub now: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Deletion {
    #[cbor(n(0), with = "stored")]
    pub subject: SubjectName,
    /// The revision of the subject from which the versions were selected.
    #[n(1)]
    pub revision: u64,
    #[n(2)]
    pub versions: Vec<u32>,
    #[n(3)]
    pub is_permanent: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SettingsChange {
    /// `None` for the defaults.
    #[cbor(n(0), with = "stored")]
    pub subject: Option<SubjectName>,
    #[n(1)]
    pub set: SubjectSettings,
    /// Resets all settings but the mode.
    #[n(2)]
    pub resets_compatibility: bool,
    #[n(3)]
    pub resets_mode: bool,
    /// Allows the mode for imports even if there are versions.
    #[n(4)]
    pub is_forced: bool,
    /// `None` for administrators.
    #[n(5)]
    pub payer: Option<String>,
}

impl SubjectCommand {
    /// The format level that these commands need.
    pub const LEVEL: FormatLevel = FormatLevel::new(3);
    /// From this format level on, schemas and settings can have metadata.
    pub const METADATA_LEVEL: FormatLevel = FormatLevel::new(4);

    pub fn has_metadata(&self) -> bool {
        match self {
            Self::Register(Registration { schema, .. }) | Self::Import(Import { schema, .. }) => {
                schema.metadata.is_some()
            }
            Self::Configure(change) => change.set.has_metadata(),
            Self::Delete(_) | Self::AddConnector(..) => false,
        }
    }
}

impl MetadataState {
    pub(in crate::metadata) fn subjects_to_change(&self) -> SubjectTable {
        let mut table = SubjectTable::clone(&self.subjects);
        table.skip_ids_of_recovery(
            self.last_recovery(),
            self.founding.map_or(0, FoundingId::get),
        );
        table
    }

    /// Keeps the table, unless [`Self::subjects_to_change`] has made its only change.
    pub(in crate::metadata) fn keep_subjects(&mut self, table: SubjectTable) {
        if table.revision() != self.subjects.revision() {
            self.subjects = Arc::new(table);
        }
    }

    /// Works on a copy, which shares its contents, so that a rejection changes nothing.
    pub(in crate::metadata) fn apply_subject_command(
        &mut self,
        command: &SubjectCommand,
    ) -> Effect {
        if self.is_restoring_cluster() {
            return Err(SubjectRejection::Restoring.into());
        }
        let mut table = self.subjects_to_change();
        let revision = table.revision();
        match command {
            SubjectCommand::Register(registration) => table.register(registration)?,
            SubjectCommand::Import(import) => table.import(import)?,
            SubjectCommand::Delete(deletion) => {
                self.refuse_deletion_in_use(deletion)?;
                table.delete(deletion)?;
            }
            SubjectCommand::Configure(change) => table.configure(change)?,
            SubjectCommand::AddConnector(subject, connector) => {
                table.add_connector(subject, connector, &self.work)?;
            }
        }
        if table.revision() == revision {
            return Ok((MetadataOutcome::DoneTogether, None));
        }
        table.refuse_excess(&self.subjects, self.totals().schema_bytes)?;
        self.subjects = Arc::new(table);
        Ok((
            MetadataOutcome::DoneTogether,
            Some(MetadataChange::Subjects),
        ))
    }
}
