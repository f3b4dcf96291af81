//! An event trigger that keeps updates working when a table with `REPLICA IDENTITY FULL` gets a generated column.
//!
//! From version 18 on, PostgreSQL refuses to update such a table unless its publications send the column, and none can send a
//! virtual one. A migration can add the column and update the table in one transaction, which the connector never sees. So only
//! the database can react in time.

use flotilla_postgres::{PostgresError, Session, quote_literal};

use super::definition::OWN_COMMENT;
use super::obstacle::GENERATED_VERSION;

/// Of the trigger, its function, and their schema. A schema of the application could no longer be dropped.
const NAME: &str = "flotilla_identity_guard";

/// Whether the database needs the trigger for tables with `REPLICA IDENTITY FULL`, and does not have it.
pub(super) async fn is_missing(session: &Session) -> Result<bool, PostgresError> {
    let query = format!(
        "SELECT 1 WHERE current_setting('server_version_num')::int >= {GENERATED_VERSION} \
         AND NOT EXISTS (SELECT FROM pg_catalog.pg_event_trigger WHERE evtname = '{NAME}')"
    );
    Ok(session.row(&query).await?.is_some())
}

/// Creates the trigger if it is missing. If the server refuses that, the doctor prints the statements for a superuser.
pub(crate) async fn install_guard(session: &Session) -> Result<(), PostgresError> {
    let may_try = "SELECT 1 WHERE has_database_privilege(current_database(), 'CREATE') AND NOT pg_is_in_recovery()";
    if !is_missing(session).await? || session.row(may_try).await?.is_none() {
        return Ok(());
    }
    match session.execute(&creation()).await {
        Err(error) if error.state().is_some() => {
            tracing::info!(%error, "cannot create event trigger {NAME}");
            Ok(())
        }
        created => created,
    }
}

/// Drops the trigger after the last publication of the database.
pub(super) async fn remove(session: &Session) -> Result<(), PostgresError> {
    let is_unused = format!(
        "SELECT 1 FROM pg_catalog.pg_event_trigger WHERE evtname = '{NAME}' AND pg_has_role(evtowner, 'USAGE') \
         AND NOT EXISTS (SELECT FROM pg_catalog.pg_publication)"
    );
    if session.row(&is_unused).await?.is_none() {
        return Ok(());
    }
    let drop =
        format!("DROP EVENT TRIGGER {NAME}; DROP FUNCTION {NAME}.{NAME}(); DROP SCHEMA {NAME}");
    session.execute(&drop).await
}

/// A table with a primary key gets that as its identity. Another one leaves the publications of connectors, which belong to another
/// user than the table. The schema must be new, because the owner of an existing one could replace the function.
pub(super) fn creation() -> String {
    let comment = quote_literal(OWN_COMMENT);
    let body = format!(
        "DECLARE harm record; BEGIN FOR harm IN WITH RECURSIVE altered(id) AS (\
         SELECT objid FROM pg_event_trigger_ddl_commands() WHERE classid = 'pg_class'::regclass \
         UNION SELECT inhrelid FROM pg_inherits, altered WHERE inhparent = id) \
         SELECT DISTINCT c.oid::regclass AS name, p.pubname, r.prrelid::regclass AS listed, \
         EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND indimmediate) AS has_key, \
         r.prrelid IS NOT NULL AND r.prattrs IS NULL AND r.prqual IS NULL \
         AND obj_description(p.oid, 'pg_publication') = {comment} AS is_own \
         FROM altered JOIN pg_class c ON c.oid = id AND c.relkind IN ('r', 'p') AND c.relreplident = 'f' \
         JOIN pg_attribute a ON a.attrelid = c.oid AND a.attgenerated <> '' AND NOT a.attisdropped \
         JOIN pg_publication p ON (p.pubupdate OR p.pubdelete) AND (a.attgenerated = 'v' OR p.pubgencols <> 's') \
         JOIN pg_class t ON t.oid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid))) \
         LEFT JOIN pg_publication_rel r ON r.prpubid = p.oid AND r.prrelid = t.oid \
         WHERE p.puballtables OR r.oid IS NOT NULL \
         OR t.relnamespace IN (SELECT pnnspid FROM pg_publication_namespace WHERE pnpubid = p.oid) \
         LOOP BEGIN IF harm.has_key THEN EXECUTE format('ALTER TABLE %s REPLICA IDENTITY DEFAULT', harm.name); \
         RAISE WARNING '% has REPLICA IDENTITY DEFAULT now: with FULL, its generated column would make updates fail', harm.name; \
         ELSIF harm.is_own THEN EXECUTE format('ALTER PUBLICATION %I DROP TABLE ONLY %s', harm.pubname, harm.listed); \
         RAISE WARNING '% is no longer captured: without a primary key, its generated column would make updates fail', \
         harm.listed; END IF; EXCEPTION WHEN undefined_object THEN NULL; \
         WHEN OTHERS THEN RAISE WARNING '{NAME}: %', SQLERRM; END; END LOOP; END"
    );
    format!(
        "DO $do$ BEGIN CREATE SCHEMA {NAME}; \
         CREATE FUNCTION {NAME}.{NAME}() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER \
         SET search_path = pg_catalog, pg_temp AS $body$ {body} $body$; \
         CREATE EVENT TRIGGER {NAME} ON ddl_command_end WHEN TAG IN ('ALTER TABLE') EXECUTE FUNCTION {NAME}.{NAME}(); END $do$;"
    )
}
