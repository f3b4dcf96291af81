//! The replication slot of a connector.

use std::time::Duration;

use flotilla_cdc_config::{RetainedLog, RetainedLogAction};
use flotilla_postgres::{Lsn, PostgresError, Session, Source, quote_literal};
use tokio::time::{Instant, sleep};

use crate::error::CaptureError;
use crate::progress::OwnSlot;

/// The SQL state of a slot that another connection uses.
const IN_USE: &str = "55006";
/// How long a slot in use is tried to be dropped.
const SLOT_TIMEOUT: Duration = Duration::from_secs(5);
const SLOT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The state of a replication slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Slot {
    pub(crate) plugin: String,
    pub(crate) database: String,
    pub(crate) is_active: bool,
    pub(crate) confirmed: Lsn,
    /// The database keeps its log from here on.
    pub(crate) kept_from: Lsn,
    /// `reserved`, `extended`, `unreserved` or `lost`.
    pub(crate) wal_status: String,
    /// Standbys may keep a copy of it.
    pub(crate) is_failover: bool,
    /// It is, or was before a promotion, the copy of a slot of the primary.
    pub(crate) is_synced: bool,
    /// A copy that is not ready. It is dropped at a promotion.
    pub(crate) is_temporary: bool,
    /// PostgreSQL's `invalidation_reason`. Empty if there is none, or the version does not have it.
    invalidation_reason: String,
}

impl Slot {
    /// Why the slot with this name can no longer be read.
    pub(crate) fn invalidation(&self, name: &str) -> Option<String> {
        let cause = match self.invalidation_reason.as_str() {
            "" if self.wal_status != "lost" => return None,
            "" | "wal_removed" => {
                return Some(format!(
                    "the database has removed the log that replication slot {name} needs, because of max_slot_wal_keep_size"
                ));
            }
            "rows_removed" => {
                "the primary has removed rows that it needs (set hot_standby_feedback and primary_slot_name on the standby)"
            }
            "wal_level_insufficient" => "the wal_level of the primary is not logical",
            "idle_timeout" => "it was not used for idle_replication_slot_timeout",
            "conflicting" => {
                "of a conflict with recovery (set hot_standby_feedback and primary_slot_name on the standby)"
            }
            other => {
                return Some(format!(
                    "the database has invalidated replication slot {name} ({other})"
                ));
            }
        };
        Some(format!(
            "the database has invalidated replication slot {name}, because {cause}"
        ))
    }
}

/// Checks that logical replication is possible, and returns the identifier of the database cluster.
pub(crate) async fn check_server(session: &Session) -> Result<String, CaptureError> {
    let level = session.value("SHOW wal_level").await?.unwrap_or_default();
    if level != "logical" {
        let remedy = match hosted_switch(session).await? {
            Some(switch) => format!("turn on {switch} in the settings of the service"),
            None => "run `ALTER SYSTEM SET wal_level = logical`".to_owned(),
        };
        return Err(CaptureError::Permanent(format!(
            "the database has wal_level={level}: {remedy} and restart PostgreSQL"
        )));
    }
    Ok(system_of(session).await?)
}

/// The setting with which a hosted service sets `wal_level`.
pub(crate) async fn hosted_switch(session: &Session) -> Result<Option<String>, PostgresError> {
    let query = "SELECT name FROM pg_catalog.pg_settings \
                 WHERE name IN ('rds.logical_replication', 'cloudsql.logical_decoding', 'alloydb.logical_decoding')";
    session.value(query).await
}

pub(crate) async fn system_of(session: &Session) -> Result<String, PostgresError> {
    let system = session
        .value("SELECT system_identifier FROM pg_control_system()")
        .await;
    match system {
        Ok(system) => Ok(system.unwrap_or_default()),
        // Without the permission, a replaced database cannot be recognised.
        Err(error) if error.state() == Some("42501") => Ok(String::new()),
        Err(error) => Err(error),
    }
}

/// Compares identifiers of database clusters, which can be unknown.
pub(crate) fn is_same_system(one: &str, other: &str) -> bool {
    one.is_empty() || other.is_empty() || one == other
}

/// Whether the slot of a connector belongs to this database cluster. Another one can have a slot with the same name.
pub(crate) async fn is_here(session: &Session, slot: &OwnSlot) -> Result<bool, PostgresError> {
    Ok(is_same_system(&system_of(session).await?, &slot.system))
}

/// Whether the server forgets tables that are published while a transaction writes to them. This was corrected in minor releases
/// of May 2025.
pub(crate) async fn forgets_new_tables(session: &Session) -> Result<bool, PostgresError> {
    let version = session.value("SHOW server_version_num").await?;
    let version = version.and_then(|version| version.parse().ok());
    Ok(version.is_some_and(forgets_new_tables_in))
}

