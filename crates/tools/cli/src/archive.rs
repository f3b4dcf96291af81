//! The commands of `archive`.

use std::time::Duration;

use clap::Subcommand;
use flotilla_api_json::ArchiveBody;
use flotilla_client::TopicName;
use flotilla_client::admin::{ArchiveDescription, ArchiveRole, ArchiveState};
use flotilla_client::internal::backups::{ArchiveAction, Backups, ControlArchiveRequest};
use tokio::time::sleep;

use crate::archive_summary::summary;
use crate::backup::listing::{self, PointsArgs, SourceArgs};
use crate::context::Context;
use crate::error::CommandError;
use crate::load_obstacle::LoadObstacle;
use crate::output::{OutputFormat, Table, or_dash};
use crate::promotion::describe;
use crate::prompt::{Confirmation, Prompt};
use crate::{Exit, Output};

const LOAD_POLL_INTERVAL: Duration = Duration::from_millis(500);
const LOAD_BEGUN: &str = "the cluster loads the records, even if this command is interrupted";

#[derive(Clone, Debug, Subcommand)]
pub enum ArchiveCommand {
    /// Show the last recovery point, the bytes that wait, and problems
    Status {
        /// Exit with code 1 unless the state is `current`: the last recovery point is recent and complete
        #[arg(long)]
        check: bool,
    },
    /// List the recovery points in an archive; needs no cluster
    Points(PointsArgs),
    /// List the deleted topics that `restore --topic` can bring back; needs no cluster
    DeletedTopics(SourceArgs),
    /// Check the whole archive now, and replace damaged or missing records that are still on the disks
    Check,
    /// Make this cluster the writer of its archive again, after it has met a copy of itself or was retired
    Claim(Confirmation),
    /// Accept that earlier recovery points are lost, or that a standby is gone
    Acknowledge,
    /// Bring the records of a topic that are only in the archive back to the disks
    Load {
        /// A topic without a local retention
        #[arg(value_parser = TopicName::parse, required_unless_present = "all")]
        topic: Option<TopicName>,
        /// Load all topics without a local retention, if they fit on the disks together
        #[arg(long, conflicts_with = "topic")]
        all: bool,
    },
}

pub(crate) async fn run(
    command: ArchiveCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let (action, done) = match command {
        ArchiveCommand::Status { check } => return status(check, context).await,
        ArchiveCommand::Points(args) => return listing::points(args, context).await,
        ArchiveCommand::DeletedTopics(args) => return listing::deleted_topics(args, context).await,
        ArchiveCommand::Load {
            topic: Some(topic), ..
        } => return load(&topic, context).await,
        ArchiveCommand::Load { topic: None, .. } => return load_all(context).await,
        ArchiveCommand::Check => (
            ArchiveAction::Check,
            "the check has begun: `archive status` shows its progress, and what it finds",
        ),
        ArchiveCommand::Acknowledge => (
            ArchiveAction::Acknowledge,
            "lost points and standbys that are gone are no longer reported",
        ),
        ArchiveCommand::Claim(confirmation) => {
            let question = "Stop any other cluster from writing to the archive, and pass over its points (y/n)";
            let prompt = Prompt::new(context.user.as_deref_mut(), context.output);
            if !confirmation.is_given(question, prompt).await? {
                return Ok(Exit::Done);
            }
            (
                ArchiveAction::Claim,
                "this cluster writes the next point: `archive status` shows it",
            )
        }
    };
    let request = ControlArchiveRequest {
        action: action.into(),
        topic: String::new(),
    };
    let backups = Backups::new(&context.global.admin().await?);
    let controlled = backups.call(&request).await;
    controlled.map_err(CommandError::cluster("control the archive"))?;
    context.output.note(done);
    Ok(Exit::Done)
}

/// The cluster goes on if the command is interrupted.
async fn load(topic: &TopicName, context: Context<'_>) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let admin = global.admin().await?;
    let request = ControlArchiveRequest {
        action: ArchiveAction::Load.into(),
        topic: topic.to_string(),
    };
    let operation = format!("load topic {topic}");
    Backups::new(&admin)
        .call(&request)
        .await
        .map_err(CommandError::cluster(&operation))?;
    output.note(LOAD_BEGUN);
    let mut obstacle = LoadObstacle::default();
    let mut asked_at = None;
    loop {
        let archive = admin
            .describe_archive(Some(topic))
            .await
            .map_err(CommandError::cluster(&operation))?;
        let waiting = archive
            .partitions
            .iter()
            .filter(|partition| partition.local_start > partition.start)
            .count();
        // Only a later point shows what the disks have now.
        let is_recent = archive.last_point_at > *asked_at.get_or_insert(archive.last_point_at);
        if is_recent && waiting == 0 {
            output.clear_progress();
            output.result(
                "topic",
                topic.as_str(),
                "all records are on the disks",
                global.output,
            )?;
            return Ok(Exit::Done);
        }
        if output.can_show_progress(false) {
            output.progress(format_args!(
                "{waiting} of {} partitions are left",
                archive.partitions.len()
            ));
        }
        obstacle.check(&admin, output).await?;
        sleep(LOAD_POLL_INTERVAL).await;
    }
}

