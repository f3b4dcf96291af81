//! The identity of a server, and the timelines that have led to its present one.

use crate::connection::{self, Purpose};
use crate::{Lsn, PostgresError, Source};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerHistory {
    /// The system identifier, which standbys and restored backups share with their origin.
    pub system: String,
    pub timeline: u32,
    /// The end of the log that is on disk.
    pub end: Lsn,
    /// The earlier timelines, each with the position at which it ended. The oldest is first.
    pub ancestors: Vec<(u32, Lsn)>,
}

/// Needs the right to replicate, and no other.
pub async fn identify(source: &Source) -> Result<ServerHistory, PostgresError> {
    let (mut connection, _) = connection::connect(source, Purpose::Replication).await?;
    let row = connection.rows("IDENTIFY_SYSTEM").await?.pop();
    let row = row.unwrap_or_default();
    let (Some(timeline), Some(end)) = (row.number(1), row.number(2)) else {
        return Err(PostgresError::Protocol("no timeline".to_owned()));
    };
    let mut ancestors = Vec::new();
    if timeline > 1 {
        let command = format!("TIMELINE_HISTORY {timeline}");
        match connection.rows(&command).await {
            Ok(mut rows) => ancestors = read_ancestors(rows.pop().unwrap_or_default().text(1)),
            // There is no such file after `pg_resetwal`.
            Err(error) if error.state() == Some("58P01") => {}
            Err(error) => return Err(error),
        }
    }
    Ok(ServerHistory {
        system: row.text(0).to_owned(),
        timeline,
        end,
        ancestors,
    })
}

/// Each line of a history file has a timeline, its end and a reason, or is a comment.
fn read_ancestors(file: &str) -> Vec<(u32, Lsn)> {
    let ancestors = file.lines().filter_map(|line| {
        let mut fields = line.split_whitespace();
        Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
    });
    ancestors.collect()
}
