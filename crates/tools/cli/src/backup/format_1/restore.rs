//! `restore`: checks a backup, and creates its topics. It never writes to a topic that exists.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;

use flotilla_client::{
    Admin, Client, ClientError, Delivery, ErrorCode, GroupId, NewTopic, Offset, PartitionIndex,
    PartitionName, Producer, ProducerConfig, ProducerRecord, TopicName,
};
use flotilla_config::{SchemaValidation, TopicSubjects};

use super::catalog::{Catalog, SavedTopic};
use super::record_file::RecordReader;
use super::{blocking, defaults, subjects};
use crate::Exit;
use crate::backup::arguments::RestoreArgs;
use crate::backup::named_schemas::{NamedSchema, SearchedSchemas};
use crate::backup::progress::Progress;
use crate::backup::selection::skip_existing;
use crate::context::Context;
use crate::error::CommandError;
use crate::output::Output;

/// With this configuration, a topic keeps all records and schemas that it can once have accepted. The saved configuration is
/// set last, so this one also marks a topic as incomplete.
const LOADING: [(&str, &str); 4] = [
    ("retention_ms", "-1"),
    ("max_record_bytes", "8388608"),
    ("schema_compatibility", "none"),
    ("scheduled_delay_min_ms", "31622400000"),
];
/// Maximum number of records whose offsets are not checked yet.
const UNCHECKED_MAX: usize = 100_000;
const WITHOUT_SUBJECTS: &str = "warning: no subjects are restored, so records with their ids cannot be decoded, or are decoded with another schema";

/// What happens to the records that are read.
enum Destination<'a> {
    /// Collects the ids that they name.
    Search(&'a SearchedSchemas, &'a mut BTreeSet<NamedSchema>),
    Writer(&'a mut TopicWriter),
}

pub(crate) async fn run(
    directory: &Path,
    args: &RestoreArgs,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let Catalog {
        mut topics,
        mut subject_versions,
        access_rules,
        quotas,
        gaps,
        ..
    } = Catalog::read(directory)?;
    let quotas = quotas.into_updates()?;
    if let Some(name) = args
        .topics
        .iter()
        .find(|name| topics.iter().all(|topic| topic.name != name.as_str()))
    {
        return Err(CommandError::usage(format!(
            "the backup has no topic {name}"
        )));
    }
    let is_selected = |topic: &SavedTopic| {
        args.topics.is_empty() || args.topics.iter().any(|name| topic.name == name.as_str())
    };
    // Records such as dead letters have the ids of another topic.
    for other in topics.extract_if(.., |topic| !is_selected(topic)) {
        subject_versions.extend(other.subject_versions);
    }
    let client = if args.check {
        None
    } else {
        Some(global.connect().await?)
    };
    if let Some(client) = &client {
        remove_existing(&client.admin(), &mut topics, args.skip_existing, output).await?;
    }
    let mut progress = Progress::new(output);
    progress.gaps = gaps;
    progress.gaps.limit_to(&args.topics);
    let gaps = progress.gaps.clone();
    let searched = subjects::searched(&subject_versions);
    let mut ids = BTreeSet::new();
    for topic in &topics {
        read_topic(
            directory,
            topic,
            &mut progress,
            Destination::Search(&searched, &mut ids),
        )
        .await?;
    }
    let Some(client) = client else {
        return progress.finish("checked", global.output);
    };
    let mut progress = Progress::new(progress.output);
    progress.gaps = gaps;
    if args.without_subjects {
        progress.output.note(WITHOUT_SUBJECTS);
        topics.iter_mut().for_each(leave_out_subjects);
    } else if args.topics.is_empty() {
        subjects::restore(&client, &subject_versions).await?;
    } else {
        let warnings = subjects::restore_needed(&client, &subject_versions, &topics, &ids).await?;
        for warning in warnings {
            progress.output.note(warning);
        }
    }
    for topic in &topics {
        restore_topic(&client, directory, args, topic, &mut progress).await?;
    }
    if args.topics.is_empty() && !access_rules.is_empty() {
        client
            .admin()
            .change_access_rules(access_rules, Vec::new())
            .await
            .map_err(CommandError::cluster("restore the access rules"))?;
    }
    if args.topics.is_empty() && !quotas.is_empty() {
        super::quotas::restore(&client.admin(), &quotas).await?;
    }
    progress
        .output
        .note("subscriptions and connectors are not restored: topics.yaml in the backup has them");
    progress.finish("restored", global.output)
}

fn leave_out_subjects(topic: &mut SavedTopic) {
    topic.subject_versions.clear();
    (topic.config).retain(|key, _| !SchemaValidation::is_key(key) && !TopicSubjects::is_key(key));
}

fn loading() -> BTreeMap<String, String> {
    LOADING
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
}

async fn remove_existing(
    admin: &Admin,
    topics: &mut Vec<SavedTopic>,
    may_skip: bool,
    output: &mut Output,
) -> Result<(), CommandError> {
    let exported = admin
        .export_manifest()
        .await
        .map_err(CommandError::cluster("read the configuration"))?;
    for existing in exported.manifest.topics {
        let name = existing.name.as_str();
        let Some(position) = topics.iter().position(|topic| topic.name == name) else {
            continue;
        };
        let message = if existing.config == loading() {
            format!(
                "topic {name} is incomplete from an earlier restore: run `flotilla topic delete {name}`, and restore again with --skip-existing"
            )
        } else {
            skip_existing(name, may_skip, output)?;
            topics.remove(position);
            continue;
        };
        return Err(CommandError::Check { message });
    }
    Ok(())
}

