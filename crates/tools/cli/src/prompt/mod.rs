//! Prompts for missing arguments.
//!
//! Commands prompt only if stdin and stderr are terminals and `--no-input` is not given. Otherwise a missing argument
//! is an error, so a script never hangs. Questions are written to stderr, like everything that is not data.

mod ask;
mod confirmation;

use std::fmt::Display;

pub(crate) use ask::Ask;
#[cfg(test)]
pub(crate) use ask::Scripted;
pub(crate) use ask::Terminal;
pub(crate) use confirmation::Confirmation;

use crate::Output;
use crate::error::CommandError;

/// Maximum number of attempts to reply to a question.
const ATTEMPTS_MAX: usize = 3;

/// Asks questions if there is a user.
pub(crate) struct Prompt<'a> {
    user: Option<&'a mut (dyn Ask + 'static)>,
    output: &'a mut Output,
    usage: &'static str,
}

/// For a command with this usage line.
pub(crate) fn prompt<'a>(
    user: &'a mut Option<Box<dyn Ask>>,
    output: &'a mut Output,
    usage: &'static str,
) -> Prompt<'a> {
    Prompt::new(user.as_deref_mut(), output).with_usage(usage)
}

impl<'a> Prompt<'a> {
    pub(crate) fn new(user: Option<&'a mut (dyn Ask + 'static)>, output: &'a mut Output) -> Self {
        Self {
            user,
            output,
            usage: "",
        }
    }

    /// Sets the usage line for the error about a missing argument.
    pub(crate) fn with_usage(self, usage: &'static str) -> Self {
        Self { usage, ..self }
    }

    /// Writes a line to stderr, even without a user.
    pub(crate) fn note(&mut self, text: impl Display) {
        self.output.note(text);
    }

    pub(crate) fn has_user(&self) -> bool {
        self.user.is_some()
    }

    /// The value from the command line, or else the reply of the user.
    ///
    /// `argument` is the name in the usage line. Without a user, the error names it as missing.
    pub(crate) async fn required<T, E: Display>(
        &mut self,
        given: Option<T>,
        argument: &str,
        question: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<T, CommandError> {
        match given {
            Some(given) => Ok(given),
            None if self.user.is_none() => Err(CommandError::usage(format!(
                "the following required argument was not provided: {argument}\n\nUsage: {}",
                self.usage
            ))),
            None => self.ask(question, None, parse).await,
        }
    }

    /// Like [`Self::required`], for a value that the terminal must not show.
    pub(crate) async fn required_secret<T, E: Display>(
        &mut self,
        argument: &str,
        question: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<T, CommandError> {
        let hidden = self.user.as_deref_mut().map(Ask::hide_input).transpose();
        let _hidden = hidden.map_err(|source| CommandError::Read {
            name: "the answer".to_owned(),
            source,
        })?;
        self.required(None, argument, question, parse).await
    }

    /// The reply of the user. An empty reply means `default`.
    pub(crate) async fn ask<T, E: Display>(
        &mut self,
        question: &str,
        default: Option<&str>,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<T, CommandError> {
        for _ in 0..ATTEMPTS_MAX {
            let reply = self.read_reply(question, default).await?;
            let reply = match (reply.trim(), default) {
                ("", Some(default)) => default,
                (reply, _) => reply,
            };
            match parse(reply) {
                Ok(value) => return Ok(value),
                Err(error) => self.output.note(error),
            }
        }
        let message = format!("{question}: no valid answer after {ATTEMPTS_MAX} attempts");
        Err(CommandError::usage(message))
    }

    /// Whether the user confirms. An empty reply means no.
    pub(crate) async fn confirm(&mut self, question: &str) -> Result<bool, CommandError> {
        self.output.note_cluster();
        self.ask_yes_or_no(question, "n").await
    }

    /// Whether the user agrees. An empty reply means yes.
    pub(crate) async fn propose(&mut self, question: &str) -> Result<bool, CommandError> {
        self.ask_yes_or_no(question, "y").await
    }

    async fn ask_yes_or_no(&mut self, question: &str, default: &str) -> Result<bool, CommandError> {
        let parse = |reply: &str| match reply.to_lowercase().as_str() {
            "y" | "yes" => Ok(true),
            "n" | "no" => Ok(false),
            _ => Err("enter y or n"),
        };
        self.ask(question, Some(default), parse).await
    }

    async fn read_reply(
        &mut self,
        question: &str,
        default: Option<&str>,
    ) -> Result<String, CommandError> {
        let Some(user) = self.user.as_deref_mut() else {
            let message = format!("{question}: cannot ask without a terminal");
            return Err(CommandError::usage(message));
        };
        match default {
            Some(default) => self
                .output
                .question(format_args!("{question} [{default}]: ")),
            None => self.output.question(format_args!("{question}: ")),
        }
        let reply = user
            .read_line()
            .await
            .map_err(|source| CommandError::Read {
                name: "the answer".to_owned(),
                source,
            })?;
        match reply {
            Some(reply) => {
                self.output.close_question();
                Ok(reply)
            }
            None => Err(CommandError::usage(format!(
                "{question}: the input ended without an answer"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Exit;
    use crate::output::Captured;

    fn number(text: &str) -> Result<u32, String> {
        text.parse().map_err(|_| "a number is wanted".to_owned())
    }

    #[tokio::test]
    async fn given_arguments_are_not_prompted_for() {
        let (mut output, captured) = Captured::new();
        let mut user = Scripted::new([]);
        let mut prompt = Prompt::new(Some(&mut user), &mut output);
        let given = prompt.required(Some(7), "N", "How many", number).await;
        assert_eq!(given.unwrap(), 7);
        assert_eq!(captured.notes(), "");
    }

    #[tokio::test]
    async fn invalid_reply_repeats_the_question() {
        let (mut output, captured) = Captured::new();
        let mut user = Scripted::new(["x", " 5 "]);
        let mut prompt = Prompt::new(Some(&mut user), &mut output);
        let reply = prompt.required(None, "N", "How many", number).await;
        assert_eq!(reply.unwrap(), 5);
        assert_eq!(captured.notes(), "How many: a number is wanted\nHow many: ");
        assert_eq!(captured.data(), "");
    }

    #[tokio::test]
    async fn prompt_fails_after_three_invalid_replies() {
        let (mut output, _) = Captured::new();
        let mut user = Scripted::new(["x", "y", "z", "5"]);
        let mut prompt = Prompt::new(Some(&mut user), &mut output);
        let failed = prompt.required(None, "N", "How many", number).await;
        assert_eq!(failed.unwrap_err().exit(), Exit::Usage);
    }

    #[tokio::test]
    async fn empty_reply_selects_default_and_end_of_input_fails() {
        let (mut output, captured) = Captured::new();
        let mut user = Scripted::new([""]);
        let mut prompt = Prompt::new(Some(&mut user), &mut output);
        assert_eq!(prompt.ask("How many", Some("1"), number).await.unwrap(), 1);
        let failed = prompt.ask("How many", Some("1"), number).await;
        assert_eq!(failed.unwrap_err().exit(), Exit::Usage);
        assert!(captured.notes().starts_with("How many [1]: "));
    }

    #[tokio::test]
    async fn without_a_user_a_missing_argument_is_named() {
        let (mut output, captured) = Captured::new();
        let mut prompt = Prompt::new(None, &mut output).with_usage("topic create <NAME>");
        let failed = prompt.required(None, "<NAME>", "Name", number).await;
        let failed = failed.unwrap_err();
        assert_eq!(failed.exit(), Exit::Usage);
        let message = failed.message();
        assert!(message.contains("not provided: <NAME>"), "{failed}");
        assert!(message.ends_with("Usage: topic create <NAME>"), "{failed}");
        assert_eq!(captured.notes(), "");
    }

    #[tokio::test]
    async fn only_a_yes_confirms() {
        for (reply, expected) in [("y", true), ("YES", true), ("", false), ("no", false)] {
            let (mut output, _) = Captured::new();
            let mut user = Scripted::new([reply]);
            let mut prompt = Prompt::new(Some(&mut user), &mut output);
            assert_eq!(prompt.confirm("Delete").await.unwrap(), expected, "{reply}");
        }
    }
}
