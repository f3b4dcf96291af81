//! Tables that are published while the capture runs.

use flotilla_cdc_config::{ConnectorSettings, CopyMode};
use flotilla_postgres::{Lsn, Session, VisibleTransactions};

use crate::copy::Delivered;
use crate::error::CaptureError;
use crate::progress::{Event, Progress, TableProgress};

/// The tables were published before the slot was created. They have to be copied, if rows are copied at all.
pub(super) fn slot_copy_event(
    settings: &ConnectorSettings,
    tables: Vec<String>,
    request: Option<u64>,
) -> Event {
    if settings.copy == CopyMode::Never && request.is_none() {
        return Event::Skip { tables };
    }
    Event::Copy {
        outboxes: outboxes_of(settings, &tables),
        tables,
        request: request.unwrap_or_default(),
        with_slot: true,
        published: String::new(),
    }
}

/// All rows of the tables have to be copied, including those that the stream has. `request` is 0 if there is no request.
pub(super) fn full_copy_event(
    settings: &ConnectorSettings,
    tables: Vec<String>,
    request: u64,
) -> Event {
    Event::Copy {
        outboxes: outboxes_of(settings, &tables),
        tables,
        request,
        with_slot: false,
        published: String::new(),
    }
}

/// The copy of tables that were published a moment ago.
pub(super) async fn copy_of_new(
    session: &Session,
    settings: &ConnectorSettings,
    delivered: &Delivered,
    tables: Vec<String>,
) -> Result<Event, CaptureError> {
    tables.iter().for_each(|table| delivered.forget(table));
    Ok(Event::Copy {
        outboxes: outboxes_of(settings, &tables),
        tables,
        request: 0,
        with_slot: false,
        published: session.begun_transactions().await?,
    })
}

/// Those of the tables that are outboxes.
fn outboxes_of(settings: &ConnectorSettings, tables: &[String]) -> Vec<String> {
    let outboxes = tables.iter().filter(|table| settings.is_outbox(table));
    outboxes.cloned().collect()
}

/// Older servers go on leaving out a new table if a transaction had written to it before it was published. Then the stream has
/// to start again.
pub(super) struct Renewal {
    position: Lsn,
    visible: VisibleTransactions,
}

impl Renewal {
    /// The arguments describe the snapshot of the first query that has read the new table.
    pub(super) fn new(position: Lsn, visible: VisibleTransactions) -> Self {
        Self { position, visible }
    }

    /// The stream can start again when this position is confirmed.
    pub(super) fn position(&self) -> Lsn {
        self.position
    }

    /// The new tables that the next stream has. The copies of the others wait for their own transactions.
    pub(super) fn settled_tables(&self, progress: &Progress) -> Vec<String> {
        let is_settled = |copy: &&TableProgress| {
            let published = VisibleTransactions::parse(&copy.published);
            published.is_some_and(|published| self.visible.is_after(&published))
                && !copy.has_begun()
        };
        let settled = progress.copies.iter().filter(is_settled);
        settled.map(|copy| copy.table.clone()).collect()
    }
}
