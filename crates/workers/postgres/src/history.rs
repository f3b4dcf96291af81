//! The identity of a server, and the timelines that have led to its present one.

use fallible_iterator::FallibleIterator;
use postgres_protocol::message::backend::Message;

use crate::login::{Wire, log_in, read_message, server_error};
use crate::{Lsn, PostgresError, ResultRow, Source, socket};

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
    let mut wire = log_in(socket::open(source).await?, source).await?;
    let row = rows(&mut wire, "IDENTIFY_SYSTEM").await?.pop();
    let row = row.unwrap_or_default();
    let (Some(timeline), Some(end)) = (row.number(1), row.number(2)) else {
        return Err(PostgresError::Protocol("no timeline".to_owned()));
    };
    let mut ancestors = Vec::new();
    if timeline > 1 {
        let command = format!("TIMELINE_HISTORY {timeline}");
        match rows(&mut wire, &command).await {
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

async fn rows(wire: &mut Wire, command: &str) -> Result<Vec<ResultRow>, PostgresError> {
    wire.query(command).await?;
    let mut rows = Vec::new();
    loop {
        match read_message(&wire.next().await?)? {
            Some(Message::DataRow(row)) => {
                let text = |range: std::ops::Range<usize>| {
                    String::from_utf8_lossy(&row.buffer()[range]).into_owned()
                };
                let ranges = row.ranges().iterator().flatten();
                rows.push(ResultRow(ranges.map(|range| range.map(text)).collect()));
            }
            Some(Message::ErrorResponse(body)) => return Err(server_error(&body)),
            Some(Message::ReadyForQuery(_)) => return Ok(rows),
            _ => {}
        }
    }
}