async fn load_all(context: Context<'_>) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let admin = global.admin().await?;
    let request = ControlArchiveRequest {
        action: ArchiveAction::LoadAll.into(),
        topic: String::new(),
    };
    let begun = Backups::new(&admin).call(&request).await;
    begun.map_err(CommandError::cluster("load all topics"))?;
    output.note(LOAD_BEGUN);
    let mut obstacle = LoadObstacle::default();
    loop {
        let archive = describe(&admin).await?;
        if archive.role != Some(ArchiveRole::Primary) {
            let message =
                "this cluster is not the primary: `flotilla archive status` shows its role";
            return Err(CommandError::Check {
                message: message.to_owned(),
            });
        }
        // A new leader knows no topics before it has read a point.
        if archive.last_point_at.is_some() && archive.unloaded_topics.is_empty() {
            output.clear_progress();
            output.result(
                "archive",
                "load",
                "all records of topics that are not tiered are on the disks",
                global.output,
            )?;
            return Ok(Exit::Done);
        }
        if output.can_show_progress(false) {
            let bytes: u64 = archive
                .unloaded_topics
                .iter()
                .map(|unloaded| unloaded.bytes)
                .sum();
            output.progress(format_args!("{} MiB are left", bytes.div_ceil(1 << 20)));
        }
        obstacle.check(&admin, output).await?;
        sleep(LOAD_POLL_INTERVAL).await;
    }
}

pub(crate) async fn status(check: bool, context: Context<'_>) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let archive = global.admin().await?.describe_archive(None).await;
    let archive = archive.map_err(CommandError::cluster("describe the archive"))?;
    match global.output {
        OutputFormat::Table => print_status(&archive, output)?,
        OutputFormat::Json => output.json(&ArchiveBody::from(&archive))?,
    }
    let has_failed = check && archive.state != ArchiveState::Current;
    Ok(if has_failed { Exit::Failed } else { Exit::Done })
}

fn print_status(archive: &ArchiveDescription, output: &mut Output) -> Result<(), CommandError> {
    if archive.state == ArchiveState::Off {
        return output.line("archive: off; to turn it on, set archive.url on all nodes");
    }
    output.line(summary(archive))?;
    match archive.role {
        None | Some(ArchiveRole::Primary) => {}
        Some(ArchiveRole::Standby) => output.line(format_args!(
            "role: standby; a promotion loads {} bytes",
            archive.promotion_bytes
        ))?,
        Some(role) => output.line(format_args!("role: {}", role.as_str()))?,
    }
    if let Some(step) = &archive.takeover {
        output.line(format_args!("takeover: {step}"))?;
    }
    for standby in &archive.standbys {
        let silence = match standby.silent_for.as_secs() {
            seconds if standby.is_gone => format!(", no report for {seconds} s"),
            _ => String::new(),
        };
        output.line(format_args!(
            "standby {:016x}: {}{silence}",
            standby.id,
            standby.state()
        ))?;
    }
    if let Some(percent) = archive.check_percent {
        output.line(format_args!("check: {percent}% of the records are read"))?;
    }
    let mut table = Table::new([
        "NODE",
        "ARCHIVED BYTES",
        "WAITING BYTES",
        "REQUESTS",
        "ERRORS",
        "URL",
    ]);
    table.row([
        or_dash(archive.node),
        archive.archived_bytes.to_string(),
        archive.waiting_bytes.to_string(),
        archive.requests.to_string(),
        archive.errors.to_string(),
        or_dash(archive.url.as_ref()),
    ]);
    output.line(table)?;
    for warning in &archive.warnings {
        output.line(format_args!("warning: {warning}"))?;
    }
    let mut problems = archive.problems.iter();
    problems.try_for_each(|problem| output.line(format_args!("problem: {problem}")))
}

#[cfg(test)]
mod tests {
    use flotilla_client::Timestamp;

    use super::*;
    use crate::output::Captured;

    fn status(archive: &ArchiveDescription) -> String {
        let (mut output, captured) = Captured::new();
        print_status(archive, &mut output).unwrap();
        captured.data()
    }

    #[test]
    fn status_without_an_archive_names_the_setting() {
        assert!(status(&ArchiveDescription::default()).contains("archive.url"));
    }

    #[test]
    fn status_has_the_age_of_the_point_and_the_problems() {
        let mut archive = ArchiveDescription::default();
        archive.state = ArchiveState::Behind;
        archive.problems.push("no such bucket".to_owned());
        assert!(status(&archive).starts_with("archive: behind, no recovery point"));
        archive.last_point_at = Some(Timestamp::from_millis(1_000));
        archive.last_point_age = Some(Duration::from_secs(90));
        let printed = status(&archive);
        assert!(printed.contains("(90 s ago)"), "{printed}");
        assert!(printed.ends_with("problem: no such bucket\n"), "{printed}");
    }
}
