//! Whether the log of the database continues the one that was captured.
//!
//! ```text
//!   log ───────┬────────────┬──────────┬─────────┬──────────────┬──►
//!           origin        slot       change   heartbeat     confirmed
//!                           └── is sent again, and must have both ──┘
//! ```
//!
//! A restore keeps the identifier of the cluster and can keep its timeline, and the log can have grown past its old end before the
//! connector sees it. But it takes the slot back, too. So the server sends the latest record again, unless that record is lost.
//! A crash and a promotion also take the slot back, and lose no record.

use std::collections::VecDeque;

use flotilla_postgres::Lsn;
use minicbor::{Decode, Encode};

use super::{Continuity, Loss};

/// The server process that the connector has read from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Server {
    /// Identifier of the database cluster.
    #[n(0)]
    pub(crate) system: String,
    #[n(1)]
    pub(crate) timeline: u32,
    /// When the process has started. One process has one log.
    #[n(2)]
    pub(crate) started: String,
    /// The major version.
    #[n(3)]
    pub(crate) version: u32,
    /// A standby can switch to a later timeline while it streams.
    #[n(4)]
    pub(crate) is_standby: bool,
}

/// What a server says about its log.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    pub(crate) server: Server,
    pub(crate) end: Lsn,
    /// Earlier timelines, each with the position at which this log has left it.
    pub(crate) ancestors: Vec<(u32, Lsn)>,
}

/// How far the connector has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Checkpoint {
    /// All changes before this position are stored.
    #[n(0)]
    pub(crate) confirmed: u64,
    /// The latest transaction or message that was received, except for heartbeats.
    #[n(1)]
    pub(crate) change: Option<Record>,
    /// A promotion may lose it.
    #[n(2)]
    pub(crate) heartbeat: Option<Record>,
    /// The tables that transactions before this one have created were examined.
    #[n(3)]
    pub(crate) surveyed: Option<u64>,
    /// The changes of all transactions before this one are stored, for the tables that have no gap.
    #[n(4)]
    pub(crate) delivered: Option<u64>,
}

/// Recognises a transaction or a message in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Record {
    /// A stream that starts at this position or before has it.
    #[n(0)]
    pub(crate) position: u64,
    /// `None` if only the position is known.
    #[n(1)]
    pub(crate) digest: Option<u64>,
}

/// The latest positions in the partitions, which can be later than the checkpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Written {
    pub(crate) commit: Option<Lsn>,
    /// Includes messages and repairs. A partition would take earlier changes for repeats.
    pub(crate) record: Option<Lsn>,
}

/// Why a capture cannot go on with this server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ResumeError {
    Loss(Loss),
    /// The standby may still receive what the connector has read from another server.
    Behind,
}

/// The checkpoint with which the capture goes on at this server, if its [`Ledger`] finds the latest records. `slot` is the position
/// of the slot.
pub(crate) fn resume(
    saved: &Continuity,
    now: &History,
    slot: Lsn,
    written: Written,
) -> Result<Checkpoint, ResumeError> {
    let mut checkpoint = saved.checkpoint;
    let Some(server) = &saved.server else {
        checkpoint.confirmed = slot.get().max(saved.start.unwrap_or_default());
        return Ok(checkpoint);
    };
    let diverged = ResumeError::Loss(Loss::Diverged);
    if saved.has_diverged {
        return Err(diverged);
    }
    if let Some(position) = written.commit.map(Lsn::get)
        && checkpoint.change.is_none_or(|own| own.position < position)
    {
        let digest = None;
        checkpoint.change = Some(Record { position, digest });
    }
    let latest = checkpoint.change.map(|change| change.position);
    let after_change = latest.max(written.record.map(Lsn::get)).map(|at| at + 1);
    let needed = after_change.max(saved.start).max(saved.origin);
    let needed = needed.unwrap_or_default();
    if server.started != now.server.started {
        // After a restore, other transactions have the same numbers.
        checkpoint.delivered = None;
    }
    if server.timeline != now.server.timeline {
        let mut ancestors = now.ancestors.iter();
        let Some((_, switch)) = ancestors.find(|(timeline, _)| *timeline == server.timeline) else {
            let is_behind = now.server.is_standby && now.server.timeline < server.timeline;
            return Err(if is_behind {
                ResumeError::Behind
            } else {
                diverged
            });
        };
        let switch = switch.get();
        checkpoint.heartbeat = checkpoint.heartbeat.filter(|own| own.position < switch);
        if !server.is_standby {
            if switch < needed {
                return Err(diverged);
            }
            // The rest of the old timeline had no changes. The same positions of the new one can have some.
            checkpoint.confirmed = checkpoint.confirmed.min(switch);
        }
    }
    if now.end.get() < checkpoint.confirmed.max(needed) {
        return Err(match now.server.is_standby {
            true => ResumeError::Behind,
            false => diverged,
        });
    }
    if saved.origin.is_some_and(|origin| slot.get() < origin) {
        return Err(diverged);
    }
    if slot.get() > checkpoint.confirmed {
        let (found, confirmed) = (slot, Lsn::new(checkpoint.confirmed));
        return Err(ResumeError::Loss(Loss::SlotAhead { found, confirmed }));
    }
    Ok(checkpoint)
}

