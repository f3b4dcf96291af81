//! Checks a database: its settings, the permissions of the user, the tables and the slots.

use flotilla_cdc_config::{ConnectorSettings, PublicationMode};
use flotilla_client::admin::{ConnectorFinding, FindingLevel};
use flotilla_postgres::{PostgresError, Session, Source, quote_identifier, quote_literal};

use crate::error::CaptureError;
use crate::progress::OwnSlot;
use crate::publication::{self, Publication, SelectedTable, selected_tables};

/// Tables with the same finding are listed up to this number.
const TABLES_MAX: usize = 20;

pub(crate) fn error(message: impl Into<String>, sql: impl Into<String>) -> ConnectorFinding {
    finding(FindingLevel::Error, message, sql)
}

fn warning(message: impl Into<String>, sql: impl Into<String>) -> ConnectorFinding {
    finding(FindingLevel::Warning, message, sql)
}

fn ok(message: impl Into<String>) -> ConnectorFinding {
    finding(FindingLevel::Ok, message, "")
}

fn finding(
    level: FindingLevel,
    message: impl Into<String>,
    sql: impl Into<String>,
) -> ConnectorFinding {
    ConnectorFinding {
        level,
        message: message.into(),
        sql: sql.into(),
    }
}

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
        check_user(&session, settings, &mut findings).await?;
        check_tables(&session, settings, &mut findings).await?;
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
    } else {
        let sql = "ALTER SYSTEM SET wal_level = 'logical'; -- then restart PostgreSQL";
        error(format!("wal_level is {level}, and must be logical"), sql)
    });
    let version = session
        .value("SHOW server_version_num")
        .await?
        .unwrap_or_default();
    if version
        .parse::<u32>()
        .is_ok_and(|version| version < 140_000)
    {
        findings.push(error("PostgreSQL is older than version 14", ""));
    }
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

async fn check_user(
    session: &Session,
    settings: &ConnectorSettings,
    findings: &mut Vec<ConnectorFinding>,
) -> Result<(), PostgresError> {
    let user = quote_identifier(&settings.database.user);
    let roles = "SELECT rolreplication OR rolsuper, rolsuper, has_database_privilege(current_database(), 'CREATE') \
                 FROM pg_roles WHERE rolname = current_user";
    let roles = session.row(roles).await?.unwrap_or_default();
    findings.push(if roles.is_true(0) {
        ok("the user may read the changes")
    } else {
        error(
            "the user may not read the changes",
            format!("ALTER ROLE {user} REPLICATION;"),
        )
    });
    let publication = quote_literal(&settings.publication);
    let exists = format!("SELECT 1 FROM pg_publication WHERE pubname = {publication}");
    if session.value(&exists).await?.is_some() {
        findings.push(ok(format!("publication {} exists", settings.publication)));
        return Ok(());
    }
    let name = quote_identifier(&settings.publication);
    findings.push(match settings.publication_mode {
        PublicationMode::Disabled => error(
            format!("publication {name} does not exist"),
            publication::creation(&name, " FOR ALL TABLES") + ";",
        ),
        PublicationMode::AllTables if !roles.is_true(1) => error(
            "only a superuser can create a publication for all tables",
            publication::creation(&name, " FOR ALL TABLES") + ";",
        ),
        PublicationMode::Filtered if !roles.is_true(2) => error(
            "the user may not create a publication",
            format!(
                "GRANT CREATE ON DATABASE {} TO {user};",
                quote_identifier(&settings.database.name)
            ),
        ),
        _ => ok("the connector can create its publication"),
    });
    Ok(())
}

