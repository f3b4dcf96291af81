//! Failover slots, of which standbys keep a copy.
//!
//! A connector continues on a promoted standby if two things hold. The standby has a copy of the slot that is ready. And the
//! connector is not ahead of the standby, which the primary ensures for the slots in `synchronized_standby_slots`.

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::admin::ConnectorFinding;
use flotilla_postgres::{Host, PostgresError, ResultRow, Server, Session, Source, quote_literal};
use futures::future::join_all;

use crate::finding::warning;
use crate::setup;

const VERSION_MIN: u32 = 17;
const RELOAD: &str = "SELECT pg_reload_conf();";
const SYNCHRONISE: &str = "ALTER SYSTEM SET sync_replication_slots = on; ALTER SYSTEM SET hot_standby_feedback = on; \
    SELECT pg_reload_conf(); -- on the standby, which also needs primary_slot_name, and a dbname in primary_conninfo";

/// The physical slot of a standby, on the primary.
struct StandbySlot {
    name: String,
    is_active: bool,
    /// The standby reports that it has a logical slot.
    has_logical_slot: bool,
}

/// Makes the slot a failover slot, if that is configured and possible. It is never turned off: an operator may have turned
/// it on. Nobody may be reading the slot.
pub(crate) async fn enable_failover(
    session: &Session,
    source: &Source,
    settings: &ConnectorSettings,
) -> Result<(), PostgresError> {
    if !settings.database.has_failover_slot || !is_possible(session.server()) {
        return Ok(());
    }
    match setup::find_slot(session, &settings.slot).await? {
        Some(slot) if !slot.is_failover => {
            flotilla_postgres::enable_failover(source, &settings.slot).await
        }
        _ => Ok(()),
    }
}

fn is_possible(server: &Server) -> bool {
    server.major_version() >= VERSION_MIN && !server.is_standby
}

/// Finds what would keep the connector from continuing after a failover, and what it waits for because of the standbys.
pub(super) async fn warnings(
    session: &Session,
    source: &Source,
    settings: &ConnectorSettings,
) -> Result<Vec<ConnectorFinding>, PostgresError> {
    let (server, is_wanted) = (session.server(), settings.database.has_failover_slot);
    if !is_possible(server) {
        let message = match server.is_standby {
            true => "slot.failover has no effect on a standby".to_owned(),
            false => format!("slot.failover has no effect before PostgreSQL {VERSION_MIN}"),
        };
        return Ok(is_wanted
            .then(|| warning(message, ""))
            .into_iter()
            .collect());
    }
    let slot = setup::find_slot(session, &settings.slot).await?;
    if !is_wanted && !slot.as_ref().is_some_and(|slot| slot.is_failover) {
        return Ok(Vec::new());
    }
    let query = "SELECT slot_name, active, catalog_xmin IS NOT NULL FROM pg_catalog.pg_replication_slots \
                 WHERE slot_type = 'physical' AND NOT temporary ORDER BY 1";
    let standbys = session.rows(query).await?;
    let standbys: Vec<_> = standbys.iter().map(StandbySlot::read).collect();
    let awaited = session.value("SHOW synchronized_standby_slots").await?;
    let mut findings = check_awaited(&awaited.unwrap_or_default(), &standbys);
    if slot.is_none() {
        return Ok(findings);
    }
    let others = source.hosts.iter().filter(|host| *host != server.host());
    let checks: Vec<_> = others
        .map(|host| check_copy(source, host, &settings.slot))
        .collect();
    if checks.is_empty() && !standbys.iter().any(|standby| standby.has_logical_slot) {
        let message = format!(
            "replication slot {} is not synchronised to any standby, so the connector cannot continue after a failover",
            settings.slot
        );
        findings.push(warning(message, SYNCHRONISE));
    }
    findings.extend(join_all(checks).await.into_iter().flatten());
    Ok(findings)
}

