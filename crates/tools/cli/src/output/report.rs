//! Errors as text and as JSON.

use serde::Serialize;

use super::{Output, OutputFormat};
use crate::error::CommandError;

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

impl Output {
    /// Prints the error and its hint to stderr.
    pub(crate) fn report(&mut self, error: &CommandError, format: OutputFormat) {
        self.report_without_hint(error, format);
        if let (OutputFormat::Table, Some(hint)) = (format, error.hint()) {
            self.note(format_args!("hint: {hint}"));
        }
    }

    /// Prints the error without its hint. For repeated errors, because the first one had the hint.
    pub(crate) fn report_without_hint(&mut self, error: &CommandError, format: OutputFormat) {
        match format {
            OutputFormat::Table => {
                let message = match error {
                    CommandError::Check { message } => message.clone(),
                    // A line end in a quoted value must not look like the start of another message.
                    error => error.message().replace('\n', "\n  "),
                };
                self.note(format_args!("error: {message} [{}]", error.code()));
            }
            OutputFormat::Json => {
                let body = ErrorJson {
                    code: error.code(),
                    message: error.message(),
                    definite: error.is_definite(),
                    retryable: error.is_retryable(),
                    hint: error.hint(),
                };
                self.note(serde_json::json!({ "error": body }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_client::{ApiError, ErrorCode};

    use super::*;
    use crate::Exit;
    use crate::output::Captured;

    fn refused() -> CommandError {
        let source = ApiError::new(ErrorCode::TopicExists, "there is a topic orders");
        CommandError::cluster("create topic orders")(source.into())
    }

    #[test]
    fn text_error_has_message_code_and_hint() {
        let (mut output, captured) = Captured::new();
        output.report(&refused(), OutputFormat::Table);
        assert_eq!(
            captured.notes(),
            "error: cannot create topic orders: there is a topic orders [TOPIC_EXISTS]\n\
             hint: --if-not-exists accepts an existing topic\n"
        );
        assert_eq!(captured.data(), "");
        assert_eq!(refused().exit(), Exit::Conflict);
    }

    #[test]
    fn json_error_is_an_object_on_stderr() {
        let (mut output, captured) = Captured::new();
        output.report(&refused(), OutputFormat::Json);
        let printed: serde_json::Value = serde_json::from_str(&captured.notes()).unwrap();
        assert_eq!(printed["error"]["code"], "TOPIC_EXISTS");
        assert_eq!(printed["error"]["definite"], true);
        assert_eq!(printed["error"]["retryable"], false);
        assert_eq!(captured.data(), "");
    }
}
