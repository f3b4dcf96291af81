//! Confirmation of operations that cannot be undone.

use clap::Args;

use super::Prompt;
use crate::error::CommandError;

/// The argument of commands that delete permanently.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct Confirmation {
    /// Do not ask for confirmation. Without a terminal or with --no-input, the command never asks
    #[arg(long)]
    yes: bool,
}

impl Confirmation {
    /// Asks for confirmation on a terminal. Returns false if the user refuses, after a note that nothing was changed.
    pub(crate) async fn is_given(
        self,
        question: &str,
        mut prompt: Prompt<'_>,
    ) -> Result<bool, CommandError> {
        if self.yes || !prompt.has_user() {
            return Ok(true);
        }
        let is_confirmed = prompt.confirm(question).await?;
        if !is_confirmed {
            prompt.output.note("nothing was changed");
        }
        Ok(is_confirmed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Captured;
    use crate::prompt::{Ask, Scripted};

    async fn outcome(yes: bool, reply: Option<&str>) -> (bool, String) {
        let (mut output, captured) = Captured::new();
        let mut user = reply.map(|reply| Scripted::new([reply]));
        let user = user.as_mut().map(|user| user as &mut (dyn Ask + 'static));
        let prompt = Prompt::new(user, &mut output);
        let given = Confirmation { yes }.is_given("Delete topic a (y/n)", prompt);
        (given.await.unwrap(), captured.notes())
    }

    #[tokio::test]
    async fn confirmation_is_requested_only_on_a_terminal() {
        let (is_given, notes) = outcome(false, Some("y")).await;
        assert!(is_given && notes.starts_with("Delete topic a (y/n) [n]: "));
        let (is_given, notes) = outcome(false, Some("")).await;
        assert!(
            !is_given && notes.contains("nothing was changed"),
            "{notes}"
        );
        assert_eq!(outcome(true, Some("n")).await, (true, String::new()));
        assert_eq!(outcome(false, None).await, (true, String::new()));
    }
}
