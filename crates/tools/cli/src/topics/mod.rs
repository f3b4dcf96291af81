//! `topic`: create, list, describe, alter, defaults, delete, delete-records.

mod arguments;
mod defaults;
mod give_up;
mod new_topic;
mod render;

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::admin::{ArchiveState, ReplicaGoal};
use flotilla_client::{
    Admin, ClientError, ErrorCode, NewTopic, NodeId, TopicDescription, TopicName,
};
use flotilla_config::topic_spelling::{exact_key, exact_settings};
use flotilla_config::{CleanupPolicy, KafkaEffect, KafkaSetting, LocalRetention};
use futures::StreamExt;

use crate::context::Context;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::prompt::Prompt;
use crate::transactions::note_blocking;
use crate::values::KeyValue;
use crate::{Exit, Output, cluster, factor_warning, later_settings, order_warning};
use arguments::{AlterArgs, Before, DeleteArgs, DeleteRecordsArgs, DescribeArgs};

pub(crate) use arguments::TopicCommand;

/// Timeout to count the scheduled messages of a topic that is about to be deleted.
const SCHEDULED_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout to describe the archive. Topics are described without it after that.
const ARCHIVE_TIMEOUT: Duration = Duration::from_millis(500);
/// Number of topics whose archive is described concurrently.
const ARCHIVE_REQUESTS_MAX: usize = 16;

pub(crate) async fn run(command: TopicCommand, context: Context<'_>) -> Result<Exit, CommandError> {
    let Context {
        global,
        output,
        user,
        ..
    } = context;
    let format = global.output;
    match command {
        TopicCommand::Create(args) => {
            let may_exist = args.if_not_exists;
            let replicas: Vec<_> = args.replicas.iter().map(|nodes| nodes.0.clone()).collect();
            let prompt = Prompt::new(user.as_deref_mut(), output);
            let prompt = prompt.with_usage("flotilla topic create <NAME> [OPTIONS]");
            let wanted = new_topic::complete(args, prompt).await?;
            create(
                wanted,
                &replicas,
                may_exist,
                &global.admin().await?,
                format,
                output,
            )
            .await
        }
        TopicCommand::List => list(&global.admin().await?, format, output).await,
        TopicCommand::Describe(args) => {
            describe(args, &global.admin().await?, format, output).await
        }
        TopicCommand::Alter(args) => {
            let admin = global.admin().await?;
            let Some(factor) = args.replication_factor else {
                return alter(args, &admin, format, output).await;
            };
            let goal = ReplicaGoal::ReplicationFactor(vec![args.name], factor);
            cluster::change(
                &goal,
                &args.change,
                &admin,
                format,
                output,
                user.as_deref_mut(),
            )
            .await
        }
        TopicCommand::Delete(args) => {
            let question = format!("Delete topic {} with all its records (y/n)", args.name);
            let prompt = Prompt::new(user.as_deref_mut(), output);
            if !args.confirmation.is_given(&question, prompt).await? {
                return Ok(Exit::Failed);
            }
            delete(args, &global.admin().await?, format, output).await
        }
        TopicCommand::DeleteRecords(args) => {
            let question = format!("Permanently delete records of topic {} (y/n)", args.name);
            let prompt = Prompt::new(user.as_deref_mut(), output);
            if !args.confirmation.is_given(&question, prompt).await? {
                return Ok(Exit::Failed);
            }
            delete_records(args, &global.admin().await?, format, output).await
        }
        TopicCommand::Defaults(args) => defaults::run(args, global, output, user).await,
        TopicCommand::GiveUp(args) => give_up::run(args, global, output, user).await,
    }
}

async fn create(
    mut wanted: NewTopic,
    replicas: &[Vec<NodeId>],
    may_exist: bool,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let name = wanted.name.clone();
    let given = wanted.config.clone();
    let needs_schema = new_topic::needs_schema(&wanted.config);
    let mut created = request_topic(wanted.clone(), replicas, admin, output).await;
    if let Err(error) = &created
        && later_settings::leave_out(error, [&mut wanted.config])
    {
        created = request_topic(wanted, replicas, admin, output).await;
        if created.is_ok() {
            output.note(later_settings::NOTE);
        }
    }
    let topic = match created {
        Err(error) if may_exist && error.code() == ErrorCode::TopicExists => {
            output.note(format_args!(
                "topic {name} already exists and was not changed"
            ));
            let described = admin.describe_topic(&name).await;
            described.map_err(CommandError::cluster(format!("describe topic {name}")))?
        }
        created => created.map_err(CommandError::cluster(format!("create topic {name}")))?,
    };
    warn_of_idle_settings(&given, &topic, output);
    render::topics(&[topic], None, format, output)?;
    if needs_schema {
        output.note(format_args!(
            "topic {name} is public and needs a schema before it accepts records: create one with \
             `schema create {name} --file FILE`"
        ));
    }
    Ok(Exit::Done)
}

