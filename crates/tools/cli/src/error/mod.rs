//! Errors of commands, and their output as text and JSON.

use std::io;
use std::path::Path;

use flotilla_client::ClientError;
use flotilla_types::{ErrorChain, ErrorCode};
use serde::Serialize;

use crate::Exit;
use crate::hint;
use crate::output::{Output, OutputFormat};
use crate::records::InputFault;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The cluster refused the request or could not be reached.
    #[error("cannot {doing}")]
    Cluster {
        /// In the infinitive: `create topic orders`.
        doing: String,
        #[source]
        source: Box<ClientError>,
        /// A more specific hint than that of the error code.
        hint: Option<&'static str>,
    },
    /// Invalid arguments that clap does not detect.
    #[error("{message}")]
    Usage { message: String },
    /// A file with invalid content.
    #[error("{message}")]
    File { message: String },
    /// A file that would be overwritten.
    #[error("the file {name} already exists")]
    Exists { name: String },
    /// A file that cannot be written.
    #[error("cannot write {name}")]
    Save {
        name: String,
        #[source]
        source: io::Error,
    },
    /// A line of the input that is not a valid record.
    #[error("invalid record in line {line} of the input")]
    Input {
        line: u64,
        #[source]
        source: InputFault,
    },
    #[error("cannot read {name}")]
    Read {
        name: String,
        #[source]
        source: io::Error,
    },
    #[error("cannot write the output")]
    Write(#[source] io::Error),
    /// The command was completed, but a check of the result failed.
    #[error("{message}")]
    Check { message: String },
    #[error("interrupted")]
    Interrupted,
}

/// An error in JSON mode.
#[derive(Serialize)]
struct ErrorJson {
    code: &'static str,
    message: String,
    definite: bool,
    retryable: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<&'static str>,
}

impl Failure {
    /// For `map_err`: adds the operation that failed.
    pub(crate) fn cluster(doing: impl Into<String>) -> impl FnOnce(ClientError) -> Self {
        let doing = doing.into();
        move |source| Self::Cluster {
            doing,
            source: Box::new(source),
            hint: None,
        }
    }

    /// Like [`Self::cluster`], with a hint for errors with this code.
    pub(crate) fn cluster_with_hint(
        doing: impl Into<String>,
        code: ErrorCode,
        hint: &'static str,
    ) -> impl FnOnce(ClientError) -> Self {
        let doing = doing.into();
        move |source| Self::Cluster {
            hint: (source.code() == code).then_some(hint),
            doing,
            source: Box::new(source),
        }
    }

    /// For `map_err`.
    pub(crate) fn cannot_read(path: &Path) -> impl FnOnce(io::Error) -> Self {
        |source| Self::Read {
            name: path.display().to_string(),
            source,
        }
    }

    /// For `map_err`.
    pub(crate) fn cannot_write(path: &Path) -> impl FnOnce(io::Error) -> Self {
        |source| Self::Save {
            name: path.display().to_string(),
            source,
        }
    }

    /// Like [`Self::cannot_write`], for a file that must not exist.
    pub(crate) fn cannot_create(path: &Path) -> impl FnOnce(io::Error) -> Self {
        |source| match source.kind() {
            io::ErrorKind::AlreadyExists => Self::Exists {
                name: path.display().to_string(),
            },
            _ => Self::cannot_write(path)(source),
        }
    }

