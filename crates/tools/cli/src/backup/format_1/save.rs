//! `backup`: reads a running cluster.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::{DirBuilder, File};
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use flotilla_client::admin::{Export, Quota};
use flotilla_client::internal::may;
use flotilla_client::{
    Admin, Client, ClientError, ConsumerConfig, ErrorCode, ExportedManifest, Offset, OffsetSpec,
    OutOfRange, PartitionIndex, PartitionName, StaleReads, TopicName, TopicSpec, Until,
};

use super::catalog::{Catalog, FORMAT, SavedPartition, SavedTopic};
use super::quotas::SavedQuotas;
use super::record_file::RecordWriter;
use super::{blocking, defaults};
use crate::backup::arguments::BackupArgs;
use crate::backup::progress::Progress;
use crate::context::Context;
use crate::error::CommandError;
use crate::transactions::note_blocking;
use crate::{Exit, manifests};

const POLL_MAX: usize = 4_096;

/// The committed offset of each group.
type Offsets = BTreeMap<String, Offset>;

pub(crate) async fn run(
    directory: &Path,
    args: &BackupArgs,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    // A backup has its own warnings.
    let saved = Box::pin(save(directory, args, context));
    StaleReads::default().observe(saved).await
}

async fn save(
    directory: &Path,
    args: &BackupArgs,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let (client, began_at) = (global.connect().await?, global.now().to_rfc_3339());
    let admin = client.admin();
    let (mut progress, mut topics) = (Progress::new(output), Vec::new());
    // Offsets are read before records. After a restore, a group then repeats records and skips none.
    let mut offsets = committed_offsets(&admin, &mut progress.gaps.unread)
        .await
        .map_err(CommandError::cluster("read the offsets of the groups"))?;
    let Export {
        exported, quotas, ..
    } = configuration(&admin, args, &mut progress.gaps.unread).await?;
    let defaults = defaults::read(&admin).await?;
    let mut specs = choose(&exported.manifest.topics, &args.topics)?;
    if args.topics.is_empty() {
        specs = readable(&admin, specs, &mut progress.gaps.unread).await;
    }
    let access_rules = access_rules(&admin, &mut progress.gaps.unread).await?;
    begin(directory, &exported, quotas.as_deref())?;
    for (number, spec) in specs.into_iter().enumerate() {
        let schemas = admin
            .list_schemas(&spec.name)
            .await
            .map_err(CommandError::cluster(format!(
                "read the schemas of topic {}",
                spec.name
            )))?;
        let mut topic = SavedTopic {
            name: spec.name.to_string(),
            number,
            replication_factor: spec.replication_factor,
            config: defaults::to_save(&spec.config, &defaults),
            schemas: schemas.into_iter().map(|version| version.schema).collect(),
            partitions: Vec::new(),
            subject_versions: Vec::new(),
        };
        let unreachable = unreachable_partitions(&admin, &spec.name).await;
        for index in 0..spec.partitions.unwrap_or(1) {
            let name = PartitionName::new(spec.name.clone(), PartitionIndex::new(index));
            let (offsets, path) = (
                offsets.remove(&name).unwrap_or_default(),
                topic.file(directory, index),
            );
            let source = (!unreachable.contains(&name.partition)).then_some(&client);
            let saved = save_partition(source, &name, &offsets, &path, &mut progress);
            topic.partitions.push(saved.await?);
        }
        // Read last, so that they include the schemas of all saved records.
        let operation = format!("read the subjects of topic {}", spec.name);
        let versions = super::subjects::of_topic(&client, &spec.name).await;
        topic.subject_versions = versions.map_err(CommandError::cluster(operation))?;
        topics.push(topic);
        progress.topics += 1;
    }
    let other_versions = super::subjects::of_no_topic(&client, &exported.manifest.topics).await;
    let subject_versions = other_versions.map_err(CommandError::cluster("read the subjects"))?;
    progress.gaps.may_be_behind = StaleReads::so_far().map(|missing| missing.to_string());
    Catalog {
        format: FORMAT,
        cluster_id: exported.cluster_id,
        began_at,
        topics,
        subject_versions,
        access_rules,
        quotas: SavedQuotas::of(quotas.iter().flatten()),
        gaps: progress.gaps.clone(),
    }
    .write(directory)?;
    note_blocking(
        &admin,
        |topic| args.topics.is_empty() || args.topics.contains(topic),
        None,
        progress.output,
    )
    .await;
    progress.output.note("a backup of format 1 has no offsets of records, scheduled messages, messages of services, progress of subscriptions and connectors, keys or secrets");
    progress.finish("saved", global.output)
}

async fn access_rules(
    admin: &Admin,
    unread: &mut Vec<String>,
) -> Result<Vec<String>, CommandError> {
    match admin.list_access_rules().await {
        Err(error) if error.code() == ErrorCode::PermissionDenied => {
            unread.push("the access rules, which the caller may not describe".to_owned());
            Ok(Vec::new())
        }
        rules => rules.map_err(CommandError::cluster("read the access rules")),
    }
}

async fn configuration(
    admin: &Admin,
    args: &BackupArgs,
    unread: &mut Vec<String>,
) -> Result<Export, CommandError> {
    let export = admin.export().await;
    let export = export.map_err(CommandError::cluster("read the configuration"))?;
    if export.is_partial && args.topics.is_empty() {
        unread.push(
            "the topics, subscriptions and connectors that the caller may not describe".to_owned(),
        );
    }
    Ok(export)
}

