//! Timeouts for clients that do not send commands.

use std::time::Duration;

use futures::future;
use tokio::time::{Instant, sleep_until};

use crate::config::TextConfig;
use crate::error::{TextCode, TextError};

/// The next expected action of the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Awaited {
    /// To send a command.
    Command,
    /// To complete a line or a payload.
    Rest,
}

pub(crate) struct ReadTimer {
    idle_limit: Duration,
    unfinished_timeout: Duration,
    /// The expected action, and the time since which it is expected. `None` while nothing is read from the client.
    waiting: Option<(Awaited, Instant)>,
}

impl ReadTimer {
    pub(crate) fn new(config: &TextConfig) -> Self {
        Self {
            idle_limit: config.idle_limit,
            unfinished_timeout: config.unfinished_timeout,
            waiting: None,
        }
    }

    /// The client has completed the expected action.
    pub(crate) fn restart(&mut self) {
        self.waiting = None;
    }

    /// Ready when the client exceeds the timeout for this action.
    pub(crate) fn expiry(
        &mut self,
        awaited: Option<Awaited>,
    ) -> impl Future<Output = Awaited> + use<> {
        self.waiting = match (awaited, self.waiting) {
            (Some(awaited), Some((waiting, since))) if awaited == waiting => Some((awaited, since)),
            (Some(awaited), _) => Some((awaited, Instant::now())),
            (None, _) => None,
        };
        let over = self.waiting.map(|(awaited, since)| match awaited {
            Awaited::Command => (awaited, since + self.idle_limit),
            Awaited::Rest => (awaited, since + self.unfinished_timeout),
        });
        async move {
            match over {
                Some((awaited, at)) => {
                    sleep_until(at).await;
                    awaited
                }
                None => future::pending().await,
            }
        }
    }
}

impl Awaited {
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
                let seconds = config.unfinished_timeout.as_secs();
                let text = format!(
                    "the command was not complete within {seconds} s; it was not executed, and the connection \
                     is closed"
                );
                TextError::new(TextCode::HalfSent, text)
            }
        }
    }
}
