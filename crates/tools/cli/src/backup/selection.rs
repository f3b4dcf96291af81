//! Finds the recovery point and the topics of a restore.

use std::path::Path;

use flotilla_archive::{ArchiveError, ArchiveStore, Point, SavedTopic, points};
use flotilla_client::{OffsetSpec, Timestamp};

use super::arguments::RestoreArgs;
use crate::error::CommandError;
use crate::output::Output;

/// A topic of the point, and its name after the restore.
pub(super) struct Chosen<'a> {
    pub(super) id: u64,
    pub(super) name: &'a str,
    pub(super) saved: &'a SavedTopic,
}

pub(super) fn is_format_2(directory: &Path) -> bool {
    directory.join(points::FOLDER).is_dir()
}

pub(super) async fn find_point(
    store: &ArchiveStore,
    args: &RestoreArgs,
    now: Timestamp,
    output: &mut Output,
) -> Result<Point, CommandError> {
    let numbers = points::list(store, 0).await?;
    let empty = || {
        CommandError::file(format!(
            "{store} is not a complete backup: it has no recovery point"
        ))
    };
    let (first, last) = numbers.first().zip(numbers.last()).ok_or_else(empty)?;
    let point = if let Some(OffsetSpec::Timestamp(time)) = args.at.map(|at| at.to_spec(now)) {
        let Some(point) = points::last_until(store, &numbers, time.as_millis()).await? else {
            let (time, first) = (
                shown(time.as_millis()),
                shown(points::read(store, *first).await?.written_at_ms),
            );
            return Err(CommandError::file(format!(
                "{store} has no recovery point until {time}: the first one is from {first}"
            )));
        };
        point
    } else {
        points::read(store, *last)
            .await
            .map_err(|error| match error {
                ArchiveError::Damaged { .. } => CommandError::Check {
                    message: format!("{error}, or use the last intact point with --at=-1ms"),
                },
                error => error.into(),
            })?
    };
    let mut point = points::restorable(store, point).await?.ok_or_else(empty)?;
    if let [name] = &args.topics[..]
        && let Some(last) = point
            .deleted_topics
            .get(name.as_str())
            .filter(|_| args.at.is_none())
    {
        if point
            .topics
            .values()
            .all(|topic| topic.name != name.as_str())
        {
            point = points::read(store, last.number).await?;
        } else {
            output.note(format_args!(
                "warning: topic {name} was created again: --at {} restores the deleted one",
                shown(last.taken_at_ms)
            ));
        }
    }
    let taken_at = shown(point.restorable.unwrap_or_default().taken_at_ms);
    output.note(format_args!(
        "recovery point {} has what was acknowledged before {taken_at}",
        point.number
    ));
    Ok(point)
}

pub(super) fn choose<'a>(
    point: &'a Point,
    args: &'a RestoreArgs,
) -> Result<Vec<Chosen<'a>>, CommandError> {
    if args.new_name.is_some() && args.topics.len() > 1 {
        return Err(CommandError::usage(
            "--as renames one topic: give --topic once",
        ));
    }
    let is_named = |saved: &SavedTopic, name: &str| !saved.is_internal && saved.name == name;
    if let Some(name) = args.topics.iter().find(|name| {
        !point
            .topics
            .values()
            .any(|saved| is_named(saved, name.as_str()))
    }) {
        let advice = point
            .deleted_topics
            .get(name.as_str())
            .map(|last| format!(": --at {} has it", shown(last.taken_at_ms)));
        return Err(CommandError::usage(format!(
            "the backup has no topic {name}{}",
            advice.unwrap_or_default()
        )));
    }
    let topics = point.topics.iter();
    let wanted = topics.filter(|(_, saved)| {
        args.topics.is_empty()
            || args
                .topics
                .iter()
                .any(|name| is_named(saved, name.as_str()))
    });
    let name_of = |saved: &'a SavedTopic| {
        args.new_name
            .as_ref()
            .map_or(saved.name.as_str(), |name| name.as_str())
    };
    Ok(wanted
        .map(|(id, saved)| Chosen {
            id: *id,
            name: name_of(saved),
            saved,
        })
        .collect())
}

/// Names a topic that is left out, or refuses the restore.
pub(super) fn skip_existing(
    name: &str,
    may_skip: bool,
    output: &mut Output,
) -> Result<(), CommandError> {
    if may_skip {
        output.note(format_args!(
            "warning: topic {name} exists, so its records in the backup are not restored"
        ));
        return Ok(());
    }
    let message = format!(
        "topic {name} already exists, and nothing was restored: stop its producers and delete it, or use --skip-existing, or --topic with --as"
    );
    Err(CommandError::Check { message })
}

fn shown(time_ms: i64) -> String {
    Timestamp::from_millis(time_ms)
        .to_rfc_3339()
        .unwrap_or_default()
}
