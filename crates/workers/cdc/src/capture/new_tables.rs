//! Tables that are published while the capture runs.

use flotilla_cdc_config::{ConnectorSettings, CopyMode};
use flotilla_postgres::{Lsn, Session, VisibleTransactions};

use crate::copy::Delivered;
use crate::error::CaptureError;
use crate::progress::{Event, Progress, TableProgress};

/// When tables were published.
pub(super) enum Published {
    /// Before the slot was created.
    WithSlot,
    /// While these transactions were open, as PostgreSQL writes them.
    At(String),
}

impl Published {
    async fn now(session: &Session) -> Result<Self, CaptureError> {
        // All transactions that are open have lower numbers than this one, so the snapshot covers them.
        session.value("SELECT pg_current_xact_id()").await?;
        let snapshot = session.value("SELECT pg_current_snapshot()").await?;
        Ok(Self::At(snapshot.unwrap_or_default()))
    }
}

/// The tables have to be copied, if rows are copied at all.
pub(super) fn copy_event(
    settings: &ConnectorSettings,
    tables: Vec<String>,
    request: u64,
    published: Published,
) -> Event {
    let (with_slot, published) = match published {
        Published::WithSlot => (true, String::new()),
        Published::At(snapshot) => (false, snapshot),
    };
    match settings.copy {
        CopyMode::Never if request == 0 => Event::Skip { tables },
        CopyMode::Never | CopyMode::Initial | CopyMode::InitialOnly => Event::Copy {
            outboxes: outboxes_of(settings, &tables),
            tables,
            request,
            with_slot,
            published,
        },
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
    let published = Published::now(session).await?;
    Ok(copy_event(settings, tables, 0, published))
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
