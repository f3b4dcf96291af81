//! The progress of a connector, together with the journal that saves it.

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::ClientError;
use flotilla_worker::Journal;
use tokio::time::{Duration, Instant};

use crate::change::Table;
use crate::continuity::Finding;
use crate::progress::{Event, Progress};

const MEASURE_INTERVAL: Duration = Duration::from_secs(60);

/// Every change of the progress is also queued in the journal.
pub(super) struct ProgressLog {
    journal: Journal<Progress>,
    progress: Progress,
    measured: Option<(Instant, u64)>,
}

impl ProgressLog {
    pub(super) fn new(journal: Journal<Progress>, progress: Progress) -> Self {
        Self {
            journal,
            progress,
            measured: None,
        }
    }

    /// A recent size of the progress, in bytes. The last snapshot would not do: the progress can triple before the next one.
    pub(super) fn measure(&mut self) -> u64 {
        if let Some((at, bytes)) = self.measured
            && at.elapsed() < MEASURE_INTERVAL
        {
            return bytes;
        }
        let encoded =
            minicbor::to_vec(&self.progress).expect("invariant: a vector takes all bytes");
        self.measured = Some((Instant::now(), encoded.len() as u64));
        encoded.len() as u64
    }

    /// Includes the events that are not saved yet.
    pub(super) fn current(&self) -> &Progress {
        &self.progress
    }

    /// Applies an event to the progress and adds it to the journal. Returns its number.
    pub(super) fn apply(&mut self, event: Event) -> u64 {
        flotilla_worker::Progress::apply(&mut self.progress, &event);
        self.journal.note(event)
    }

    /// Like [`Self::apply`].
    pub(super) fn note(&mut self, finding: Finding) -> u64 {
        if let Finding::Marked { table, .. } = &finding {
            // A node of format level 2 knows only this form.
            let table = table.clone();
            self.apply(Event::Continuity(Finding::Stale { table }));
        }
        self.apply(Event::Continuity(finding))
    }

    /// Remembers what the Avro schemas of a table are made of.
    pub(super) fn note_columns(&mut self, settings: &ConnectorSettings, table: &Table) {
        if settings.has_avro()
            && let Some(event) = self.progress.avro.event_for(table)
        {
            self.apply(Event::Avro(event));
        }
    }

    /// Returns when one append to the journal has completed. Cancel safe.
    pub(super) async fn save_some(&mut self) -> Result<(), ClientError> {
        self.journal.save(&self.progress).await
    }

    /// Waits until all events are saved.
    pub(super) async fn save_all(&mut self) -> Result<(), ClientError> {
        let noted = self.journal.noted();
        while self.journal.saved() < noted {
            self.save_some().await?;
        }
        Ok(())
    }

    /// All events up to this number are saved.
    pub(super) fn saved(&self) -> u64 {
        self.journal.saved()
    }

    /// Why events cannot be saved at present.
    pub(super) fn failure(&self) -> Option<&str> {
        self.journal.failure()
    }
}