fn choose<'a>(
    all: &'a [TopicSpec],
    names: &[TopicName],
) -> Result<Vec<&'a TopicSpec>, CommandError> {
    match names
        .iter()
        .find(|name| all.iter().all(|spec| spec.name != **name))
    {
        Some(name) => {
            let claim = format!(
                "topic {name} does not exist, or is internal, or the caller may not describe it"
            );
            Err(match StaleReads::so_far() {
                Some(missing) => CommandError::cluster("save")(missing.doubt(claim).into()),
                None => CommandError::usage(claim),
            })
        }
        None => Ok(all
            .iter()
            .filter(|spec| names.is_empty() || names.contains(&spec.name))
            .collect()),
    }
}

/// Every action on a topic includes describing it, so the caller may see topics that it may not read.
async fn readable<'a>(
    admin: &Admin,
    specs: Vec<&'a TopicSpec>,
    unread: &mut Vec<String>,
) -> Vec<&'a TopicSpec> {
    let mut readable = Vec::new();
    for spec in specs {
        // If the cluster cannot tell, reading the topic does.
        match may(admin, "consume", &format!("topic:{}", spec.name)).await {
            Ok(false) => unread.push(format!(
                "topic {}, which the caller may not consume",
                spec.name
            )),
            Ok(true) | Err(_) => readable.push(spec),
        }
    }
    readable
}

/// Creates the directory, which only its owner can read, and the topics file with the subscriptions and connectors.
fn begin(
    directory: &Path,
    exported: &ExportedManifest,
    quotas: Option<&[Quota]>,
) -> Result<(), CommandError> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .map_err(CommandError::cannot_create(directory))?;
    let path = directory.join("topics.yaml");
    let written = File::create_new(&path).and_then(|mut file| {
        file.write_all(manifests::write_yaml(exported, quotas).as_bytes())?;
        file.sync_all()
    });
    written.map_err(CommandError::cannot_write(&path))
}

async fn committed_offsets(
    admin: &Admin,
    unread: &mut Vec<String>,
) -> Result<HashMap<PartitionName, Offsets>, ClientError> {
    let mut offsets: HashMap<_, Offsets> = HashMap::new();
    let groups = admin.list_groups().await?;
    if StaleReads::so_far().is_some_and(|missing| missing.is_incomplete) {
        unread.push("the groups whose coordinators have no reachable replica".to_owned());
    }
    for summary in groups {
        let committed = match admin.committed_offsets(&summary.group, &[]).await {
            Err(error) if error.code() == ErrorCode::UnknownGroup => continue,
            Err(error) if error.missing_majority().is_some() => {
                unread.push(format!("the offsets of group {}", summary.group));
                continue;
            }
            committed => committed?,
        };
        for one in committed {
            offsets
                .entry(one.name)
                .or_default()
                .insert(summary.group.to_string(), one.offset);
        }
    }
    Ok(offsets)
}

/// The partitions without any reachable replica. Other errors show when a partition is read.
async fn unreachable_partitions(admin: &Admin, topic: &TopicName) -> BTreeSet<PartitionIndex> {
    let listed = admin.list_offsets(topic, &[], OffsetSpec::Earliest).await;
    let listed = listed.unwrap_or_default().into_iter();
    let is_lost = |error: &ClientError| error.missing_majority().is_some();
    let lost = listed.filter(|one| one.offset.as_ref().is_err_and(is_lost));
    lost.map(|one| one.partition).collect()
}

/// Without a client, the partition is saved as empty and noted as unread.
async fn save_partition(
    client: Option<&Client>,
    name: &PartitionName,
    offsets: &Offsets,
    path: &Path,
    progress: &mut Progress<'_>,
) -> Result<SavedPartition, CommandError> {
    let failed = || CommandError::cluster(format!("read partition {name}"));
    // Retention can delete records while they are read.
    let config = ConsumerConfig {
        until: Until::HighWatermark,
        out_of_range: OutOfRange::Earliest,
        ..ConsumerConfig::default()
    };
    let consumer = client.map(|client| client.consumer(config)).transpose();
    let mut consumer = consumer.map_err(failed())?;
    if let Some(consumer) = &mut consumer {
        consumer.assign(&name.topic, name.partition, OffsetSpec::Earliest);
    }
    let mut writer = RecordWriter::create(path).map_err(CommandError::cannot_write(path))?;
    let mut saved = SavedPartition {
        records: 0,
        groups: offsets.keys().map(|group| (group.clone(), 0)).collect(),
    };
    loop {
        let polled = match &mut consumer {
            Some(consumer) => Some(consumer.poll(POLL_MAX).await),
            None => None,
        };
        let records = match polled {
            Some(Ok(records)) => records,
            Some(Err(error)) if error.missing_majority().is_none() => return Err(failed()(error)),
            Some(Err(_)) | None => {
                let part = format!("records of partition {name}, which has no reachable replica");
                progress.gaps.unread.push(part);
                Vec::new()
            }
        };
        if records.is_empty() {
            blocking(|| writer.finish())
                .await
                .map_err(CommandError::cannot_write(path))?;
            return Ok(saved);
        }
        saved.records += records.len() as u64;
        for (below, offset) in saved.groups.values_mut().zip(offsets.values()) {
            *below += records.partition_point(|record| record.offset < *offset) as u64;
        }
        progress.add(&name.topic, records.len());
        writer = blocking(move || writer.write(&records).map(|()| writer))
            .await
            .map_err(CommandError::cannot_write(path))?;
    }
}
