//! Capture from a standby, where nothing can be written but the replication slot.

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::admin::ConnectorFinding;
use flotilla_postgres::{PostgresError, Session, quote_identifier, quote_literal};

use crate::error::CaptureError;
use crate::finding::warning;
use crate::setup;

const VERSION_MIN: u32 = 16;

/// No refusal is permanent: during a failover, the address can lead to the standby before it is promoted.
pub(super) async fn admit(
    session: &Session,
    settings: &ConnectorSettings,
) -> Result<(), CaptureError> {
    let (host, version) = (session.server().host(), session.server().major_version());
    let slot = setup::find_slot(session, &settings.slot).await?;
    if slot.is_some_and(|slot| slot.is_synced) {
        return Err(CaptureError::Transient(format!(
            "{host} is a standby with a copy of replication slot {}, which can be read only after a promotion: promote it, \
             or connect to the primary",
            settings.slot
        )));
    }
    let deletes_rows = settings
        .outbox
        .as_ref()
        .is_some_and(|outbox| outbox.deletes_rows);
    let name = quote_literal(&settings.publication);
    let publication = format!("SELECT 1 FROM pg_catalog.pg_publication WHERE pubname = {name}");
    let reason = if version < VERSION_MIN {
        format!(
            "PostgreSQL {version} cannot send changes from one: connect to the primary, or upgrade to {VERSION_MIN}"
        )
    } else if deletes_rows {
        "outbox.delete.after.capture cannot delete rows there: connect to the primary, or turn it off".to_owned()
    } else if session.value(&publication).await?.is_none() {
        format!(
            "publication {} cannot be created there: connect to the primary, or run there CREATE PUBLICATION {} \
             FOR TABLE … WITH (publish_via_partition_root = true)",
            settings.publication,
            quote_identifier(&settings.publication)
        )
    } else {
        return Ok(());
    };
    Err(CaptureError::Transient(format!(
        "{host} is a standby, and {reason}"
    )))
}

/// Finds what lets the standby lose the slot, or keeps changes from arriving there.
pub(super) async fn warnings(session: &Session) -> Result<Vec<ConnectorFinding>, PostgresError> {
    let query = "SELECT current_setting('hot_standby_feedback')::bool, current_setting('primary_slot_name') <> '', \
                 EXISTS (SELECT FROM pg_catalog.pg_stat_wal_receiver), pg_is_wal_replay_paused() \
                 WHERE pg_is_in_recovery()";
    let Some(row) = session.row(query).await? else {
        return Ok(Vec::new());
    };
    let checks = [
        (
            !row.is_true(0),
            "has hot_standby_feedback off, so a VACUUM on the primary can invalidate the replication slot",
            "ALTER SYSTEM SET hot_standby_feedback = on; SELECT pg_reload_conf(); -- on the standby",
        ),
        (
            !row.is_true(1),
            "has no primary_slot_name, so a VACUUM on the primary can invalidate the replication slot while they are disconnected",
            "",
        ),
        (
            !row.is_true(2),
            "does not stream from the primary, so new changes are delayed",
            "",
        ),
        (
            row.is_true(3),
            "has paused its replay, so new changes are delayed",
            "SELECT pg_wal_replay_resume(); -- on the standby",
        ),
    ];
    let host = session.server().host();
    let found = checks.into_iter().filter(|(applies, ..)| *applies);
    let found = found.map(|(_, what, sql)| warning(format!("the standby {host} {what}"), sql));
    Ok(found.collect())
}
