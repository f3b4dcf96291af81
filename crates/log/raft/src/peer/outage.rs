//! Limits the log messages about a peer that cannot be reached: one after a while, then reminders.

use std::error::Error;
use std::io;
use std::time::Duration;

use flotilla_types::{ErrorChain, NodeId};
use tokio::time::Instant;

/// A restart takes less time and is not logged.
const LOG_DELAY: Duration = Duration::from_secs(5);
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

/// An outage begins with the first failed attempt to connect.
#[derive(Debug, Default)]
pub(super) struct Outage {
    began_at: Option<Instant>,
    logged: Option<Logged>,
}

#[derive(Debug)]
struct Logged {
    at: Instant,
    reason: String,
}

impl Outage {
    /// Records a failed attempt.
    pub(super) fn note(&mut self, peer: NodeId, address: &str, reason: &str) {
        if self.should_log(Instant::now(), reason) {
            tracing::warn!("cannot reach node {peer} at {address}: {reason}");
        }
    }

    /// Records that the peer is connected again.
    pub(super) fn end(&mut self, peer: NodeId) {
        let outage = std::mem::take(self);
        if outage.logged.is_some() {
            tracing::info!("connected to node {peer} again");
        }
    }

    fn should_log(&mut self, now: Instant, reason: &str) -> bool {
        let began_at = *self.began_at.get_or_insert(now);
        let is_due = match &self.logged {
            None => now >= began_at + LOG_DELAY,
            Some(logged) => {
                let interval = if logged.reason == reason {
                    REMINDER_INTERVAL
                } else {
                    LOG_DELAY
                };
                now >= logged.at + interval
            }
        };
        if is_due {
            let reason = reason.to_owned();
            self.logged = Some(Logged { at: now, reason });
        }
        is_due
    }
}

/// Describes why a connection failed, with a hint where to look for the cause.
pub(super) fn reason(error: &(dyn Error + 'static)) -> String {
    let mut sources = std::iter::successors(Some(error), |&error| error.source());
    let Some(failure) = sources.find_map(|error| error.downcast_ref::<io::Error>()) else {
        return ErrorChain(error).to_string();
    };
    match failure.kind() {
        io::ErrorKind::ConnectionRefused => {
            "connection refused; no node is listening at this address".to_owned()
        }
        io::ErrorKind::TimedOut => {
            "no response; check the address, and whether a firewall blocks connections between nodes"
                .to_owned()
        }
        _ => {
            let text = ErrorChain(failure).to_string();
            match text.strip_prefix("failed to lookup address information: ") {
                Some(detail) => format!("the host name cannot be resolved ({detail})"),
                None => text,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lasting_outage_is_logged_once_a_minute() {
        let mut outage = Outage::default();
        let start = Instant::now();
        let mut told_at = |range: std::ops::Range<u64>, reason: &str| {
            let news =
                |second: &u64| outage.should_log(start + Duration::from_secs(*second), reason);
            range.filter(news).collect::<Vec<_>>()
        };
        assert_eq!(told_at(0..130, "refused"), [5, 65, 125]);
        assert_eq!(told_at(131..140, "unknown"), [131]);
    }

    #[test]
    fn outage_reasons_name_the_likely_cause() {
        let reason = |error: io::Error| reason(&error);
        assert!(reason(io::ErrorKind::TimedOut.into()).contains("firewall"));
        assert!(reason(io::ErrorKind::ConnectionRefused.into()).contains("refused"));
        let unknown = "failed to lookup address information: Name or service not known";
        assert_eq!(
            reason(io::Error::other(unknown)),
            "the host name cannot be resolved (Name or service not known)"
        );
    }
}
