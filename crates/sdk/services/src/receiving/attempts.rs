//! Tries a message until it is handled, or has no attempts left.

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::error::described;
use crate::instance::Instance;
use crate::{Message, ServiceError};

/// Length at which the reason of a dead letter is cut, in bytes.
const REASON_BYTES_MAX: usize = 1_024;

pub(super) enum Outcome {
    Handled,
    Failed {
        reason: String,
        attempts: u32,
    },
    /// The message is to be tried again, by this instance or by another one.
    Interrupted,
}

/// No attempt begins after `healthy` is cancelled. `interrupt` ends only the pauses between attempts.
pub(super) async fn try_message(
    instance: &Instance,
    message: &Message,
    healthy: &CancellationToken,
    interrupt: &CancellationToken,
) -> Outcome {
    let config = instance.context.config();
    let (mut attempts, mut pause) = (0, config.backoff_min);
    while !healthy.is_cancelled() {
        attempts += 1;
        let Err(error) = instance.handle(message.clone(), None).await else {
            return Outcome::Handled;
        };
        if error.is::<ServiceError>() || attempts >= config.max_attempts {
            // A failure of the instance must not be blamed on the message.
            if !instance.is_still_healthy().await || healthy.is_cancelled() {
                return Outcome::Interrupted;
            }
            let mut reason = described(&error);
            reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
            return Outcome::Failed { reason, attempts };
        }
        if interrupt
            .run_until_cancelled(sleep(pause.min(config.backoff_max)))
            .await
            .is_none()
        {
            return Outcome::Interrupted;
        }
        pause = pause.saturating_mul(2);
    }
    Outcome::Interrupted
}
