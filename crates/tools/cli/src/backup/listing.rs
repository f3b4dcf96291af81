//! `archive points` and `archive deleted-topics`. They read the archive themselves, and need no cluster.

use clap::Args;
use flotilla_archive::{ArchiveStore, Point, points};
use serde::Serialize;

use super::arguments::BucketArgs;
use super::selection::{Points, shown};
use crate::Exit;
use crate::context::Context;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table, or_dash};

#[derive(Args, Clone, Debug)]
pub struct SourceArgs {
    /// The archive of a cluster, or a backup
    #[arg(long, value_name = "URL")]
    from: String,
    #[command(flatten)]
    bucket: BucketArgs,
}

#[derive(Args, Clone, Debug)]
pub struct PointsArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// Show at most this many points, evenly spread from the first to the last
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(2..))]
    limit: u32,
}

#[derive(Serialize)]
struct PointRow {
    number: u64,
    time: Option<String>,
    topics: Option<usize>,
    state: &'static str,
}

#[derive(Serialize)]
struct DeletedRow<'a> {
    topic: &'a str,
    point: u64,
    time: String,
}

impl SourceArgs {
    fn open(&self) -> Result<ArchiveStore, CommandError> {
        self.bucket.open_existing(&self.from)
    }
}

pub(crate) async fn points(args: PointsArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let store = &args.source.open()?;
    let all = Points::read(store).await?;
    let mut rows = Vec::new();
    for number in spread(&all.numbers, args.limit as usize) {
        let point = match points::read(store, number).await {
            Err(error) if error.is_loss() => None,
            point => Some(point?),
        };
        rows.push(PointRow {
            number,
            time: point.as_ref().map(|point| shown(point.written_at_ms)),
            topics: point.as_ref().map(|point| {
                point
                    .topics
                    .values()
                    .filter(|topic| !topic.is_internal)
                    .count()
            }),
            state: point
                .as_ref()
                .map_or("unreadable", |point| state_of(point, &all.last)),
        });
    }
    let output = context.output;
    if context.global.output == OutputFormat::Json {
        output.json(&serde_json::json!({"count": all.numbers.len(), "points": rows}))?;
        return Ok(Exit::Done);
    }
    let mut table = Table::new(["POINT", "TIME", "TOPICS", "STATE"]);
    for row in &rows {
        table.row([
            row.number.to_string(),
            or_dash(row.time.as_ref()),
            or_dash(row.topics),
            row.state.to_owned(),
        ]);
    }
    output.line(table)?;
    output.note(format_args!(
        "{} of {} points",
        rows.len(),
        all.numbers.len()
    ));
    Ok(Exit::Done)
}

pub(crate) async fn deleted_topics(
    args: SourceArgs,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let all = Points::read(&args.open()?).await?;
    let deleted = all.last.deleted_topics.iter();
    let restorable = deleted.filter(|(_, point)| all.numbers.binary_search(&point.number).is_ok());
    let rows = restorable.map(|(topic, point)| DeletedRow {
        topic,
        point: point.number,
        time: shown(point.taken_at_ms),
    });
    let rows: Vec<_> = rows.collect();
    if context.global.output == OutputFormat::Json {
        context
            .output
            .json(&serde_json::json!({ "topics": rows }))?;
        return Ok(Exit::Done);
    }
    let mut table = Table::new(["TOPIC", "LAST POINT", "TIME"]);
    for row in rows {
        table.row([row.topic.to_owned(), row.point.to_string(), row.time]);
    }
    context.output.line(table)?;
    Ok(Exit::Done)
}

fn state_of(point: &Point, last: &Point) -> &'static str {
    let mut abandoned = last.history.iter().flat_map(|history| &history.abandoned);
    if abandoned.any(|(first, last)| (first..=last).contains(&&point.number)) {
        "abandoned"
    } else if point
        .restorable
        .is_none_or(|own| own.number != point.number)
    {
        "progress"
    } else if point.missing.is_empty() && point.damage.is_empty() {
        "complete"
    } else {
        "incomplete"
    }
}

/// At most `limit` numbers, with the first and the last.
fn spread(numbers: &[u64], limit: usize) -> Vec<u64> {
    if numbers.len() <= limit {
        return numbers.to_vec();
    }
    let positions = (0..limit).map(|nth| nth * (numbers.len() - 1) / (limit - 1));
    positions.map(|position| numbers[position]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shown_points_are_spread_from_the_first_to_the_last() {
        let numbers = Vec::from_iter(10..=110);
        assert_eq!(spread(&numbers, 3), [10, 60, 110]);
        assert_eq!(spread(&numbers[..2], 3), [10, 11]);
    }
}
