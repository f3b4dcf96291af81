//! The errors of the registry, with Confluent's numbers.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use flotilla_client::{ClientError, ErrorCode, ErrorReason};
use flotilla_types::SubjectName;

use super::parameters::Version;
use crate::middleware::error_numbers::ErrorNumber;
use crate::problem::Problem;

const REFERENCED: &str = "One or more references exist to the schema";

/// The `error_code` of a response. Its first three digits are the status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub(super) enum Number {
    NotAcceptable = 406,
    Incompatible = 409,
    Unprocessable = 422,
    Denied = 40301,
    SubjectNotFound = 40401,
    VersionNotFound = 40402,
    SchemaNotFound = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    NoCompatibility = 40408,
    NoMode = 40409,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidCompatibility = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    Referenced = 42206,
    InvalidSubject = 42208,
    Store = 50001,
    Timeout = 50002,
    UnknownLeader = 50004,
}

/// A refused request.
#[derive(Debug)]
pub(super) struct RegistryError {
    /// Without a number, the status of the problem applies.
    number: Option<Number>,
    problem: Problem,
}

impl Number {
    fn of(error: &ClientError) -> Option<Self> {
        if error.exceeded_quota().is_some() {
            return None;
        }
        Some(match (error.code(), error.reason()) {
            (_, Some(ErrorReason::SubjectNotFound)) => Self::SubjectNotFound,
            (_, Some(ErrorReason::VersionNotFound)) => Self::VersionNotFound,
            (_, Some(ErrorReason::SubjectSoftDeleted)) => Self::SubjectSoftDeleted,
            (_, Some(ErrorReason::SubjectNotSoftDeleted)) => Self::SubjectNotSoftDeleted,
            (_, Some(ErrorReason::VersionSoftDeleted)) => Self::VersionSoftDeleted,
            (_, Some(ErrorReason::VersionNotSoftDeleted)) => Self::VersionNotSoftDeleted,
            (_, Some(ErrorReason::VersionReferenced)) => Self::Referenced,
            (_, Some(ErrorReason::NotPermittedForSubject))
            | (ErrorCode::ConfigInvalid | ErrorCode::CoordinatorFull, _) => Self::NotPermitted,
            (ErrorCode::UnknownSchema, _) => Self::SchemaNotFound,
            (ErrorCode::SchemaInvalid, _) => Self::InvalidSchema,
            (ErrorCode::SchemaIncompatible, _) => Self::Incompatible,
            (ErrorCode::InvalidArgument, _) => Self::Unprocessable,
            (ErrorCode::PermissionDenied, _) => Self::Denied,
            // Clients take the status 409 for an incompatible schema, but this request can be repeated.
            (ErrorCode::VersionConflict | ErrorCode::CorruptData | ErrorCode::Internal, _) => {
                Self::Store
            }
            (ErrorCode::ResultUnknown | ErrorCode::Timeout, _) => Self::Timeout,
            (ErrorCode::LeaderNotAvailable | ErrorCode::NotLeader, _) => Self::UnknownLeader,
            _ => return None,
        })
    }

    fn status(self) -> StatusCode {
        let number = self as u16;
        let status = if number < 1_000 { number } else { number / 100 };
        StatusCode::from_u16(status).expect("invariant: a number begins with a status")
    }

    /// The nearest code, for metrics.
    const fn code(self) -> ErrorCode {
        match self {
            Self::SubjectNotFound
            | Self::VersionNotFound
            | Self::SchemaNotFound
            | Self::NoCompatibility
            | Self::NoMode => ErrorCode::UnknownSchema,
            Self::InvalidSchema => ErrorCode::SchemaInvalid,
            _ => ErrorCode::InvalidArgument,
        }
    }
}

impl RegistryError {
    pub(super) fn new(number: Number, message: impl Into<String>) -> Self {
        Self {
            number: Some(number),
            problem: Problem::of_code(number.code(), message.into()),
        }
    }

    pub(super) fn subject_not_found(subject: &SubjectName) -> Self {
        Self::new(Number::SubjectNotFound, subject_not_found(subject))
    }

    pub(super) fn version_not_found(version: Version) -> Self {
        Self::new(Number::VersionNotFound, version_not_found(version))
    }

    /// The error of a call about a subject. Scripts compare some messages, so these are Confluent's.
    pub(super) fn about(error: ClientError, subject: &SubjectName, version: Version) -> Self {
        const SOFT: &str = "was soft deleted.Set permanent=true to delete permanently";
        const NOT_SOFT: &str = "was not deleted first before being permanently deleted";
        let mut error = Self::from(error);
        let message = match error.number {
            Some(Number::SubjectNotFound) => subject_not_found(subject),
            Some(Number::VersionNotFound) => version_not_found(version),
            Some(Number::SchemaNotFound) => "Schema not found".to_owned(),
            Some(Number::SubjectSoftDeleted) => format!("Subject '{subject}' {SOFT}"),
            Some(Number::SubjectNotSoftDeleted) => format!("Subject '{subject}' {NOT_SOFT}"),
            Some(Number::VersionSoftDeleted) => {
                format!("Subject '{subject}' Version {version} {SOFT}")
            }
            Some(Number::VersionNotSoftDeleted) => {
                format!("Subject '{subject}' Version {version} {NOT_SOFT}")
            }
            Some(Number::Referenced) => format!("{REFERENCED}: {}", error.problem.detail()),
            Some(Number::Incompatible) => format!(
                "Schema being registered is incompatible with an earlier schema: {}",
                error.problem.detail()
            ),
            _ => return error,
        };
        error.problem = error.problem.with_detail(message);
        error
    }

    /// The error of a soft deletion of one version. Its message needs no details, because `/referencedby` lists them.
    pub(super) fn about_soft_deletion(
        error: ClientError,
        subject: &SubjectName,
        number: u32,
    ) -> Self {
        if Number::of(&error) != Some(Number::Referenced) {
            return Self::about(error, subject, Version::Number(number));
        }
        let key = format!("{{magic=1,keytype=SCHEMA,subject={subject},version={number}}}");
        Self::new(Number::Referenced, format!("{REFERENCED} {key}."))
    }
}

impl From<ClientError> for RegistryError {
    fn from(error: ClientError) -> Self {
        Self {
            number: Number::of(&error),
            problem: error.into(),
        }
    }
}

impl From<Problem> for RegistryError {
    fn from(problem: Problem) -> Self {
        Self {
            number: None,
            problem,
        }
    }
}

impl IntoResponse for RegistryError {
    fn into_response(self) -> Response {
        let mut response = self.problem.into_response();
        if let Some(number) = self.number {
            *response.status_mut() = number.status();
            response.extensions_mut().insert(ErrorNumber(number as u16));
        }
        response
    }
}

/// A field that the broker always sets.
pub(super) fn required<T>(field: Option<T>) -> Result<T, RegistryError> {
    field.ok_or_else(|| {
        let detail = "the response of the broker is incomplete".to_owned();
        Problem::of_code(ErrorCode::Internal, detail).into()
    })
}

fn subject_not_found(subject: &SubjectName) -> String {
    format!("Subject '{subject}' not found.")
}

fn version_not_found(version: Version) -> String {
    format!("Version {version} not found.")
}