fn forgets_new_tables_in(version: u32) -> bool {
    let corrected = [(14, 18), (15, 13), (16, 9), (17, 5)];
    let (major, minor) = (version / 10_000, version % 10_000);
    let corrected = corrected.iter().find(|(of, _)| *of == major);
    corrected.map_or(major < 14, |(_, first)| minor < *first)
}

pub(crate) async fn find_slot(
    session: &Session,
    name: &str,
) -> Result<Option<Slot>, PostgresError> {
    // Older versions lack some of the columns.
    let query = format!(
        "SELECT plugin, database, active, confirmed_flush_lsn, restart_lsn, j->>'wal_status', (j->>'failover')::bool, \
         (j->>'synced')::bool, temporary, \
         coalesce(j->>'invalidation_reason', CASE WHEN (j->>'conflicting')::bool THEN 'conflicting' END) \
         FROM pg_replication_slots s, to_jsonb(s) j WHERE slot_name = {}",
        quote_literal(name)
    );
    let row = session.row(&query).await?;
    Ok(row.map(|row| Slot {
        plugin: row.text(0).to_owned(),
        database: row.text(1).to_owned(),
        is_active: row.is_true(2),
        confirmed: row.number(3).unwrap_or_default(),
        kept_from: row.number(4).unwrap_or_default(),
        wal_status: row.text(5).to_owned(),
        is_failover: row.is_true(6),
        is_synced: row.is_true(7),
        is_temporary: row.is_true(8),
        invalidation_reason: row.text(9).to_owned(),
    }))
}

/// Returns a warning if the database keeps too much of its log. Fails if the slot has to be dropped for this reason.
pub(crate) fn check_retained(
    retained_bytes: u64,
    limit: &RetainedLog,
) -> Result<Option<String>, CaptureError> {
    if retained_bytes <= limit.bytes_max {
        return Ok(None);
    }
    if limit.action == RetainedLogAction::DropSlot {
        return Err(CaptureError::DropSlot);
    }
    Ok(Some(format!(
        "the database keeps {} MiB of its log for this connector, more than retained.wal.max.bytes",
        retained_bytes >> 20
    )))
}

/// Why a slot cannot be created.
pub(crate) fn creation_error(error: PostgresError) -> CaptureError {
    match error.state() {
        Some("53400") => CaptureError::Permanent(format!(
            "{error}: drop a slot that is not used, or increase max_replication_slots"
        )),
        // Somebody has created it since the check. The next start says what to do with that slot.
        Some("42710") => CaptureError::Transient(error.to_string()),
        _ => error.into(),
    }
}

/// Ends the connection of a previous owner, which the server may not have noticed yet.
pub(crate) async fn free_slot(
    session: &Session,
    source: &Source,
    name: &str,
) -> Result<(), PostgresError> {
    // PostgreSQL cuts the name.
    let application = format!("left({}, 63)", quote_literal(&source.application));
    let end = format!(
        "SELECT pg_terminate_backend(a.pid, 5000) FROM pg_replication_slots s \
         JOIN pg_stat_activity a ON a.pid = s.active_pid \
         WHERE s.slot_name = {} AND a.application_name = {application}",
        quote_literal(name)
    );
    session.rows(&end).await.map(std::mem::drop)
}

/// Drops the slot, even if its connection has not ended yet. Returns whether there was one.
pub(crate) async fn drop_slot(session: &Session, name: &str) -> Result<bool, PostgresError> {
    let gives_up_at = Instant::now() + SLOT_TIMEOUT;
    loop {
        match try_to_drop_slot(session, name).await {
            // A connection that the capture had just begun uses the slot once more.
            Err(error) if error.state() == Some(IN_USE) && Instant::now() < gives_up_at => {
                sleep(SLOT_POLL_INTERVAL).await;
            }
            dropped => return dropped,
        }
    }
}

async fn try_to_drop_slot(session: &Session, name: &str) -> Result<bool, PostgresError> {
    let name = quote_literal(name);
    let end = format!(
        "SELECT pg_terminate_backend(active_pid, 5000) FROM pg_replication_slots \
         WHERE slot_name = {name} AND active_pid IS NOT NULL"
    );
    // The user may not have the permission. Then the slot is free when the connection has ended.
    let _ = session.rows(&end).await;
    let drop = format!(
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = {name}"
    );
    Ok(!session.rows(&drop).await?.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_without_the_publication_fix_are_recognised() {
        for (version, expected) in [
            (140_017, true),
            (140_018, false),
            (150_012, true),
            (170_005, false),
            (180_000, false),
        ] {
            assert_eq!(forgets_new_tables_in(version), expected, "{version}");
        }
    }
}
