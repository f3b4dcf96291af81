//! Checks a database: its settings, the permissions of the user, the tables and the slots.

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::Client;
use flotilla_client::admin::ConnectorFinding;
use flotilla_postgres::{LOG_END, PostgresError, Session, Source, quote_literal};
use flotilla_worker::Journal;

use crate::access::OwnedConnector;
use crate::error::CaptureError;
use crate::events::Losses;
use crate::finding::ok;
pub(crate) use crate::finding::{error, warning};
use crate::lifecycle::{journal_place, slots_of_others};
use crate::progress::{OwnSlot, Progress};
use crate::{
    avro, capture, deleted_topics, event_checks, hidden, publication, renamed, server, setup,
};

const STOPS_FOR_GAPS: &str = "a migration of one table can stop this connector, as in the release that has created it: with \
                              gap.action=repair it goes on and repairs the topic, and gap.action=stop keeps it as it is";

struct LogicalSlot {
    name: String,
    is_active: bool,
    is_lost: bool,
    /// The size of its log, as in `11 kB`.
    kept: String,
}

/// `client` has the identity of the node. `losses` are those that the events have had so far.
pub(crate) async fn diagnose(
    client: &Client,
    connector: &OwnedConnector,
    source: &Source,
    settings: &ConnectorSettings,
    slot: &OwnSlot,
    losses: Losses,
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
        let system = setup::system_of(&session).await?;
        let columns = hidden::all_columns(&session, settings).await?;
        let saved = Journal::<Progress>::peek(client, &journal_place(&connector.work)).await?;
        let left = renamed::warning(&session, settings, &saved.continuity).await?;
        findings.extend(left.map(|message| warning(message, "")));
        if settings.gaps.has_former_action {
            findings.push(warning(STOPS_FOR_GAPS, ""));
        }
        if !columns.is_empty() {
            let known = saved.hidden.still_hidden(settings, &system);
            let renamed = known.check(settings, &columns).err();
            findings.extend(renamed.map(|reason| error(reason.to_string(), "")));
            let keys = hidden::key_warning(settings, &columns);
            findings.extend(keys.map(|message| warning(message, "")));
        }
        let names = avro::column_name_warning(&session, settings).await?;
        findings.extend(names.map(|message| warning(message, "")));
        let mut lacks = capture::table_warnings(&session, settings, &saved).await?;
        lacks.extend(event_checks::key_warning(&session, settings).await?);
        lacks.extend(event_checks::value_warnings(&session, settings, losses).await?);
        let name = connector.work.name.as_str();
        lacks.extend(deleted_topics::diagnose(client, name, settings, &saved).await?);
        findings.extend(lacks.into_iter().map(|message| warning(message, "")));
        if !slot.exists {
            findings.extend(find_old_transaction(&session).await?);
        }
        let slots = read_slots(&session).await?;
        let adopts = connector
            .details
            .offset_change
            .as_ref()
            .is_some_and(|change| change.offset.is_some());
        findings.extend(check_own_slot(settings, slot, &slots, adopts));
        let own = [settings.slot.as_str(), slot.name.as_str()];
        let others = slots
            .iter()
            .filter(|other| !own.contains(&other.name.as_str()));
        let idle: Vec<_> = others.filter(|other| !other.is_active).collect();
        let names: Vec<_> = idle.iter().map(|other| other.name.as_str()).collect();
        let taken = slots_of_others(client, &connector.work.name, &system, &names).await?;
        findings.extend(idle.iter().map(|other| other.idle_warning(&taken)));
        Ok::<_, CaptureError>(())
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

/// The creation of a slot waits for all transactions that have written.
async fn find_old_transaction(
    session: &Session,
) -> Result<Option<ConnectorFinding>, PostgresError> {
    let query = "SELECT pid, usename, application_name FROM pg_stat_activity WHERE backend_xid IS NOT NULL \
                 AND COALESCE(xact_start < now() - interval '5 seconds', true) ORDER BY age(backend_xid) DESC LIMIT 1";
    Ok(session.row(query).await?.map(|row| {
        let (pid, user, program) = (row.text(0), row.text(1), row.text(2));
        warning(
            format!("a new replication slot has to wait for the open transaction of process {pid} (user {user}, application {program:?})"),
            format!("-- to roll it back: SELECT pg_terminate_backend({pid});"),
        )
    }))
}

async fn read_slots(session: &Session) -> Result<Vec<LogicalSlot>, PostgresError> {
    // Nobody reads the copies that a standby keeps of the slots of its primary.
    let slots = format!(
        "SELECT slot_name, active OR (pg_is_in_recovery() AND to_jsonb(s) @> '{{\"synced\": true}}'), wal_status = 'lost', \
         pg_size_pretty(COALESCE(pg_wal_lsn_diff({LOG_END}, restart_lsn), 0)) FROM pg_replication_slots s \
         WHERE slot_type = 'logical' ORDER BY 1"
    );
    let rows = session.rows(&slots).await?;
    let slots = rows.iter().map(|row| LogicalSlot {
        name: row.text(0).to_owned(),
        is_active: row.is_true(1),
        is_lost: row.is_true(2),
        kept: row.text(3).to_owned(),
    });
    Ok(slots.collect())
}

/// `has_offset` says that an offset was set, with which the connector takes over a slot.
fn check_own_slot(
    settings: &ConnectorSettings,
    own: &OwnSlot,
    slots: &[LogicalSlot],
    has_offset: bool,
) -> Option<ConnectorFinding> {
    const COPY_AGAIN: &str = "copy all tables again with `flotilla connector resnapshot`";
    let name = &settings.slot;
    let Some(found) = slots.iter().find(|slot| slot.name == *name) else {
        let message = format!("replication slot {name} is missing: {COPY_AGAIN}");
        return own.exists.then(|| error(message, ""));
    };
    Some(
        if !own.is_own && !has_offset && !settings.lifecycle.adopts_slot {
            let message = format!(
                "replication slot {name} exists, but this connector has not created it: set slot.name to another name. To take \
             it over from Debezium, set the connector's offsets or slot.adopt=true"
            );
            error(message, "")
        } else if found.is_lost {
            error(
                format!("the log for replication slot {name} is lost: {COPY_AGAIN}"),
                "",
            )
        } else {
            let kept = &found.kept;
            ok(format!(
                "replication slot {name} exists, and the database keeps {kept} of its log for it"
            ))
        },
    )
}

impl LogicalSlot {
    /// `taken` are the slots of other connectors. These are not named, because the caller may have no right to see them.
    fn idle_warning(&self, taken: &[&str]) -> ConnectorFinding {
        let Self { name, kept, .. } = self;
        if taken.contains(&name.as_str()) {
            let message = format!(
                "replication slot {name} belongs to another connector of this cluster, which is not running, and the \
                 database keeps {kept} of its log for it"
            );
            return warning(message, "");
        }
        // A comment, because the SQL of all findings must be safe to run.
        warning(
            format!(
                "nobody reads replication slot {name}, and the database keeps {kept} of its log for it"
            ),
            format!(
                "-- if no program needs its changes: SELECT pg_drop_replication_slot({});",
                quote_literal(name)
            ),
        )
    }
}