/// Checks the files of a topic, and passes their records on.
async fn read_topic(
    directory: &Path,
    topic: &SavedTopic,
    progress: &mut Progress<'_>,
    mut destination: Destination<'_>,
) -> Result<(), CommandError> {
    let name = topic.name()?;
    for (index, partition) in (0..).zip(&topic.partitions) {
        let (path, mut count) = (topic.file(directory, index), 0);
        let mut reader = RecordReader::open(&path, name.clone(), PartitionIndex::new(index))
            .map_err(CommandError::cannot_read(&path))?;
        loop {
            let records;
            (records, reader) = blocking(move || reader.read().map(|records| (records, reader)))
                .await
                .map_err(CommandError::cannot_read(&path))?;
            let length = records.len();
            if length == 0 {
                break;
            }
            match &mut destination {
                Destination::Search(searched, ids) => {
                    for record in &records {
                        ids.extend(searched.in_record(
                            record.key.as_ref(),
                            record.value.as_ref(),
                            &record.headers,
                        ));
                    }
                }
                Destination::Writer(writer) => writer.send(count, records).await?,
            }
            count += length as u64;
            progress.add(&name, length);
        }
        if count != partition.records {
            let message = format!(
                "{} is damaged: it has {count} records instead of {}",
                path.display(),
                partition.records
            );
            return Err(CommandError::Check { message });
        }
    }
    progress.topics += 1;
    Ok(())
}

async fn restore_topic(
    client: &Client,
    directory: &Path,
    args: &RestoreArgs,
    topic: &SavedTopic,
    progress: &mut Progress<'_>,
) -> Result<(), CommandError> {
    let (admin, name) = (client.admin(), topic.name()?);
    let failed = |what: &str| CommandError::cluster(format!("restore {what} of topic {name}"));
    subjects::restore(client, &topic.subject_versions).await?;
    let new = NewTopic {
        name: name.clone(),
        partitions: Some(topic.partitions.len().try_into().unwrap_or(u32::MAX)),
        replication_factor: args.replication_factor.or(topic.replication_factor),
        config: loading(),
    };
    let hint = "--replication-factor restores into a smaller cluster";
    admin
        .create_topic(new)
        .await
        .map_err(CommandError::cluster_with_hint(
            format!("create topic {name}"),
            ErrorCode::NotEnoughNodes,
            hint,
        ))?;

    let producer = client
        .producer(ProducerConfig::default())
        .map_err(failed("the records"))?;
    let mut writer = TopicWriter {
        topic: name.clone(),
        producer,
        unchecked: VecDeque::new(),
    };
    read_topic(directory, topic, progress, Destination::Writer(&mut writer)).await?;
    writer.check_offsets(0).await?;
    writer
        .producer
        .close()
        .await
        .map_err(failed("the records"))?;

    for (group, offsets) in offsets_by_group(topic, &name) {
        let group = GroupId::parse(group)
            .map_err(|error| CommandError::file(format!("the backup is damaged: {error}")))?;
        let outcomes = admin.commit_offsets(&group, &offsets).await;
        let committed =
            outcomes.and_then(|outcomes| outcomes.into_iter().try_for_each(|(_, outcome)| outcome));
        committed.map_err(failed(&format!(
            "the offsets that group {group} has in the partitions"
        )))?;
    }
    for schema in &topic.schemas {
        admin
            .register_schema(&name, schema, None)
            .await
            .map_err(failed("a schema"))?;
    }
    let config = defaults::to_restore(&topic.config, &defaults::read(&admin).await?);
    let reset = loading()
        .into_keys()
        .filter(|key| !config.contains_key(key))
        .collect();
    admin
        .alter_topic(&name, config, reset)
        .await
        .map_err(failed("the configuration"))?;
    Ok(())
}

/// The offsets of groups are right only if each record gets the expected offset.
struct TopicWriter {
    topic: TopicName,
    producer: Producer,
    unchecked: VecDeque<(u64, Delivery)>,
}

impl TopicWriter {
    async fn send(
        &mut self,
        first_offset: u64,
        records: Vec<ProducerRecord>,
    ) -> Result<(), CommandError> {
        for (offset, record) in (first_offset..).zip(records) {
            let delivery = self
                .producer
                .send(record)
                .await
                .map_err(|error| self.failed(error))?;
            self.unchecked.push_back((offset, delivery));
        }
        self.check_offsets(UNCHECKED_MAX).await
    }

    /// Waits until at most `left` records are unchecked.
    async fn check_offsets(&mut self, left: usize) -> Result<(), CommandError> {
        while self.unchecked.len() > left
            && let Some((expected, delivery)) = self.unchecked.pop_front()
        {
            if delivery
                .await
                .map_err(|error| self.failed(error))?
                .offset
                .get()
                != expected
            {
                let message = format!(
                    "another producer writes to topic {}: stop it, delete the topic, and restore again with --skip-existing",
                    self.topic
                );
                return Err(CommandError::Check { message });
            }
        }
        Ok(())
    }

    fn failed(&self, error: ClientError) -> CommandError {
        CommandError::cluster(format!("restore the records of topic {}", self.topic))(error)
    }
}

fn offsets_by_group<'a>(
    topic: &'a SavedTopic,
    name: &TopicName,
) -> BTreeMap<&'a str, BTreeMap<PartitionName, Offset>> {
    let mut groups: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for (index, partition) in (0..).zip(&topic.partitions) {
        for (group, below) in &partition.groups {
            let partition = PartitionName::new(name.clone(), PartitionIndex::new(index));
            groups
                .entry(group.as_str())
                .or_default()
                .insert(partition, Offset::new(*below));
        }
    }
    groups
}
