//! Holds saved positions back until a recovery point has them, so that the database still has what a failover loses.
//!
//! A position that is confirmed too early is not lost in silence: after a failover, the slot is then ahead of the checkpoint.

use std::collections::VecDeque;
use std::time::Duration;

use flotilla_client::Client;
use flotilla_client::admin::{ArchiveDescription, ArchiveState};
use flotilla_postgres::Lsn;
use flotilla_worker::Tasks;
use tokio::sync::watch;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The clocks of two nodes may differ by this much.
const CLOCK_MARGIN_MS: i64 = 500;
/// With more positions, the last one is replaced.
const HELD_MAX: usize = 600;

/// What is known about the archive.
#[derive(Clone, Copy, Default)]
struct Archived {
    state: Option<ArchiveState>,
    /// A complete point has what was saved before this time.
    before_ms: Option<i64>,
}

pub(super) struct ArchiveGate {
    held: Held,
    archived: watch::Receiver<Archived>,
    _polling: Tasks<()>,
}

/// Positions in their order, each with the time at which it was saved.
#[derive(Default)]
struct Held(VecDeque<(i64, Lsn)>);

impl ArchiveGate {
    pub(super) fn start(client: Client) -> Self {
        let (sender, archived) = watch::channel(Archived::default());
        let mut polling = Tasks::new();
        polling.spawn(async move {
            loop {
                match client.admin().describe_archive(None).await {
                    Ok(archive) => drop(sender.send_replace(Archived::of(&archive))),
                    Err(error) => tracing::debug!(%error, "the state of the archive is unknown"),
                }
                sleep(POLL_INTERVAL).await;
            }
        });
        Self {
            held: Held::default(),
            archived,
            _polling: polling,
        }
    }

    /// Adds a position that was just saved. Returns the last one that may be confirmed now.
    pub(super) fn pass(&mut self, saved: Option<Lsn>, now_ms: i64) -> Option<Lsn> {
        if let Some(position) = saved {
            self.held.add(position, now_ms);
        }
        let before_ms = self.archived.borrow().before_ms?;
        self.held.take_before(before_ms - CLOCK_MARGIN_MS)
    }

    pub(super) fn warning(&self) -> Option<String> {
        let state = self.archived.borrow().state?;
        let advice = match state {
            ArchiveState::Current | ArchiveState::Starting => return None,
            ArchiveState::Off => "set archive.url, or slot.confirm.after=stored",
            _ => "see `flotilla archive status`",
        };
        Some(format!(
            "the database keeps its log, because the archive is {}: {advice}",
            state.as_str()
        ))
    }
}

impl Archived {
    fn of(archive: &ArchiveDescription) -> Self {
        let point_at = archive
            .last_point_at
            .filter(|_| archive.state == ArchiveState::Current);
        Self {
            state: Some(archive.state),
            before_ms: point_at.map(|at| at.as_millis()),
        }
    }
}

impl Held {
    fn add(&mut self, position: Lsn, now_ms: i64) {
        if self.0.len() == HELD_MAX {
            self.0.pop_back();
        }
        // After the clock was set back, this position stands for those that seem later.
        while self.0.pop_back_if(|(at_ms, _)| *at_ms > now_ms).is_some() {}
        self.0.push_back((now_ms, position));
    }

    fn take_before(&mut self, time_ms: i64) -> Option<Lsn> {
        let count = self.0.partition_point(|(at_ms, _)| *at_ms < time_ms);
        self.0
            .drain(..count)
            .next_back()
            .map(|(_, position)| position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_is_released_by_a_later_point_even_after_a_jump_of_the_clock() {
        let mut held = Held::default();
        for (position, now_ms) in [(1, 10), (2, 20), (3, 90_000), (4, 40)] {
            held.add(Lsn::new(position), now_ms);
        }
        assert_eq!(held.take_before(10), None);
        assert_eq!(held.take_before(30), Some(Lsn::new(2)));
        assert_eq!(held.take_before(30), None);
        assert_eq!(held.take_before(50), Some(Lsn::new(4)));
    }
}
