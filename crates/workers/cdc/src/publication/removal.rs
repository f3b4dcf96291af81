//! Drops the publication of a deleted connector.

use flotilla_postgres::{PostgresError, Session, quote_identifier, quote_literal};

use super::definition::Publication;
use super::guard;

/// The default names. Earlier releases have not marked their publications in another way.
const OWN_PREFIX: &str = "flotilla_";

/// Drops the publication if a connector has created it and nobody else may use it. The slot of the connector must be gone.
/// Returns why it is left.
pub(crate) async fn drop_own(session: &Session, name: &str) -> Result<(), String> {
    let left = |error: PostgresError| format!("publication {name} is left: {error}");
    let Some(found) = Publication::find(session, name).await.map_err(left)? else {
        return Ok(());
    };
    let drop = format!("DROP PUBLICATION IF EXISTS {}", quote_identifier(name));
    let has_own_name = name.starts_with(OWN_PREFIX);
    if !found.is_own && !has_own_name {
        return Err(format!(
            "publication {name} is left, because others may use it: {drop}"
        ));
    }
    // A reader names its publications when it starts. Those of a slot without a reader are unknown.
    let user = format!(
        "SELECT s.slot_name FROM pg_catalog.pg_replication_slots s LEFT JOIN pg_catalog.pg_stat_activity a \
         ON a.pid = s.active_pid WHERE s.database = current_database() AND s.plugin = 'pgoutput' \
         AND CASE WHEN a.query LIKE 'START%publication_names%)' THEN position({} IN a.query) > 0 \
         OR position({} IN a.query) > 0 ELSE {} END",
        quote_literal(&quote_identifier(name)),
        quote_literal(&quote_literal(name)),
        !has_own_name
    );
    if let Some(slot) = session.value(&user).await.map_err(left)? {
        return Err(format!(
            "publication {name} is left, because replication slot {slot} may use it: {drop}"
        ));
    }
    session.execute(&drop).await.map_err(left)?;
    if let Err(error) = guard::remove(session).await {
        tracing::warn!(%error, "the event trigger of the connectors is left in the database");
    }
    Ok(())
}
