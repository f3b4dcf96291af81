//! `backup`: adds a recovery point of a running cluster to a directory or a bucket.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use flotilla_archive::{
    ArchiveError, ArchiveLocation, ArchiveStore, Damage, Point, Round, ScrubPosition, Source,
    Writer, WriterConfig, find_absent, points, scrub_next, sweep,
};
use flotilla_client::internal::backups::{
    Backups, Cut, ReadStoredRequest, ReadStoredResponse, TakeCutRequest,
};
use flotilla_client::{Admin, ClientError, ErrorCode};
use flotilla_types::ErrorChain;
use futures::future::BoxFuture;
use tokio::time::sleep;

use super::arguments::BackupArgs;
use super::format_1;
use super::progress::Progress;
use super::selection::is_format_2;
use crate::context::Context;
use crate::error::CommandError;
use crate::{Exit, Output, manifests};

/// What still cannot be read after this many further cuts is left out.
const RETRIES_MAX: u32 = 4;
const RETRY_DELAY: Duration = Duration::from_secs(1);
const MEMORY_BYTES: usize = 128 << 20;

/// Reads from the cluster, and shows the progress.
struct Cluster<'a> {
    backups: Backups,
    names: BTreeMap<u64, String>,
    progress: Mutex<Progress<'a>>,
}

pub(crate) async fn run(args: BackupArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let location = ArchiveLocation::parse(&args.directory)?;
    let empty = match &location {
        ArchiveLocation::Directory(path) if !is_format_2(path) => Some(require_empty(path)?),
        _ => None,
    };
    if args.format == Some(1) {
        let directory =
            empty.ok_or_else(|| CommandError::usage("format 1 needs a new or empty directory"))?;
        return format_1::save(directory, &args, context).await;
    }
    let admin = context.global.admin().await?;
    match (Backups::new(&admin).call(&TakeCutRequest {}).await, empty) {
        (Ok(cut), _) => Box::pin(save(&args, &location, &admin, cut, context)).await,
        (Err(error), Some(directory)) if args.format.is_none() && needs_format_1(&error) => {
            context.output.note(format_args!(
                "warning: writing format 1 instead of a complete backup: {error}"
            ));
            format_1::save(directory, &args, context).await
        }
        (Err(error), _) => Err(CommandError::cluster("read the cluster")(error)),
    }
}

fn needs_format_1(error: &ClientError) -> bool {
    error.missing_majority().is_some()
        || matches!(
            error.code(),
            ErrorCode::PermissionDenied | ErrorCode::ConfigInvalid
        )
}

fn require_empty(path: &Path) -> Result<&Path, CommandError> {
    let mut entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    if path.is_file() || entries.any(|entry| entry.file_name() != "lost+found") {
        return Err(CommandError::Occupied {
            name: path.display().to_string(),
        });
    }
    Ok(path)
}

async fn save(
    args: &BackupArgs,
    location: &ArchiveLocation,
    admin: &Admin,
    mut cut: Cut,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let names: BTreeMap<_, _> = cut
        .topics
        .iter()
        .map(|topic| (topic.id, topic.name.clone()))
        .collect();
    select(&mut cut, args)?;
    let store = args.bucket.open(location)?;
    if let ArchiveLocation::Directory(path) = location {
        // It marks the directory, so that the command can continue after an interruption.
        std::fs::create_dir_all(path.join(points::FOLDER))
            .map_err(CommandError::cannot_write(path))?;
    }
    let retention = args.keep.unwrap_or(Duration::MAX);
    let config = WriterConfig {
        interval: None,
        retention,
        memory_bytes: MEMORY_BYTES,
        is_selection: !args.topics.is_empty(),
        id: None,
    };
    let head = points::head(&store, 0).await?;
    let mut writer = Writer::open(store.clone(), config, head, &cut).await?;
    if let Some(last) = writer.last() {
        require_same_topics(last, &cut, &names)?;
        for damage in find_damage(&store, last, args, context.output).await? {
            context.output.note(format_args!(
                "warning: copying records again, because object {} is lost or damaged",
                damage.key
            ));
            writer.repair(damage);
        }
    }
    let cluster = Cluster {
        backups: Backups::new(admin),
        names,
        progress: Progress::new(context.output).into(),
    };
    let mut retries = 0;
    loop {
        match writer.write(&cut, &cluster, retries == RETRIES_MAX).await? {
            Round::Saved => break,
            // The same cut, so that the backup ends even if producers are faster.
            Round::Unfinished => continue,
            Round::Incomplete(missing) => cluster.note_retry(&missing),
        }
        retries += 1;
        sleep(RETRY_DELAY).await;
        cut = cluster
            .backups
            .call(&TakeCutRequest {})
            .await
            .map_err(CommandError::cluster("read the cluster"))?;
        select(&mut cut, args)?;
    }
    drop(cluster);
    let point = writer.last().expect("invariant: a point was written");
    // Another run may have used its number, and deleted that point and these objects since.
    if !points::list(&store, point.number).await?.is_empty() {
        let message =
            "another backup has written to this location at the same time: run the command again"
                .to_owned();
        return Err(CommandError::Check { message });
    }
    if let Some(keep) = args.keep.filter(|_| point.missing.is_empty()) {
        sweep(&store, point, points::oldest_kept_ms(point, keep)).await?;
    }
    if let ArchiveLocation::Directory(path) = location {
        write_summaries(path, admin, point).await?;
    }
    report(point, context)
}

