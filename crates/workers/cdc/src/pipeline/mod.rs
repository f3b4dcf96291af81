//! Makes the final records of changes. It needs neither a database nor a clock.
//!
//! ```text
//!   Change ──┬─► EventWriter ───┬─► Event                  usual configurations
//!            └─► OutboxRouter ──┴─► Transformer ─► Event   with a chain
//! ```
//!
//! The writers rename topics and apply `JsonConverter` by themselves, and `row_events` extracts rows from their text. Only other
//! transformations and converters need a chain, which takes each event apart. Keys and values that no step looks into become Avro
//! in the writer.

mod chained;
mod concealment;
mod layout;
mod nulls;
mod row_events;

use bytes::Bytes;
use flotilla_cdc_config::{ConnectorSettings, RowEvents};

use self::chained::Chained;
pub(crate) use self::concealment::{conceals_columns, visible_part};
pub(crate) use self::layout::{KeyLayout, Layout, RowLayout, layout};
pub(crate) use self::nulls::{keeping_nulls, replaces_null};
use crate::change::{Change, ChangeKind, Origin, Table};
use crate::event::{Event, EventError};
use crate::events::{EventWriter, Losses, OutboxColumns, key_columns};
use crate::outbox::OutboxRouter;

pub(crate) struct Pipeline {
    events: EventWriter,
    outbox: Option<OutboxRouter>,
    outbox_columns: OutboxColumns,
    rows: Option<RowEvents>,
    chain: Option<Chained>,
}

/// The topic of the events of a table, and whether they have keys. `None` for an outbox, and if the events are dropped.
pub(crate) fn topic_of(settings: &ConnectorSettings, table: &Table) -> Option<(String, bool)> {
    let topic = settings.table_topic(&table.schema, &table.name);
    let topic = topic.filter(|_| !settings.is_outbox(&table.full_name()))?;
    let has_keys = !key_columns(settings, table).is_empty();
    Some((topic, has_keys || chained::makes_keys(settings, table)))
}

impl Pipeline {
    pub(crate) fn new(settings: &ConnectorSettings) -> Self {
        let mut settings = settings.clone();
        let chain = Chained::take_from(&mut settings);
        let avro = chain.as_ref().map(Chained::avro).unwrap_or_default();
        Self {
            outbox: OutboxRouter::of(&settings),
            outbox_columns: OutboxColumns::default(),
            rows: settings.rows.clone(),
            events: EventWriter::with_avro(settings, avro),
            chain,
        }
    }

    /// The events of a change of a table that is no outbox. None if it is skipped or filtered out.
    pub(crate) fn table_events(&mut self, change: &Change<'_>) -> Result<Vec<Event>, EventError> {
        let events = self.events.write(change)?;
        match (&mut self.chain, &self.rows) {
            (None, None) => Ok(events),
            (None, Some(rows)) => row_events::rows(rows, events),
            (Some(chain), _) if chain.leaves_tables_alone() => Ok(events),
            (Some(chain), _) => {
                let events = events
                    .into_iter()
                    .filter_map(|event| chain.apply_to_table(event).transpose());
                let events = events.collect::<Result<_, _>>();
                events.map_err(|error| of_table(change.table, &error))
            }
        }
    }

    pub(crate) fn outbox_events(&mut self, change: &Change<'_>) -> Result<Vec<Event>, EventError> {
        let Some(outbox) = &self.outbox else {
            return self.table_events(change);
        };
        let (ChangeKind::Read { row, .. } | ChangeKind::Insert { new: row }) = change.kind else {
            return outbox.route(change);
        };
        let shown = self
            .outbox_columns
            .shown(self.events.settings(), change.table, row);
        let shown = shown.as_ref().map_or(*change, |(table, new)| Change {
            table,
            kind: ChangeKind::Insert { new },
            origin: change.origin,
        });
        let Some(chain) = &mut self.chain else {
            return outbox.route(&shown);
        };
        let envelope = match chain.needs_envelope() {
            true => self.events.write(change)?.pop(),
            false => None,
        };
        let events = chain.apply_to_outbox(envelope, &change.origin, || outbox.route(&shown));
        events.map_err(|error| of_table(change.table, &error))
    }

    /// The event of a logical message with the prefix of the outbox.
    pub(crate) fn outbox_message_events(
        &mut self,
        content: &[u8],
        origin: &Origin,
    ) -> Result<Vec<Event>, EventError> {
        let Some(outbox) = &self.outbox else {
            return Ok(Vec::new());
        };
        let route = || outbox.route_message(content, origin);
        match &mut self.chain {
            Some(chain) => chain.apply_to_outbox(None, origin, route),
            None => route(),
        }
    }

    /// The event of any other logical message, if it is selected.
    pub(crate) fn message(
        &mut self,
        prefix: &str,
        content: &Bytes,
        origin: &Origin,
    ) -> Result<Option<Event>, EventError> {
        let event = self.events.message(prefix, content, origin);
        self.finish(event)
    }

    /// The event at the beginning of a transaction, if these are configured.
    pub(crate) fn begin(&mut self, origin: &Origin) -> Result<Option<Event>, EventError> {
        let event = self.events.begin(origin);
        self.finish(event)
    }

    /// The event at the end of a transaction, if these are configured.
    pub(crate) fn end(
        &mut self,
        origin: &Origin,
        tables: &[(String, u64)],
    ) -> Result<Option<Event>, EventError> {
        let event = self.events.end(origin, tables);
        self.finish(event)
    }

    /// The event of a heartbeat, if these are configured.
    pub(crate) fn heartbeat(&mut self, now_ms: i64) -> Result<Option<Event>, EventError> {
        let event = self.events.heartbeat(now_ms);
        self.finish(event)
    }

    /// What the events so far have lacked.
    pub(crate) fn losses(&self) -> &Losses {
        self.events.losses()
    }

    /// Adds what the events of a table are likely to lack to `losses`.
    pub(crate) fn foresee(&self, table: &Table, has_full_identity: bool, losses: &mut Losses) {
        self.events.foresee(table, has_full_identity, losses);
    }

    /// Events without a table pass the chain too, as in Kafka Connect.
    fn finish(&mut self, event: Option<Event>) -> Result<Option<Event>, EventError> {
        match (&mut self.chain, event) {
            (Some(chain), Some(event)) => {
                let topic = event.topic.clone();
                chain.apply(event).map_err(|error| {
                    EventError(format!(
                        "an event for {topic}: {error}; the predicate TopicNameMatches limits a transformation to the topics \
                         of tables"
                    ))
                })
            }
            (_, event) => Ok(event),
        }
    }
}

fn of_table(table: &Table, error: &EventError) -> EventError {
    EventError(format!("table {}: {error}", table.full_name()))
}