/// Follows a stream: checks that it repeats the latest records, and keeps the next checkpoint.
#[derive(Debug)]
pub(crate) struct Ledger {
    checkpoint: Checkpoint,
    /// Records that the stream has to repeat, in their order.
    expected: VecDeque<Record>,
    /// This stream is stored up to here.
    stored: Lsn,
    /// All transactions before this one are stored when the stream is stored up to this position.
    pending: Option<(u64, Lsn)>,
}

impl Ledger {
    /// For a stream that starts at `from`.
    pub(crate) fn new(checkpoint: Checkpoint, from: Lsn) -> Self {
        let records = [checkpoint.change, checkpoint.heartbeat].into_iter();
        let repeated = records.flatten().filter(|own| own.position >= from.get());
        let mut expected: Vec<_> = repeated.collect();
        expected.sort_by_key(|record| record.position);
        Self {
            checkpoint,
            expected: expected.into(),
            stored: from,
            pending: None,
        }
    }

    /// Whether the stream has repeated all that it has to.
    pub(crate) fn is_proven(&self) -> bool {
        self.expected.is_empty()
    }

    pub(crate) fn on_change(&mut self, record: Record) -> Result<(), Loss> {
        self.check(record)?;
        keep_later(&mut self.checkpoint.change, record);
        Ok(())
    }

    pub(crate) fn on_heartbeat(&mut self, record: Record) -> Result<(), Loss> {
        self.check(record)?;
        keep_later(&mut self.checkpoint.heartbeat, record);
        Ok(())
    }

    /// The server has sent all records before this position.
    pub(crate) fn on_reached(&self, position: Lsn) -> Result<(), Loss> {
        match self.expected.front() {
            Some(next) if next.position < position.get() => Err(Loss::Diverged),
            _ => Ok(()),
        }
    }

    pub(crate) fn on_stored(&mut self, position: Lsn) {
        self.stored = self.stored.max(position);
        if let Some((oldest, _)) = self.pending.take_if(|(_, end)| *end <= self.stored) {
            self.checkpoint.delivered = Some(oldest);
        }
    }

    /// A survey has found no gap. The transactions before `oldest` had ended at `position`, before it began.
    pub(crate) fn on_survey(&mut self, oldest: u64, position: Lsn) {
        self.checkpoint.surveyed = Some(oldest);
        // A stream that is always behind would never reach the latest one.
        self.pending.get_or_insert((oldest, position));
        self.on_stored(self.stored);
    }

    pub(crate) fn surveyed(&self) -> Option<u64> {
        self.checkpoint.surveyed
    }

    /// The checkpoint to save, and the position that may be confirmed afterwards. Before the proof, either would destroy evidence.
    pub(crate) fn checkpoint(&self) -> Option<(Checkpoint, Lsn)> {
        let checkpoint = Checkpoint {
            confirmed: self.checkpoint.confirmed.max(self.stored.get()),
            ..self.checkpoint
        };
        self.is_proven().then_some((checkpoint, self.stored))
    }

    fn check(&mut self, record: Record) -> Result<(), Loss> {
        self.on_reached(Lsn::new(record.position))?;
        while let Some(next) = (self.expected).pop_front_if(|next| next.position == record.position)
        {
            if next.digest.is_some() && next.digest != record.digest {
                self.expected.push_front(next);
                return Err(Loss::Diverged);
            }
        }
        Ok(())
    }
}

fn keep_later(latest: &mut Option<Record>, record: Record) {
    if latest.is_none_or(|latest| latest.position <= record.position) {
        *latest = Some(record);
    }
}