async fn check_tables(
    session: &Session,
    settings: &ConnectorSettings,
    findings: &mut Vec<ConnectorFinding>,
) -> Result<(), PostgresError> {
    let tables = selected_tables(session, settings).await?;
    if tables.is_empty() {
        findings.push(warning(
            "no table is selected: check table.include.list and schema.include.list",
            "",
        ));
        return Ok(());
    }
    findings.push(ok(format!("selected tables: {}", tables.len())));
    let user = quote_identifier(&settings.database.user);
    let unreadable: Vec<_> = tables.iter().filter(|table| !table.is_readable).collect();
    let sql = statements(&unreadable, |table| {
        let schema = quote_identifier(&table.schema);
        format!(
            "GRANT USAGE ON SCHEMA {schema} TO {user}; GRANT SELECT ON {} TO {user};",
            table.quoted()
        )
    });
    let what = "the user may not read";
    add(findings, FindingLevel::Error, &unreadable, what, sql);

    let found = Publication::find(session, &settings.publication).await?;
    let is_published =
        |table: &&SelectedTable| found.as_ref().is_some_and(|found| found.has(table));
    let (published, missing): (Vec<_>, Vec<_>) = tables.iter().partition(is_published);
    check_identities(&published, &missing, findings);
    if settings.publication_mode == PublicationMode::Filtered {
        check_owners(settings, found.as_ref(), &missing, findings);
    }
    Ok(())
}

/// Finds tables without a primary key or another replica identity.
fn check_identities(
    published: &[&SelectedTable],
    missing: &[&SelectedTable],
    findings: &mut Vec<ConnectorFinding>,
) {
    let refused = "because of the publication, PostgreSQL refuses to update and delete rows of tables without a primary key:";
    let left_out = "not captured, because PostgreSQL would refuse to update and delete rows of tables without a primary key:";
    for (level, what, tables) in [
        (FindingLevel::Error, refused, published),
        (FindingLevel::Warning, left_out, missing),
    ] {
        let keyless = tables.iter().filter(|table| !table.has_identity);
        let keyless: Vec<_> = keyless.copied().collect();
        let sql = statements(&keyless, |table| {
            format!("ALTER TABLE {} REPLICA IDENTITY FULL;", table.quoted())
        });
        add(findings, level, &keyless, what, sql);
    }
}

/// Finds tables that the user cannot add to the publication.
fn check_owners(
    settings: &ConnectorSettings,
    found: Option<&Publication>,
    missing: &[&SelectedTable],
    findings: &mut Vec<ConnectorFinding>,
) {
    let missing = missing.iter().filter(|table| table.has_identity);
    let missing: Vec<_> = missing.copied().collect();
    let may_add = found.is_none_or(|found| found.is_owned);
    let foreign = missing.iter().filter(|table| !table.is_owned || !may_add);
    let foreign: Vec<_> = foreign.copied().collect();
    if foreign.is_empty() {
        return;
    }
    let name = quote_identifier(&settings.publication);
    // All of them, because the publication belongs to the superuser afterwards.
    let list = publication::list(&missing);
    let sql = match found {
        Some(_) => format!("ALTER PUBLICATION {name} ADD {list};"),
        None => publication::creation(&name, &format!(" FOR {list}")) + ";",
    };
    let what = "the user cannot publish tables of other users. Let a superuser do it for";
    add(findings, FindingLevel::Error, &foreign, what, sql);
}

/// Adds a finding about some tables, if there are any.
fn add(
    findings: &mut Vec<ConnectorFinding>,
    level: FindingLevel,
    tables: &[&SelectedTable],
    what: &str,
    sql: String,
) {
    let names = tables
        .iter()
        .take(TABLES_MAX)
        .map(|table| table.full_name());
    let mut names = names.collect::<Vec<_>>().join(", ");
    if tables.len() > TABLES_MAX {
        names += &format!(" and {} more", tables.len() - TABLES_MAX);
    }
    if !tables.is_empty() {
        findings.push(finding(level, format!("{what} {names}"), sql));
    }
}

fn statements(tables: &[&SelectedTable], statement: impl Fn(&SelectedTable) -> String) -> String {
    let statements = tables.iter().take(TABLES_MAX).map(|table| statement(table));
    statements.collect::<Vec<_>>().join("\n")
}

async fn check_slots(
    session: &Session,
    settings: &ConnectorSettings,
    slot: &OwnSlot,
    findings: &mut Vec<ConnectorFinding>,
) -> Result<(), PostgresError> {
    let slots = "SELECT slot_name, active, COALESCE(wal_status, ''), \
                 pg_size_pretty(pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn)) FROM pg_replication_slots \
                 WHERE slot_type = 'logical' ORDER BY 1";
    let mut is_there = false;
    for row in session.rows(slots).await? {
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