/// Creates the topic on these nodes, or on any without them, and prints the warnings.
async fn request_topic(
    wanted: NewTopic,
    replicas: &[Vec<NodeId>],
    admin: &Admin,
    output: &mut Output,
) -> Result<TopicDescription, ClientError> {
    if replicas.is_empty() {
        let factor = wanted.replication_factor;
        let topic = admin.create_topic(wanted).await?;
        if let Some(factor) = factor {
            factor_warning::note(&topic.name, None, factor, output);
        }
        return Ok(topic);
    }
    let assigned = admin.create_assigned_topic(wanted, replicas).await?;
    for warning in &assigned.warnings {
        output.note(format_args!("warning: {warning}"));
    }
    Ok(assigned.topic)
}

async fn list(
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let topics = admin.list_topics().await;
    let topics = topics.map_err(CommandError::cluster("list topics"))?;
    render::summaries(&topics, format, output)?;
    Ok(Exit::Done)
}

/// Describes the existing topics and reports an error for each of the others.
async fn describe(
    args: DescribeArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let described = admin.describe_topics(&args.names).await;
    let mut found = Vec::new();
    let mut errors = Vec::new();
    for (name, topic) in described.map_err(CommandError::cluster("describe topics"))? {
        match topic {
            Ok(topic) => found.push(topic),
            Err(error) => errors.push(CommandError::cluster(format!("describe topic {name}"))(
                error,
            )),
        }
    }
    if found.is_empty()
        && let Some(last) = errors.pop()
    {
        for error in errors {
            output.report(&error, format);
        }
        return Err(last);
    }
    let (cluster, archives) = tokio::join!(
        admin.describe_visible_partitions(),
        describe_archives(&found, admin)
    );
    let cluster = cluster.map_err(CommandError::cluster("read the offsets of the partitions"))?;
    let is_compacted = |topic: &TopicDescription| CleanupPolicy::of(&topic.config).compacts();
    let compactions = if found.iter().any(is_compacted) {
        let described = admin.describe_compaction().await;
        described.map_err(CommandError::cluster("read the state of the compaction"))?
    } else {
        Vec::new()
    };
    let logs = Some((&cluster.partitions[..], &compactions[..], &archives));
    render::topics(&found, logs, format, output)?;
    output.flush()?;
    if found
        .iter()
        .any(|topic| !topic.config.contains_key("retention_ms"))
    {
        output.note("some settings are not shown: they need an ACL that allows DescribeConfigs");
    }
    note_blocking(admin, |topic| args.names.contains(topic), None, output).await;
    for error in &errors {
        output.report(error, format);
    }
    Ok(if errors.is_empty() {
        Exit::Done
    } else {
        Exit::Partial
    })
}

/// Leaves out a topic if the archive is off, or its request fails or takes too long.
async fn describe_archives(topics: &[TopicDescription], admin: &Admin) -> render::Archives {
    let names: Vec<_> = topics.iter().map(|topic| topic.name.clone()).collect();
    let requests = names.into_iter().map(|name| async move {
        let archive = admin.describe_archive(Some(&name)).await.ok()?;
        (archive.state != ArchiveState::Off).then_some((name, archive))
    });
    futures::stream::iter(requests)
        .buffer_unordered(ARCHIVE_REQUESTS_MAX)
        .take_until(tokio::time::sleep(ARCHIVE_TIMEOUT))
        .filter_map(std::future::ready)
        .collect()
        .await
}

async fn alter(
    args: AlterArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let name = args.name;
    let configures = !args.config.is_empty() || !args.reset.is_empty();
    let mut altered = None;
    let set = settings(args.config)?;
    let sets_policy = set.contains_key("cleanup_policy");
    if configures {
        let reset = args.reset.iter().map(|key| exact_key(key)).collect();
        let topic = admin.alter_topic(&name, set.clone(), reset);
        altered = Some(
            topic
                .await
                .map_err(CommandError::cluster(format!("configure topic {name}")))?,
        );
    }
    if let Some(partitions) = args.partitions {
        let operation = format!("increase topic {name} to {partitions} partitions");
        // Its error counts only in a dry run, because the first release has no preview.
        let previewed = order_warning::note(&name, partitions, admin, output).await;
        if args.change.dry_run {
            previewed.map_err(CommandError::cluster(operation))?;
            if format == OutputFormat::Json {
                output.json(&serde_json::json!({"name": name.as_str(), "partitions": partitions, "applied": false}))?;
            }
            output.note("nothing was changed");
            return Ok(Exit::Done);
        }
        match (admin.add_partitions(&name, partitions).await, configures) {
            (Ok(topic), _) => altered = Some(topic),
            (Err(error), false) => return Err(CommandError::cluster(operation)(error)),
            (Err(error), true) => {
                output.report(&CommandError::cluster(operation)(error), format);
                output.note(format_args!(
                    "the configuration of topic {name} was changed, the number of partitions was not"
                ));
                return Ok(Exit::Partial);
            }
        }
    }
    let topic = altered.ok_or_else(|| {
        CommandError::usage(
            "nothing to alter: give --config, --reset, --partitions or --replication-factor",
        )
    })?;
    warn_of_idle_settings(&set, &topic, output);
    render::topics(std::slice::from_ref(&topic), None, format, output)?;
    if sets_policy && CleanupPolicy::of(&topic.config).compacts() {
        output.note(
            "compaction keeps records without a key; `topic delete-records` deletes them with all records before them",
        );
    }
    Ok(Exit::Done)
}

