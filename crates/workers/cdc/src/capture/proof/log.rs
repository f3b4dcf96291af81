//! Checks the stream against the saved checkpoint, and saves each position before the database learns it.

use flotilla_postgres::Lsn;
use flotilla_postgres::pgoutput::{Begin, LogicalMessage};
use sha2::{Digest, Sha256};

use super::Alarm;
use crate::capture::progress_log::ProgressLog;
use crate::continuity::{Finding, Ledger, Loss, Record};
use crate::copy::MESSAGE_PREFIX;
use crate::error::CaptureError;
use crate::progress::Progress;

/// How the content of a heartbeat begins.
pub(in crate::capture) const HEARTBEAT: &str = "heartbeat";

pub(in crate::capture) struct LogProof {
    ledger: Ledger,
    /// The position that may be confirmed when the event with this number is saved.
    saving: Option<(u64, Lsn)>,
    alarm: Alarm,
}

impl LogProof {
    /// For a stream that has started. `slot` is the position of its slot, which nobody else can move any more.
    pub(in crate::capture) fn new(
        slot: Lsn,
        progress: &Progress,
        alarm: Alarm,
    ) -> Result<Self, CaptureError> {
        let saved = &progress.continuity;
        if slot > saved.confirmed() {
            return Err(CaptureError::Transient(
                "the replication slot has moved while the connector was starting".to_owned(),
            ));
        }
        let from = slot.max(saved.start().unwrap_or_default());
        Ok(Self {
            ledger: Ledger::new(saved.checkpoint, from),
            saving: None,
            alarm,
        })
    }

    /// Whether the stream has repeated the latest records that the connector had read.
    pub(in crate::capture) fn is_proven(&self) -> bool {
        self.ledger.is_proven()
    }

    pub(in crate::capture) fn on_begin(
        &mut self,
        begin: Begin,
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        let digest = begin.committed_at_micros.cast_unsigned() ^ u64::from(begin.transaction.0);
        let checked = self.ledger.on_change(Record {
            position: begin.commit.get(),
            digest: Some(digest),
        });
        checked.map_err(|loss| self.fail(loss, progress))
    }

    pub(in crate::capture) fn on_message(
        &mut self,
        message: &LogicalMessage,
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        if message.is_transactional {
            return Ok(());
        }
        let hash = Sha256::digest(&message.content);
        let record = Record {
            // The position of a message is its end.
            position: message.lsn.get().saturating_sub(1),
            digest: hash.first_chunk().copied().map(u64::from_be_bytes),
        };
        let checked = match message.prefix == MESSAGE_PREFIX
            && message.content.starts_with(HEARTBEAT.as_bytes())
        {
            true => self.ledger.on_heartbeat(record),
            false => self.ledger.on_change(record),
        };
        checked.map_err(|loss| self.fail(loss, progress))
    }

    pub(in crate::capture) fn on_reached(
        &self,
        position: Lsn,
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        let checked = self.ledger.on_reached(position);
        checked.map_err(|loss| self.fail(loss, progress))
    }

    pub(in crate::capture) fn on_stored(&mut self, position: Lsn) {
        self.ledger.on_stored(position);
    }

    /// See [`Ledger::on_survey`].
    pub(in crate::capture) fn on_survey(&mut self, oldest: u64, position: Lsn) {
        self.ledger.on_survey(oldest, position);
    }

    pub(in crate::capture) fn surveyed(&self) -> Option<u64> {
        self.ledger.surveyed()
    }

    /// Adds a checkpoint to the progress if the stream has moved, unless the previous one is still being saved.
    pub(in crate::capture) fn note_checkpoint(&mut self, progress: &mut ProgressLog) {
        let (None, Some((new, stored))) = (self.saving, self.ledger.checkpoint()) else {
            return;
        };
        let old = progress.current().continuity.checkpoint;
        if (new.confirmed, new.change, new.heartbeat) == (old.confirmed, old.change, old.heartbeat)
        {
            self.saving = Some((0, stored));
        } else {
            self.note_last_checkpoint(progress);
        }
    }

    /// Adds all that is known to the progress.
    pub(in crate::capture) fn note_last_checkpoint(&mut self, progress: &mut ProgressLog) {
        let Some((new, stored)) = self.ledger.checkpoint() else {
            return;
        };
        let number = match new == progress.current().continuity.checkpoint {
            true => self.saving.map_or(0, |(number, _)| number),
            false => progress.note(Finding::Checkpoint(new)),
        };
        self.saving = Some((number, stored));
    }

    /// The position that the database may learn now.
    pub(in crate::capture) fn take_saved(&mut self, progress: &ProgressLog) -> Option<Lsn> {
        let saved = self
            .saving
            .take_if(|(number, _)| *number <= progress.saved());
        saved.map(|(_, position)| position)
    }

    fn fail(&self, loss: Loss, progress: &mut ProgressLog) -> CaptureError {
        progress.note(Finding::Diverged);
        self.alarm.interrupt(loss, progress.current())
    }
}
