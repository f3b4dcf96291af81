//! Tables that are published while the capture runs.

use flotilla_cdc_config::{ConnectorSettings, CopyMode};
use flotilla_postgres::{Session, VisibleTransactions};

use super::Capture;
use crate::copy::Delivered;
use crate::error::Problem;
use crate::progress::{Event, TableProgress};
use crate::setup;

/// When tables were published.
pub(super) enum Published {
    /// Before the slot was created.
    WithSlot,
    /// While these transactions were open, as PostgreSQL writes them.
    At(String),
}

impl Published {
    async fn now(session: &Session) -> Result<Self, Problem> {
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

/// The copy of tables that were published a moment ago.
pub(super) async fn copy_of_new(
    session: &Session,
    (settings, delivered): (&ConnectorSettings, &Delivered),
    tables: Vec<String>,
) -> Result<Event, Problem> {
    tables.iter().for_each(|table| delivered.forget(table));
    let published = Published::now(session).await?;
    Ok(copy_event(settings, tables, 0, published))
}

/// Those of the tables that are outboxes.
pub(super) fn outboxes_of(settings: &ConnectorSettings, tables: &[String]) -> Vec<String> {
    let outboxes = tables.iter().filter(|table| settings.is_outbox(table));
    outboxes.cloned().collect()
}

impl Capture {
    /// Remembers which rows of new outboxes the stream delivers before they are copied.
    pub(super) fn watch_new_outboxes(&mut self) {
        let copies = self.progress.copies.iter();
        let waiting = copies.filter(|copy| copy.is_outbox && !copy.with_slot && !copy.has_begun());
        for copy in waiting {
            self.copying.delivered.watch(&copy.table);
        }
    }

    /// Older servers go on leaving out a new table if a transaction had written to it before it was published.
    pub(super) fn needs_renewal(&self, table: &str) -> bool {
        let copy = self.progress.copy_of(table);
        self.forgets_new_tables && copy.is_some_and(|copy| !copy.published.is_empty())
    }

    /// Returns whether the stream has to start again now, so that it has the new tables.
    pub(super) async fn renew(&mut self) -> Result<bool, Problem> {
        let confirmed = self.replication.confirmed();
        let renewal = self.copying.renewal.as_ref();
        let Some((position, visible)) = renewal.filter(|(position, _)| confirmed >= *position)
        else {
            return Ok(false);
        };
        // The new stream begins there, and must not read the transactions from before the publication again.
        let slot = setup::find_slot(&self.session, &self.settings.slot).await?;
        if slot.is_none_or(|slot| slot.confirmed < *position) {
            return Ok(false);
        }
        // The copies of the others wait for their own transactions.
        let is_settled = |copy: &&TableProgress| {
            let published = VisibleTransactions::parse(&copy.published);
            published.is_some_and(|published| visible.is_after(&published)) && !copy.has_begun()
        };
        let settled = self.progress.copies.iter().filter(is_settled);
        let tables: Vec<_> = settled.map(|copy| copy.table.clone()).collect();
        tracing::info!(connector = %self.connector.name, tables = tables.join(", "), "the stream starts again, so that it has the new tables");
        // It is unknown which of the later rows the server has left out, so all are copied.
        self.change(Event::Copy {
            outboxes: outboxes_of(&self.settings, &tables),
            tables,
            request: 0,
            with_slot: false,
            published: String::new(),
        });
        self.save().await?;
        self.drain().await;
        Ok(true)
    }
}