async fn delete(
    args: DeleteArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let name: TopicName = args.name;
    // The topic can be deleted even if the scheduler does not respond.
    let listing = Box::pin(admin.list_scheduled(Some(&name), 1));
    let listed = tokio::time::timeout(SCHEDULED_TIMEOUT, listing).await;
    let deleted = admin.delete_topic(&name).await;
    deleted.map_err(CommandError::cluster(format!("delete topic {name}")))?;
    match format {
        OutputFormat::Table => output.line(format_args!("deleted topic {name}"))?,
        OutputFormat::Json => output.json(&serde_json::json!({ "deleted": name.as_str() }))?,
    }
    if let Ok(Ok(listed)) = listed
        && listed.waiting > 0
    {
        output.note(format!(
            "scheduled messages still wait for it ({}), and fail when they are due unless the topic is restored: their senders \
             can remove them with `scheduled cancel --topic {name} --all`",
            listed.waiting
        ));
    }
    Ok(Exit::Done)
}

/// Continues after the failure of a partition and reports each failure.
async fn delete_records(
    args: DeleteRecordsArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let name = args.name;
    let before = match args.before {
        Before::Offset(offset) => Some(offset),
        Before::End => None,
    };
    let partitions = match (args.partition, before) {
        (Some(partition), _) => vec![partition],
        (None, None) => {
            let topic = admin.describe_topic(&name).await;
            let topic = topic.map_err(CommandError::cluster(format!("describe topic {name}")))?;
            topic.partitions.iter().map(|known| known.index).collect()
        }
        (None, Some(_)) => {
            let message = "an offset applies to one partition only: give --partition";
            return Err(CommandError::usage(message));
        }
    };
    let mut log_starts = Vec::new();
    let mut errors = Vec::new();
    for partition in partitions {
        let operation = format!("delete records of {name}/{partition}");
        match admin.delete_records(&name, partition, before).await {
            Ok(log_start) => log_starts.push((partition, log_start)),
            Err(error) => errors.push(CommandError::cluster(operation)(error)),
        }
    }
    if log_starts.is_empty()
        && let Some(last) = errors.pop()
    {
        return Err(last);
    }
    render::log_starts(&name, &log_starts, format, output)?;
    for error in &errors {
        output.report(error, format);
    }
    Ok(if errors.is_empty() {
        Exit::Done
    } else {
        Exit::Partial
    })
}

/// The settings of `--config` in the form that nodes of all releases take.
fn settings(given: Vec<KeyValue>) -> Result<BTreeMap<String, String>, CommandError> {
    exact_settings(&pairs(given)?).map_err(|error| CommandError::usage(error.to_string()))
}

/// Warns of those of Kafka's settings in `given` that do nothing in the topic.
fn warn_of_idle_settings(
    given: &BTreeMap<String, String>,
    topic: &TopicDescription,
    output: &mut Output,
) {
    let is_tiered = LocalRetention::of(&topic.config).is_some();
    for setting in given.keys().filter_map(|key| KafkaSetting::stored_as(key)) {
        let name = setting.name;
        if setting.effect == KafkaEffect::Nothing {
            output.note(format_args!("warning: {name} has no effect in Flotilla"));
        } else if name.starts_with("local.retention") && !is_tiered {
            output.note(format_args!(
                "warning: {name} has no effect without remote.storage.enable=true"
            ));
        }
    }
}

/// Refuses duplicate keys.
pub(crate) fn pairs(given: Vec<KeyValue>) -> Result<BTreeMap<String, String>, CommandError> {
    let mut pairs = BTreeMap::new();
    for KeyValue { key, value } in given {
        if pairs.contains_key(&key) {
            return Err(CommandError::usage(format!(
                "--config {key} is given twice"
            )));
        }
        pairs.insert(key, value);
    }
    Ok(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::parse_key_value;

    #[test]
    fn a_key_given_twice_is_refused() {
        let pair = |text| parse_key_value(text).unwrap();
        let once = pairs(vec![pair("a=1"), pair("b=2")]).unwrap();
        assert_eq!(once.len(), 2);
        let twice = pairs(vec![pair("a=1"), pair("a=2")]).unwrap_err();
        assert_eq!(twice.exit(), Exit::Usage);
    }
}
