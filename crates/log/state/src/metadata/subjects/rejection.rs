//! Why the registry refuses a request.

use flotilla_types::{
    ErrorCode, SchemaGuid, SchemaId, SubjectMode, SubjectName, TopicName, WorkName,
};

use crate::limits::{CLUSTER_SCHEMA_BYTES_MAX, PRINCIPAL_SCHEMA_BYTES_MAX, SUBJECT_VERSIONS_MAX};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubjectRejection {
    #[error("subject {subject} has changed in the meantime: retry the request")]
    Changed { subject: SubjectName },
    #[error(
        "the schema registry cannot be changed while the cluster is restored: wait, or run `flotilla restore --cancel`"
    )]
    Restoring,
    #[error("there is no subject {subject}")]
    UnknownSubject { subject: SubjectName },
    #[error("subject {subject} has no version {version}")]
    UnknownVersion { subject: SubjectName, version: u32 },
    #[error("subject {subject} is already softly deleted: delete it permanently to remove it")]
    SubjectSoftDeleted { subject: SubjectName },
    #[error("subject {subject} has versions that are not deleted: delete it softly first")]
    SubjectNotSoftDeleted { subject: SubjectName },
    #[error(
        "version {version} of subject {subject} is already softly deleted: delete it permanently to remove it"
    )]
    VersionSoftDeleted { subject: SubjectName, version: u32 },
    #[error("version {version} of subject {subject} is not deleted: delete it softly first")]
    VersionNotSoftDeleted { subject: SubjectName, version: u32 },
    #[error(
        "the schema with id {by} refers to version {version} of subject {subject}: delete the versions of that schema {}first",
        if *is_deleted { "permanently " } else { "" }
    )]
    Referenced {
        subject: SubjectName,
        version: u32,
        by: SchemaId,
        is_deleted: bool,
    },
    #[error(
        "{} has the mode {mode}, which does not allow this change: change the mode first",
        subject.as_ref().map_or_else(|| "the registry".to_owned(), |name| format!("subject {name}"))
    )]
    WrongMode {
        subject: Option<SubjectName>,
        mode: SubjectMode,
    },
    #[error("the mode IMPORT is for subjects without versions: delete them, or force the change")]
    NotEmptyForImport,
    #[error(
        "the id {id} has or had another schema in this cluster, and an id never changes its meaning: use a cluster whose \
         registry has not used this id"
    )]
    IdTaken { id: SchemaId },
    #[error("the GUID {guid} belongs to another schema in this cluster")]
    GuidTaken { guid: SchemaGuid },
    #[error(
        "the schema with id {id} has another GUID in this cluster, so headers with the new one could not be read"
    )]
    OtherGuid { id: SchemaId },
    #[error(
        "version {version} of subject {subject} has the schema with id {id} in this cluster: delete it permanently first"
    )]
    VersionTaken {
        subject: SubjectName,
        version: u32,
        id: SchemaId,
    },
    #[error(
        "topic {topic} validates its records with subject {subject}, and they must stay readable: delete the topic, or turn \
         its validation off first"
    )]
    UsedByTopic {
        subject: SubjectName,
        topic: TopicName,
    },
    #[error(
        "connector {connector} writes records with subject {subject}, and they must stay readable: delete the connector first"
    )]
    UsedByConnector {
        subject: SubjectName,
        connector: WorkName,
    },
    #[error(
        "subject {subject} has no room for another version; the maximum is {SUBJECT_VERSIONS_MAX}: delete unused ones permanently"
    )]
    TooManyVersions { subject: SubjectName },
    #[error(
        "all schemas of this cluster would have {bytes} bytes; the maximum is {CLUSTER_SCHEMA_BYTES_MAX}: delete unused \
         subjects permanently"
    )]
    ClusterFull { bytes: usize },
    #[error(
        "the schemas of {principal} would have {bytes} bytes; the maximum for one principal is {PRINCIPAL_SCHEMA_BYTES_MAX}: \
         delete unused subjects permanently"
    )]
    ShareUsedUp { principal: String, bytes: usize },
    #[error(
        "the schemas of the records cannot be restored, because {reason}. `restore --topic TOPIC --without-subjects` restores only the records"
    )]
    NotRestorable { reason: Box<Self> },
    #[error("all ids of schemas are used in this cluster: import the subjects into a new one")]
    IdsExhausted,
}

impl SubjectRejection {
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::Changed { .. } => ErrorCode::VersionConflict,
            Self::Restoring => ErrorCode::Overloaded,
            Self::UnknownSubject { .. }
            | Self::UnknownVersion { .. }
            | Self::SubjectSoftDeleted { .. }
            | Self::SubjectNotSoftDeleted { .. }
            | Self::VersionSoftDeleted { .. }
            | Self::VersionNotSoftDeleted { .. } => ErrorCode::UnknownSchema,
            _ => ErrorCode::InvalidArgument,
        }
    }
}
