//! The doctor's checks of the server and of the right to read its log.

use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::admin::ConnectorFinding;
use flotilla_postgres::{PostgresError, Session, Source, quote_identifier};

use super::{admit, watch};
use crate::error::CaptureError;
use crate::finding::{error, ok, warning};
use crate::setup;

/// For the other hosts. The doctor has to respond even if they do not.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const NO_PRIVILEGE: &str = "42501";

pub(crate) async fn diagnose(
    session: &Session,
    source: &Source,
    settings: &ConnectorSettings,
    findings: &mut Vec<ConnectorFinding>,
) -> Result<(), PostgresError> {
    let server = session.server();
    let role = if server.is_standby {
        "standby"
    } else {
        "primary"
    };
    findings.push(match admit(session, settings).await {
        Ok(()) => ok(format!(
            "the server is a {role} with PostgreSQL {}",
            server.major_version()
        )),
        Err(refusal) => error(refusal.to_string(), ""),
    });
    let user = quote_identifier(&settings.database.user);
    findings.push(check_replication(session, source, &user).await?);
    if !server.can_emit_messages && !server.is_standby {
        let flush = if server.major_version() >= 17 {
            ", boolean"
        } else {
            ""
        };
        findings.push(warning(
            "the user may not call pg_logical_emit_message, so the connector commits empty transactions for copies and heartbeats",
            format!("GRANT EXECUTE ON FUNCTION pg_logical_emit_message(boolean, text, text{flush}) TO {user};"),
        ));
    }
    let mut source = source.clone();
    source.connect_limit = CONNECT_TIMEOUT;
    let warnings = Box::pin(watch::warnings(session, &source, settings)).await?;
    let slot = setup::find_slot(session, &settings.slot).await?;
    if slot.is_some_and(|slot| slot.is_failover) {
        if warnings.is_empty() {
            findings.push(ok(
                "the replication slot is a failover slot, and standbys synchronise it",
            ));
        }
    } else if source.hosts.len() > 1 && !settings.database.has_failover_slot && !server.is_standby {
        let message = "the database has several hosts, but the connector continues after a failover only if the new primary has its \
                       replication slot: set slot.failover=true, unless another program copies the slot";
        findings.push(warning(message, ""));
    }
    findings.extend(warnings);
    Ok(())
}

/// Tries it, because hosted services grant the right through roles of their own.
async fn check_replication(
    session: &Session,
    source: &Source,
    user: &str,
) -> Result<ConnectorFinding, PostgresError> {
    Ok(match flotilla_postgres::identify(source).await {
        Ok(_) => ok("the user may read the changes"),
        Err(refusal) if refusal.state() == Some(NO_PRIVILEGE) => {
            let role = "SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = 'rds_replication'";
            let sql = match session.value(role).await? {
                Some(_) => format!("GRANT rds_replication TO {user};"),
                None => format!("ALTER ROLE {user} REPLICATION;"),
            };
            error("the user may not read the changes", sql)
        }
        Err(cause) => {
            let cause = CaptureError::from(cause);
            error(format!("cannot connect for replication: {cause}"), "")
        }
    })
}