/// `awaited` is the value of `synchronized_standby_slots`.
fn check_awaited(awaited: &str, standbys: &[StandbySlot]) -> Vec<ConnectorFinding> {
    let awaited = awaited
        .split(',')
        .map(|name| name.trim().trim_matches('"').to_lowercase());
    let awaited: Vec<_> = awaited.filter(|name| !name.is_empty()).collect();
    let active = standbys.iter().filter(|standby| standby.is_active);
    let is_used = |name: &&str| active.clone().any(|standby| standby.name == *name);
    let (kept, unused): (Vec<_>, Vec<_>) = awaited.iter().map(String::as_str).partition(is_used);
    // Other physical slots may belong to backups, or to standbys that are not meant to be promoted.
    let ahead = active.filter(|standby| kept.is_empty() || standby.has_logical_slot);
    let ahead = ahead.filter(|standby| !awaited.contains(&standby.name));
    let ahead: Vec<_> = ahead.map(|standby| standby.name.as_str()).collect();
    // All findings have the same value, so that none undoes another.
    let names = quote_literal(&[&kept[..], &ahead].concat().join(", "));
    let sql = format!("ALTER SYSTEM SET synchronized_standby_slots = {names}; {RELOAD}");
    let mut findings = Vec::new();
    for name in unused {
        let message = if standbys.iter().any(|standby| standby.name == name) {
            format!(
                "the database holds back new changes until a standby uses slot {name}, which is in \
                 synchronized_standby_slots: start that standby, or remove the slot from the setting"
            )
        } else {
            format!(
                "the database holds back new changes, because synchronized_standby_slots has {name}, which is not the \
                 physical slot of a standby: remove it from the setting"
            )
        };
        findings.push(warning(message, &sql));
    }
    if !ahead.is_empty() {
        let message = format!(
            "synchronized_standby_slots lacks {}, so the connector can run ahead of the standby, and would have to stop after a \
             failover",
            ahead.join(", ")
        );
        findings.push(warning(message, sql));
    }
    findings
}

/// Asks another host whether the connector could continue there.
async fn check_copy(source: &Source, host: &Host, name: &str) -> Option<ConnectorFinding> {
    let asking = async {
        let session = Session::connect(&source.on_host(host)).await?;
        let slot = setup::find_slot(&session, name).await?;
        let setting = "SELECT current_setting('sync_replication_slots', true)::bool";
        let is_syncing = session.row(setting).await?.unwrap_or_default().is_true(0);
        Ok::<_, PostgresError>((session.server().is_standby, is_syncing, slot))
    };
    let (reason, sql) = match asking.await {
        Err(error) => (format!("it cannot be asked: {error}"), String::new()),
        Ok((false, ..)) => ("it is a primary too".to_owned(), String::new()),
        Ok((_, false, _)) => (
            "sync_replication_slots is off there".to_owned(),
            SYNCHRONISE.to_owned(),
        ),
        Ok((_, _, None)) => ("it has no copy yet".to_owned(), SYNCHRONISE.to_owned()),
        Ok((_, _, Some(slot))) if !slot.is_synced => (
            "it has a slot of its own with this name".to_owned(),
            format!(
                "SELECT pg_drop_replication_slot({}); -- on {host}",
                quote_literal(name)
            ),
        ),
        Ok((_, _, Some(slot))) if slot.is_temporary => (
            "its copy becomes ready when the slot has advanced on the primary".to_owned(),
            "SELECT pg_log_standby_snapshot();".to_owned(),
        ),
        Ok((_, _, Some(slot))) => (slot.invalidation(name)?, String::new()),
    };
    let message = format!(
        "replication slot {name} is not synchronised to {host}, so the connector cannot continue there after a failover ({reason})"
    );
    Some(warning(message, sql))
}

impl StandbySlot {
    fn read(row: &ResultRow) -> Self {
        Self {
            name: row.text(0).to_owned(),
            is_active: row.is_true(1),
            has_logical_slot: row.is_true(2),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standbys_that_are_not_awaited_or_are_awaited_in_vain_are_reported() {
        let standbys = [
            ("a", true, true),
            ("backup", true, false),
            ("down", false, true),
        ];
        let standbys = standbys.map(|(name, is_active, has_logical_slot)| StandbySlot {
            name: name.to_owned(),
            is_active,
            has_logical_slot,
        });
        for (awaited, expected) in [
            ("a", None),
            ("", Some(("lacks a, backup,", "= 'a, backup';"))),
            ("backup", Some(("lacks a,", "= 'backup, a';"))),
            ("A, \"down\"", Some(("uses slot down", "= 'a';"))),
            ("a,gone", Some(("has gone, which", "= 'a';"))),
        ] {
            let findings = check_awaited(awaited, &standbys);
            assert_eq!(findings.len(), usize::from(expected.is_some()), "{awaited}");
            if let Some((message, sql)) = expected {
                assert!(findings[0].message.contains(message), "{findings:?}");
                assert!(findings[0].sql.contains(sql), "{findings:?}");
            }
        }
        let findings = check_awaited("gone", &standbys[..1]);
        let has_one_remedy = findings.iter().all(|one| one.sql.contains("= 'a';"));
        assert!(findings.len() == 2 && has_one_remedy, "{findings:?}");
    }
}
