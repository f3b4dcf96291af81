//! Replication slots that a connector takes over, and those that outlive it.

mod adoption;
mod deletion;
mod offsets;

use flotilla_client::PartitionIndex;
use flotilla_client::admin::ConnectorDescription;
use flotilla_postgres::{PostgresError, Session, quote_literal};
use flotilla_protocol::connector_progress_topic;
use flotilla_worker::{Incarnation, JournalPlace};

pub(crate) use self::adoption::{SlotCheck, slots_of_others};
pub(crate) use self::deletion::finish_deletion;
pub(crate) use self::offsets::reply;

/// Where the progress of a connector is saved.
pub(crate) fn journal_place(connector: &ConnectorDescription) -> JournalPlace {
    JournalPlace {
        topic: connector_progress_topic(&connector.name),
        partition: PartitionIndex::new(0),
        incarnation: Incarnation(connector.created_at),
    }
}

/// Whether something else than a connector reads the slot: for example Debezium, to which it was given back.
pub(crate) async fn is_used_by_other_program(
    session: &Session,
    slot: &str,
) -> Result<bool, PostgresError> {
    let query = format!(
        "SELECT 1 FROM pg_replication_slots s JOIN pg_stat_activity a ON a.pid = s.active_pid \
         WHERE s.slot_name = {} AND a.application_name NOT LIKE 'flotilla %'",
        quote_literal(slot)
    );
    Ok(session.row(&query).await?.is_some())
}
