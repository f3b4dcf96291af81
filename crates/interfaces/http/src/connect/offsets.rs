//! `/connectors/{name}/offsets`: the position in the database's log.

use axum::Json;
use flotilla_client::admin::ConnectorDescription;
use serde::Serialize;

use super::known_name;
use crate::extract::{Caller, InPath};
use crate::problem::Problem;

#[derive(Serialize)]
pub(super) struct OffsetsBody {
    /// Empty while no node captures.
    offsets: Vec<OffsetBody>,
}

#[derive(Serialize)]
struct OffsetBody {
    partition: Partition,
    offset: Position,
}

/// Debezium's name for the database.
#[derive(Serialize)]
struct Partition {
    server: String,
}

#[derive(Serialize)]
struct Position {
    /// All changes before it are stored.
    lsn: u64,
}

pub(super) async fn describe(
    Caller(caller): Caller,
    InPath(name): InPath<String>,
) -> Result<Json<OffsetsBody>, Problem> {
    let name = known_name(&name)?;
    let connector = caller.client.admin().describe_connector(&name).await?;
    let offsets = position(&connector).into_iter().collect();
    Ok(Json(OffsetsBody { offsets }))
}

/// The position is part of the records, and the database removes its log up to there. So it cannot be set.
pub(super) async fn refuse(_: Caller, InPath(name): InPath<String>) -> Result<(), Problem> {
    let name = known_name(&name)?;
    Err(Problem::invalid(format!(
        "the offsets of a connector cannot be changed: to copy the rows of all tables again, send POST \
         /v1/connectors/{name}/copy-again to the HTTP port"
    )))
}

fn position(connector: &ConnectorDescription) -> Option<OffsetBody> {
    let lsn = parse_lsn(&connector.state.as_ref()?.confirmed_lsn)?;
    let prefix = connector.properties.get("topic.prefix").cloned();
    Some(OffsetBody {
        partition: Partition {
            server: prefix.unwrap_or_else(|| connector.name.to_string()),
        },
        offset: Position { lsn },
    })
}

/// Reads `16/B374D848`, which are the two halves of a number in hexadecimal digits.
fn parse_lsn(text: &str) -> Option<u64> {
    let (high, low) = text.split_once('/')?;
    let half = |text| u32::from_str_radix(text, 16).ok().map(u64::from);
    Some(half(high)? << 32 | half(low)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_numbers_as_in_debezium() {
        assert_eq!(parse_lsn("16/B374D848"), Some(0x16_B374_D848));
        assert_eq!(parse_lsn(""), None);
    }
}