/// Earlier backups are only deleted after all objects that the next one takes over have been read.
async fn find_damage(
    store: &ArchiveStore,
    last: &Point,
    args: &BackupArgs,
    output: &mut Output,
) -> Result<Vec<Damage>, ArchiveError> {
    if args.keep.is_none() {
        return find_absent(store, last).await;
    }
    output.note("reading the last backup, because --keep deletes earlier ones");
    let mut damage = Vec::new();
    let mut next = Some(ScrubPosition::default());
    while let Some(position) = next {
        let scrubbed = scrub_next(store, last, position).await?;
        damage.extend(scrubbed.damage);
        next = scrubbed.next;
    }
    Ok(damage)
}

/// A restore takes the last point, so that one must not hide topics of the one before it.
fn require_same_topics(
    last: &Point,
    cut: &Cut,
    existing: &BTreeMap<u64, String>,
) -> Result<(), CommandError> {
    let selected: BTreeSet<_> = cut.topics.iter().map(|topic| topic.id).collect();
    let mut left_out = last.topics.keys().filter(|id| !selected.contains(id));
    match left_out.any(|id| existing.contains_key(id)) {
        true => Err(CommandError::usage(
            "the last backup in this location has more topics than --topic names: use another location",
        )),
        false => Ok(()),
    }
}

fn select(cut: &mut Cut, args: &BackupArgs) -> Result<(), CommandError> {
    if args.topics.is_empty() {
        return Ok(());
    }
    cut.topics.retain(|topic| {
        !topic.is_internal && args.topics.iter().any(|name| name.as_str() == topic.name)
    });
    match args
        .topics
        .iter()
        .find(|name| cut.topics.iter().all(|topic| topic.name != name.as_str()))
    {
        Some(name) => Err(CommandError::usage(format!(
            "topic {name} does not exist, or is internal"
        ))),
        None => Ok(()),
    }
}

/// For people and scripts, and so that an earlier release names the format. A restore needs neither file.
async fn write_summaries(
    directory: &Path,
    admin: &Admin,
    point: &Point,
) -> Result<(), CommandError> {
    let export = admin
        .export()
        .await
        .map_err(CommandError::cluster("read the configuration"))?;
    let summary = serde_json::json!({"format": points::FORMAT, "point": point.number, "unread": point.missing});
    let topics = manifests::write_yaml(&export.exported, export.quotas.as_deref());
    for (name, text) in [
        ("topics.yaml", topics),
        ("backup.json", format!("{summary:#}\n")),
    ] {
        let path = directory.join(name);
        std::fs::write(&path, text).map_err(CommandError::cannot_write(&path))?;
    }
    Ok(())
}

fn report(point: &Point, context: Context<'_>) -> Result<Exit, CommandError> {
    let mut progress = Progress::new(context.output);
    for topic in point.topics.values().filter(|topic| !topic.is_internal) {
        progress.topics += 1;
        progress.records += topic
            .partitions
            .iter()
            .flat_map(|one| &one.index)
            .map(|entry| entry.record_count)
            .sum::<u64>();
    }
    progress.gaps.unread.clone_from(&point.missing);
    progress.finish("saved", context.global.output)
}

impl Cluster<'_> {
    fn note_retry(&self, missing: &[String]) {
        if let (Ok(mut progress), Some(first)) = (self.progress.lock(), missing.first()) {
            progress
                .output
                .note(format_args!("trying again to read {first}"));
        }
    }
}

impl Source for Cluster<'_> {
    fn read(
        &self,
        request: ReadStoredRequest,
    ) -> BoxFuture<'_, Result<ReadStoredResponse, ArchiveError>> {
        Box::pin(async move {
            let read = self
                .backups
                .call(&request)
                .await
                .map_err(|error| ArchiveError::Source(ErrorChain(&error).to_string()))?;
            if let (Ok(mut progress), Some(name)) =
                (self.progress.lock(), self.names.get(&request.topic_id))
            {
                progress.add(
                    name,
                    read.next_offset.saturating_sub(request.offset) as usize,
                );
            }
            Ok(read)
        })
    }
}