    pub(crate) fn file(message: impl Into<String>) -> Self {
        Self::File {
            message: message.into(),
        }
    }

    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::Usage {
            message: message.into(),
        }
    }

    pub(crate) fn exit(&self) -> Exit {
        match self {
            Self::Cluster { source, .. } => Exit::of(source.code()),
            Self::Usage { .. } | Self::File { .. } => Exit::Usage,
            Self::Exists { .. } => Exit::Conflict,
            Self::Input { .. }
            | Self::Read { .. }
            | Self::Save { .. }
            | Self::Write(_)
            | Self::Check { .. } => Exit::Failed,
            Self::Interrupted => Exit::Interrupted,
        }
    }

    /// Whether the reader of stdout has ended, as `head` does. This is not an error.
    pub(crate) fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Write(source) if source.kind() == io::ErrorKind::BrokenPipe)
    }

    /// Prints the error and its hint to stderr.
    pub(crate) fn report(&self, output: &mut Output, format: OutputFormat) {
        self.report_without_hint(output, format);
        if let (OutputFormat::Table, Some(hint)) = (format, self.hint()) {
            output.note(format_args!("hint: {hint}"));
        }
    }

    /// Prints the error without its hint. For repeated errors, because the first one had the hint.
    pub(crate) fn report_without_hint(&self, output: &mut Output, format: OutputFormat) {
        match format {
            OutputFormat::Table => {
                output.note(format_args!("error: {} [{}]", self.message(), self.code()));
            }
            OutputFormat::Json => {
                let error = ErrorJson {
                    code: self.code(),
                    message: self.message(),
                    definite: self.is_definite(),
                    retryable: self.is_retryable(),
                    hint: self.hint(),
                };
                output.note_json(&serde_json::json!({ "error": error }));
            }
        }
    }

    /// This error and its causes in one line.
    pub(crate) fn message(&self) -> String {
        ErrorChain(self).to_string()
    }

    fn code(&self) -> &'static str {
        match self {
            Self::Cluster { source, .. } => source.code().as_str(),
            Self::Usage { .. } => "USAGE",
            Self::Input { .. } => "INPUT_MALFORMED",
            Self::File { .. } => "FILE_INVALID",
            Self::Exists { .. } => "FILE_EXISTS",
            Self::Read { .. } | Self::Save { .. } | Self::Write(_) => "IO",
            Self::Check { .. } => "CHECK_FAILED",
            Self::Interrupted => "INTERRUPTED",
        }
    }

    fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Cluster { source, hint, .. } => hint
                .or_else(|| hint::about_encryption(&self.message()))
                .or_else(|| hint::of(source.code())),
            Self::Usage { .. } => Some("--help shows the arguments"),
            Self::Exists { .. } => Some("--force overwrites the file"),
            Self::Input { .. } => Some("--on-error skip skips invalid lines"),
            Self::File { .. }
            | Self::Read { .. }
            | Self::Save { .. }
            | Self::Write(_)
            | Self::Check { .. }
            | Self::Interrupted => None,
        }
    }

    fn is_definite(&self) -> bool {
        match self {
            Self::Cluster { source, .. } => source.is_definite(),
            Self::Usage { .. }
            | Self::File { .. }
            | Self::Exists { .. }
            | Self::Input { .. }
            | Self::Read { .. } => true,
            Self::Save { .. } | Self::Write(_) | Self::Check { .. } | Self::Interrupted => false,
        }
    }

    fn is_retryable(&self) -> bool {
        match self {
            Self::Cluster { source, .. } => source.is_retryable(),
            Self::Usage { .. }
            | Self::File { .. }
            | Self::Exists { .. }
            | Self::Input { .. }
            | Self::Read { .. }
            | Self::Save { .. }
            | Self::Write(_)
            | Self::Check { .. } => false,
            Self::Interrupted => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_client::ApiError;

    use super::*;
    use crate::output::Captured;

    fn refused() -> Failure {
        let source = ApiError::new(ErrorCode::TopicExists, "there is a topic orders");
        Failure::cluster("create topic orders")(source.into())
    }

    #[test]
    fn people_get_the_message_the_code_and_a_hint() {
        let (mut output, captured) = Captured::new();
        refused().report(&mut output, OutputFormat::Table);
        assert_eq!(
            captured.notes(),
            "error: cannot create topic orders: there is a topic orders [TOPIC_EXISTS]\n\
             hint: --if-not-exists accepts an existing topic\n"
        );
        assert_eq!(captured.data(), "");
        assert_eq!(refused().exit(), Exit::Conflict);
    }

    #[test]
    fn programs_get_an_object_on_stderr() {
        let (mut output, captured) = Captured::new();
        refused().report(&mut output, OutputFormat::Json);
        let told: serde_json::Value = serde_json::from_str(&captured.notes()).unwrap();
        assert_eq!(told["error"]["code"], "TOPIC_EXISTS");
        assert_eq!(told["error"]["definite"], true);
        assert_eq!(told["error"]["retryable"], false);
        assert_eq!(captured.data(), "");
    }

    #[test]
    fn a_broken_pipe_is_told_from_other_write_errors() {
        assert!(Failure::Write(io::ErrorKind::BrokenPipe.into()).is_broken_pipe());
        assert!(!Failure::Write(io::ErrorKind::StorageFull.into()).is_broken_pipe());
    }
}
