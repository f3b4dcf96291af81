//! A round of sealing frees the oldest files of the journal. It seals the runs of all groups in them, however small they are.
//!
//! A round begins when the journal exceeds its limit, or when an erasure wants to delete the files before `kept_from`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_types::RaftGroupId;

use super::release::Release;
use crate::engine::Engine;
use crate::sealed::SealedLog;
use crate::sealer_queue::SealerTask;

/// Bytes that may be copied forward to release one journal file while the journal is within its limit.
const COPY_BYTES_MAX: u64 = 256 << 10;
/// The longest pause between two rounds.
const RETRY_DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Round {
    Idle,
    /// The groups enter the queue after the next sync of the journal. Nothing is sealed yet.
    Requested,
    /// Something is sealed, and further groups are in the queue.
    Sealing,
    /// The journal has not released the files yet. Another round would find only tiny runs.
    Releasing {
        until: Duration,
    },
    /// Nothing could be sealed, so entries can only be copied forward.
    Stuck {
        until: Duration,
    },
}

impl Round {
    /// Returns whether a round has begun.
    pub(super) fn begin_if_needed(
        &mut self,
        engine: &Engine,
        release: &mut Release,
        kept_from: Option<u32>,
    ) -> bool {
        let now = engine.clock.now();
        match *self {
            Self::Requested | Self::Sealing => return false,
            Self::Releasing { until } if now < until && release.is_in_progress() => return false,
            Self::Stuck { until } if now < until => return false,
            Self::Idle | Self::Releasing { .. } | Self::Stuck { .. } => *self = Self::Idle,
        }
        let end = match kept_from {
            _ if is_over_budget(engine) => u32::MAX,
            Some(sequence) => sequence,
            None => return false,
        };
        *self = Self::Requested;
        let has_begun =
            engine.ask_after_sync(SealerTask::MakeRoom, logs_in_oldest_files(engine, end));
        if !has_begun {
            self.end(now);
            release.set_due();
        }
        has_begun
    }

    pub(super) fn end(&mut self, now: Duration) {
        let until = now + RETRY_DELAY;
        *self = match self {
            Self::Sealing => Self::Releasing { until },
            _ => Self::Stuck { until },
        };
    }

    /// The number of bytes that may be copied forward to release a file. Normally it is small, because entries that
    /// can be sealed soon should not be written twice. If nothing more can be sealed and the journal is far over
    /// its limit, one group must not prevent the release of all files after its oldest entry. In this case even
    /// full files are copied, as long as this frees more space than it uses.
    pub(super) fn copy_bytes_max(self, engine: &Engine, kept_from: Option<u32>) -> u64 {
        let Engine {
            journal, config, ..
        } = engine;
        let bytes = journal.bytes();
        let is_urgent = kept_from.is_some() || bytes > config.journal_bytes_max / 2 * 3;
        if !is_urgent || !matches!(self, Self::Stuck { .. }) {
            COPY_BYTES_MAX.min(config.journal_file_bytes / 16)
        } else if kept_from.is_some() || journal.is_mostly_dead() {
            u64::MAX
        } else {
            config.journal_file_bytes / 4 * 3
        }
    }
}

fn is_over_budget(engine: &Engine) -> bool {
    engine.journal.bytes() > engine.config.journal_bytes_max
        || engine.journal.index_bytes() > engine.config.journal_index_bytes_max
        || (engine.space.missing_bytes() > 0 && engine.journal.is_mostly_dead())
}

/// The groups that can release entries, from as many of the oldest files before `end` as necessary to get well below the
/// limit. Files in which nothing can be sealed are skipped.
fn logs_in_oldest_files(engine: &Engine, end: u32) -> Vec<Arc<SealedLog>> {
    let mut excess = engine.config.journal_bytes_max / 4;
    let mut found = BTreeMap::new();
    for file in engine.journal.files() {
        if excess == 0 || !file.full || file.sequence >= end {
            break;
        }
        let ids = file.groups.iter().map(|(id, _, _)| *id);
        let logs: Vec<_> = ids.filter_map(|id| log_that_can_seal(engine, id)).collect();
        if !logs.is_empty() {
            excess = excess.saturating_sub(file.bytes);
        }
        found.extend(logs.into_iter().map(|log| (log.group, log)));
    }
    found.into_values().collect()
}

fn log_that_can_seal(engine: &Engine, id: RaftGroupId) -> Option<Arc<SealedLog>> {
    let log = engine.sealed_log(id)?;
    let (first, _) = engine.journal.group_range(id)?;
    let (_, applied) = log.applied()?;
    (applied >= first.index).then_some(log)
}
