//! Time limits for clients that do not send commands.

use std::time::Duration;

use futures::future;
use tokio::time::{Instant, sleep_until};

use crate::config::TextConfig;
use crate::error::{TextCode, TextError};

/// The next expected action of the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owed {
    /// To send a command.
    Command,
    /// To complete a line or a payload.
    Rest,
}

pub(crate) struct Patience {
    idle_limit: Duration,
    unfinished_limit: Duration,
    /// The expected action, and the time since which it is expected. `None` while nothing is read from the client.
    waiting: Option<(Owed, Instant)>,
}

impl Patience {
    pub(crate) fn new(config: &TextConfig) -> Self {
        Self {
            idle_limit: config.idle_limit,
            unfinished_limit: config.unfinished_limit,
            waiting: None,
        }
    }

    /// The client has completed the expected action.
    pub(crate) fn restart(&mut self) {
        self.waiting = None;
    }

    /// Ready when the client exceeds the time limit for this action.
    pub(crate) fn over_at(&mut self, owed: Option<Owed>) -> impl Future<Output = Owed> + use<> {
        self.waiting = match (owed, self.waiting) {
            (Some(owed), Some((waiting, since))) if owed == waiting => Some((owed, since)),
            (Some(owed), _) => Some((owed, Instant::now())),
            (None, _) => None,
        };
        let over = self.waiting.map(|(owed, since)| match owed {
            Owed::Command => (owed, since + self.idle_limit),
            Owed::Rest => (owed, since + self.unfinished_limit),
        });
        async move {
            match over {
                Some((owed, at)) => {
                    sleep_until(at).await;
                    owed
                }
                None => future::pending().await,
            }
        }
    }
}

impl Owed {
    pub(crate) fn error(self, config: &TextConfig) -> TextError {
        match self {
            Self::Command => {
                let seconds = config.idle_limit.as_secs();
                let text = format!(
                    "no command for {seconds} s; the connection is closed: send PING to keep a connection open"
                );
                TextError::new(TextCode::Idle, text)
            }
            Self::Rest => {
                let seconds = config.unfinished_limit.as_secs();
                let text = format!(
                    "the command was not complete within {seconds} s; it was not executed, and the connection \
                     is closed"
                );
                TextError::new(TextCode::HalfSent, text)
            }
        }
    }
}
