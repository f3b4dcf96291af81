//! What operators ask of a capture beyond its tables: offsets, signals, replica identities, and topics that exist early.

mod identity;
mod signal;
mod signal_table;
mod start;
mod topics;
mod written;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_postgres::{PostgresError, Session};

use self::identity::Identities;
pub(super) use self::signal_table::on_signal;
use self::signal_table::signal_warning;
pub(super) use self::start::open_slot;
use self::topics::EarlyTopics;
use self::written::Written;
use super::progress_log::ProgressLog;
use crate::access::TopicAccess;
use crate::progress::{Control, Event, Progress};

pub(super) struct Controls {
    identities: Identities,
    topics: EarlyTopics,
    pub(super) written: Written,
}

impl Controls {
    /// `identities` is the result of [`open_slot`].
    pub(super) fn new(identities: Identities, access: TopicAccess, progress: &Progress) -> Self {
        Self {
            identities,
            topics: EarlyTopics::new(access),
            written: Written::new(progress),
        }
    }

    pub(super) async fn on_tick(
        &mut self,
        session: &Session,
        settings: &ConnectorSettings,
        progress: &mut ProgressLog,
    ) -> Result<(), PostgresError> {
        self.identities.set(session, settings).await?;
        self.topics.create(session, settings, progress).await
    }

    /// Empty if there is none.
    pub(super) fn warning(&self, settings: &ConnectorSettings, progress: &Progress) -> String {
        let warnings = [
            signal_warning(settings, progress),
            self.identities.warning(),
            self.topics.warning(),
        ];
        Vec::from_iter(warnings.into_iter().flatten()).join("; ")
    }
}

fn update(progress: &mut ProgressLog, change: impl FnOnce(&mut Control)) {
    let mut control = progress.current().control.clone();
    change(&mut control);
    progress.apply(Event::Control(control));
}
