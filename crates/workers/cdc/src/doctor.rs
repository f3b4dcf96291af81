//! Checks a database: its settings, the permissions of the user, the tables and the slots.

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::admin::ConnectorFinding;
use flotilla_postgres::{LOG_END, PostgresError, Session, Source, quote_literal};

use crate::error::CaptureError;
pub(crate) use crate::finding::error;
use crate::finding::{ok, warning};
use crate::progress::OwnSlot;
use crate::{publication, server, setup};

pub(crate) async fn diagnose(
    source: &Source,
    settings: &ConnectorSettings,
    slot: &OwnSlot,
) -> Vec<ConnectorFinding> {
    let session = match Session::connect(source).await {
        Ok(session) => session,
        Err(problem) => return vec![error(CaptureError::from(problem).to_string(), "")],
    };
    let mut findings = vec![ok(format!("connected to {source:?}"))];
    let checked = async {
        check_settings(&session, &mut findings).await?;
        Box::pin(server::diagnose(&session, source, settings, &mut findings)).await?;
        findings.extend(publication::diagnose(&session, settings).await?);
        check_slots(&session, settings, slot, &mut findings).await
    };
    if let Err(cause) = checked.await {
        findings.push(error(format!("the checks ended early: {cause}"), ""));
    }
    findings
}

async fn check_settings(
    session: &Session,
    findings: &mut Vec<ConnectorFinding>,
) -> Result<(), PostgresError> {
    let level = session.value("SHOW wal_level").await?.unwrap_or_default();
    findings.push(if level == "logical" {
        ok("wal_level is logical")
    } else if let Some(switch) = setup::hosted_switch(session).await? {
        let remedy =
            format!("turn on {switch} in the settings of the service, and restart PostgreSQL");
        error(
            format!("wal_level is {level}, and must be logical: {remedy}"),
            "",
        )
    } else {
        let sql = "ALTER SYSTEM SET wal_level = 'logical'; -- then restart PostgreSQL";
        error(format!("wal_level is {level}, and must be logical"), sql)
    });
    let slots = "SELECT (SELECT count(*) FROM pg_replication_slots), current_setting('max_replication_slots')::int";
    let slots = session.row(slots).await?.unwrap_or_default();
    let used: u64 = slots.number(0).unwrap_or_default();
    let limit: u64 = slots.number(1).unwrap_or_default();
    findings.push(if used < limit {
        ok(format!("{used} of {limit} replication slots are used"))
    } else {
        let sql = format!(
            "ALTER SYSTEM SET max_replication_slots = {}; -- then restart PostgreSQL",
            limit + 10
        );
        warning(format!("all {limit} replication slots are used"), sql)
    });
    let kept = session
        .value("SHOW max_slot_wal_keep_size")
        .await?
        .unwrap_or_default();
    if kept == "-1" {
        let message = "max_slot_wal_keep_size is not set: a slot that nobody reads can fill the disk of the database";
        findings.push(warning(
            message,
            "ALTER SYSTEM SET max_slot_wal_keep_size = '50GB'; SELECT pg_reload_conf();",
        ));
    }
    Ok(())
}

async fn check_slots(
    session: &Session,
    settings: &ConnectorSettings,
    slot: &OwnSlot,
    findings: &mut Vec<ConnectorFinding>,
) -> Result<(), PostgresError> {
    // Nobody reads the copies that a standby keeps of the slots of its primary.
    let slots = format!(
        "SELECT slot_name, active OR (pg_is_in_recovery() AND to_jsonb(s) @> '{{\"synced\": true}}'), COALESCE(wal_status, ''), \
         pg_size_pretty(pg_wal_lsn_diff({LOG_END}, restart_lsn)) FROM pg_replication_slots s \
         WHERE slot_type = 'logical' ORDER BY 1"
    );
    let mut is_there = false;
    for row in session.rows(&slots).await? {
        let (name, is_active) = (row.text(0), row.is_true(1));
        let (status, kept) = (row.text(2), row.text(3));
        if name != settings.slot {
            if !is_active {
                let message = format!(
                    "nobody reads replication slot {name}, and the database keeps {kept} of its log for it"
                );
                let sql = format!(
                    "SELECT pg_drop_replication_slot({}); -- if it is not needed",
                    quote_literal(name)
                );
                findings.push(warning(message, sql));
            }
            continue;
        }
        is_there = true;
        findings.push(match (slot.is_own, status) {
            (false, _) => error(
                format!("replication slot {name} exists, but this connector has not created it: set slot.name to another name"),
                "",
            ),
            (true, "lost") => error(
                format!("the log for replication slot {name} is lost: copy all tables again with `flotilla connector resnapshot`"),
                "",
            ),
            (true, _) => ok(format!("replication slot {name} exists, and the database keeps {kept} of its log for it")),
        });
    }
    if slot.exists && !is_there {
        let message = format!(
            "replication slot {} is missing: copy all tables again with `flotilla connector resnapshot`",
            settings.slot
        );
        findings.push(error(message, ""));
    }
    Ok(())
}
