//! Reads the replies of a user.

use std::io::{self, IsTerminal};

use futures::FutureExt;
use futures::future::BoxFuture;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

/// A source of replies, one line at a time.
pub(crate) trait Ask: Send {
    /// The next line without its line end; `None` at the end of the input.
    fn read_line(&mut self) -> BoxFuture<'_, io::Result<Option<String>>>;

    /// Does not show what is typed until the result is dropped.
    fn hide_input(&mut self) -> io::Result<Option<HiddenInput>> {
        Ok(None)
    }
}

/// Restores the settings of the terminal, even if the command is interrupted.
pub(crate) struct HiddenInput(Termios);

impl Drop for HiddenInput {
    fn drop(&mut self) {
        // The terminal may be gone.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}

/// The user at the terminal.
pub(crate) struct Terminal(());

impl Terminal {
    /// `None` if stdin or stderr is not a terminal.
    pub(crate) fn of_this_process() -> Option<Self> {
        let is_there = io::stdin().is_terminal() && io::stderr().is_terminal();
        is_there.then_some(Self(()))
    }
}

impl Ask for Terminal {
    /// The line is read on a separate thread. The thread continues to wait if the future is dropped.
    fn read_line(&mut self) -> BoxFuture<'_, io::Result<Option<String>>> {
        let reading = tokio::task::spawn_blocking(|| {
            let mut line = String::new();
            let length = io::stdin().read_line(&mut line)?;
            Ok((length > 0).then(|| line.trim_end_matches(['\n', '\r']).to_owned()))
        });
        reading
            .map(|read| read.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic())))
            .boxed()
    }

    fn hide_input(&mut self) -> io::Result<Option<HiddenInput>> {
        let shown = tcgetattr(io::stdin())?;
        let mut hidden = shown.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        hidden.local_modes.insert(LocalModes::ECHONL);
        tcsetattr(io::stdin(), OptionalActions::Now, &hidden)?;
        Ok(Some(HiddenInput(shown)))
    }
}

#[cfg(test)]
pub(crate) use scripted::Scripted;

#[cfg(test)]
mod scripted {
    use std::collections::VecDeque;

    use super::*;

    /// Prepared replies.
    pub(crate) struct Scripted(VecDeque<String>);

    impl Scripted {
        pub(crate) fn new<const N: usize>(replies: [&str; N]) -> Self {
            Self(replies.map(str::to_owned).into())
        }
    }

    impl Ask for Scripted {
        fn read_line(&mut self) -> BoxFuture<'_, io::Result<Option<String>>> {
            futures::future::ready(Ok(self.0.pop_front())).boxed()
        }
    }
}
