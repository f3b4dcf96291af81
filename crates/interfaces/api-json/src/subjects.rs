//! Subjects of the schema registry, their versions, and their schemas.

use flotilla_client::Timestamp;
use flotilla_client::internal::subjects::{
    IdentifiedSchema, SchemaReference, Subject, SubjectSettings, SubjectVersion,
};
use serde::Serialize;
use utoipa::ToSchema;

/// A subject in a list.
#[derive(Debug, Serialize, ToSchema)]
pub struct SubjectLine {
    pub name: String,
    /// Number of versions that are not deleted.
    pub versions: usize,
    /// Number of softly deleted versions.
    pub deleted_versions: usize,
    /// The latest version that is not deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest: Option<SubjectVersionBody>,
    pub settings: SubjectSettingsBody,
}

/// A subject with all its versions.
#[derive(Debug, Serialize, ToSchema)]
pub struct RegistrySubjectBody {
    pub name: String,
    /// The oldest first, with the softly deleted ones.
    pub versions: Vec<SubjectVersionBody>,
    pub settings: SubjectSettingsBody,
}

/// The settings that apply to a subject.
#[derive(Debug, Serialize, ToSchema)]
pub struct SubjectSettingsBody {
    /// The compatibility that a new version must have, such as `BACKWARD`.
    pub compatibility: String,
    /// `READWRITE`, `READONLY`, `READONLY_OVERRIDE` or `IMPORT`.
    pub mode: String,
    /// Whether schemas are always normalized.
    pub normalize: bool,
    /// The settings that come from the defaults for all subjects.
    pub inherited: Vec<&'static str>,
}

/// A version of a subject.
#[derive(Debug, Serialize, ToSchema)]
pub struct SubjectVersionBody {
    pub subject: String,
    #[schema(minimum = 1)]
    pub version: u32,
    /// The id with which records name the schema.
    #[schema(minimum = 1)]
    pub id: u32,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    pub schema_type: String,
    /// Whether the version is softly deleted. Records with its id can still be decoded.
    pub deleted: bool,
    /// Time of registration (RFC 3339).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_at: Option<String>,
}

/// A schema of the registry.
#[derive(Debug, Serialize, ToSchema)]
pub struct RegistrySchemaBody {
    #[schema(minimum = 1)]
    pub id: u32,
    pub guid: String,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    pub schema_type: String,
    /// The text of the schema, as the registry stores it.
    pub schema: String,
    pub references: Vec<SchemaReferenceBody>,
    /// The requested version. For a request by id, all versions with this schema that the caller may describe.
    pub versions: Vec<SubjectVersionBody>,
}

/// A version that a schema refers to.
#[derive(Debug, Serialize, ToSchema)]
pub struct SchemaReferenceBody {
    /// The name of an Avro type, the path of an import, or the target of `$ref`.
    pub name: String,
    pub subject: String,
    #[schema(minimum = 1)]
    pub version: u32,
}

impl SubjectLine {
    pub fn new(subject: Subject, defaults: &SubjectSettings) -> Self {
        let settings = SubjectSettingsBody::new(&subject.settings.unwrap_or_default(), defaults);
        let (deleted, mut live): (Vec<_>, Vec<_>) = subject
            .versions
            .into_iter()
            .partition(|version| version.deleted);
        Self {
            name: subject.name,
            versions: live.len(),
            deleted_versions: deleted.len(),
            latest: live.pop().map(SubjectVersionBody::from),
            settings,
        }
    }
}

impl RegistrySubjectBody {
    pub fn new(subject: Subject, defaults: &SubjectSettings) -> Self {
        Self {
            name: subject.name,
            versions: subject.versions.into_iter().map(Into::into).collect(),
            settings: SubjectSettingsBody::new(&subject.settings.unwrap_or_default(), defaults),
        }
    }
}

impl SubjectSettingsBody {
    pub fn new(own: &SubjectSettings, defaults: &SubjectSettings) -> Self {
        let is_overridden = defaults.mode() == "READONLY_OVERRIDE";
        let own_mode = if is_overridden {
            None
        } else {
            own.mode.as_deref()
        };
        let inherited = [
            ("compatibility", own.compatibility.is_none()),
            ("mode", own_mode.is_none()),
            ("normalize", own.normalize.is_none()),
        ];
        let inherited = inherited
            .into_iter()
            .filter(|(_, is_inherited)| *is_inherited);
        let compatibility = own.compatibility.as_deref();
        Self {
            compatibility: compatibility
                .unwrap_or_else(|| defaults.compatibility())
                .to_owned(),
            mode: own_mode.unwrap_or_else(|| defaults.mode()).to_owned(),
            normalize: own.normalize.unwrap_or_else(|| defaults.normalize()),
            inherited: inherited.map(|(name, _)| name).collect(),
        }
    }
}

impl From<SubjectVersion> for SubjectVersionBody {
    fn from(version: SubjectVersion) -> Self {
        Self {
            subject: version.subject,
            version: version.version,
            id: version.id,
            schema_type: version.schema_type,
            deleted: version.deleted,
            created_at: Timestamp::from_millis(version.created_at_ms).to_rfc_3339(),
        }
    }
}

impl RegistrySchemaBody {
    pub fn new(schema: IdentifiedSchema, versions: Vec<SubjectVersion>) -> Self {
        let source = schema.source.unwrap_or_default();
        Self {
            id: schema.id,
            guid: schema.guid,
            schema_type: source.schema_type,
            schema: source.text,
            references: source.references.into_iter().map(Into::into).collect(),
            versions: versions.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<SchemaReference> for SchemaReferenceBody {
    fn from(reference: SchemaReference) -> Self {
        Self {
            name: reference.name,
            subject: reference.subject,
            version: reference.version,
        }
    }
}
