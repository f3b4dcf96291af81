//! `restore`: loads a recovery point into hidden topics, and then shows all of it at once. It never writes to a topic that exists.

use std::time::Duration;

use bytes::Bytes;
use flotilla_archive::{ArchiveLocation, ArchiveStore, Point, find_absent, read_blob};
use flotilla_client::internal::backups::{
    Backups, BeginRestoreRequest, CancelRestoreRequest, FinishRestoreRequest, LoadMetadataRequest,
    RestoreScope, RestoredTopic,
};
use flotilla_client::{Admin, ErrorCode};

use super::arguments::RestoreArgs;
use super::format_1;
use super::loading::{Loader, Target, parts};
use super::progress::Progress;
use super::selection::{Chosen, choose, find_point, is_format_2, skip_existing};
use crate::context::Context;
use crate::error::CommandError;
use crate::output::Output;
use crate::{Exit, GlobalOptions};

/// A step may wait for thousands of new partitions, or until the lost cluster has been silent for long enough.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);

struct Restore<'a> {
    args: &'a RestoreArgs,
    store: &'a ArchiveStore,
    point: &'a Point,
    topics: Vec<Chosen<'a>>,
    id: u64,
}

pub(crate) async fn run(args: RestoreArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let Some(source) = args.from.as_ref().or(args.directory.as_ref()) else {
        let backups = Backups::new(&context.global.admin().await?);
        backups
            .call(&CancelRestoreRequest { restore_id: None })
            .await
            .map_err(CommandError::cluster("cancel the restore"))?;
        context.output.note("no restore is unfinished now");
        return Ok(Exit::Done);
    };
    match &ArchiveLocation::parse(source)? {
        ArchiveLocation::Directory(path) if !path.exists() => Err(CommandError::file(format!(
            "{} is not a backup: it does not exist",
            path.display()
        ))),
        ArchiveLocation::Directory(path) if !is_format_2(path) => {
            if args.at.is_some() || args.new_name.is_some() {
                return Err(CommandError::file(format!(
                    "{} has no backup of format 2, which --at and --as need",
                    path.display()
                )));
            }
            format_1::restore(path, &args, context).await
        }
        location => {
            Box::pin(restore(
                &ArchiveStore::open(location, &args.bucket.credentials)?,
                &args,
                context,
            ))
            .await
        }
    }
}

async fn restore(
    store: &ArchiveStore,
    args: &RestoreArgs,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let point = &find_point(store, args, global.now(), output).await?;
    let mut restore = Restore {
        args,
        store,
        point,
        topics: choose(point, args)?,
        id: rand::random(),
    };
    let metadata = read_blob(store, &point.metadata.clone().unwrap_or_default()).await?;
    let mut progress = Progress::new(output);
    progress.gaps.unread.clone_from(&point.missing);
    if args.check {
        Loader {
            store,
            target: None,
            progress: (&mut progress).into(),
        }
        .load(&restore.topics)
        .await?;
    } else {
        restore
            .leave_out_existing(&global.admin().await?, progress.output)
            .await?;
        let global = GlobalOptions {
            timeout: global.timeout.max(STEP_TIMEOUT),
            ..global.clone()
        };
        let backups = Backups::new(&global.admin().await?);
        if let Err(error) = restore.load(&backups, &metadata, &mut progress).await {
            // If this fails too, the cluster reports the unfinished restore.
            let _ = backups
                .call(&CancelRestoreRequest {
                    restore_id: Some(restore.id),
                })
                .await;
            return Err(error);
        }
    }
    progress.topics = restore
        .topics
        .iter()
        .filter(|topic| !topic.saved.is_internal)
        .count();
    let has_absent_objects = progress.gaps.unread.len() > point.missing.len();
    progress.finish(
        if args.check { "checked" } else { "restored" },
        global.output,
    )?;
    Ok(if has_absent_objects {
        Exit::Partial
    } else {
        Exit::Done
    })
}

impl Restore<'_> {
    async fn leave_out_existing(
        &mut self,
        admin: &Admin,
        output: &mut Output,
    ) -> Result<(), CommandError> {
        for existing in admin
            .list_topics()
            .await
            .map_err(CommandError::cluster("list the topics"))?
        {
            if let Some(position) = self
                .topics
                .iter()
                .position(|topic| topic.name == existing.name.as_str())
            {
                skip_existing(
                    self.topics.remove(position).name,
                    self.args.skip_existing,
                    output,
                )?;
            }
        }
        Ok(())
    }

    async fn load(
        &mut self,
        backups: &Backups,
        metadata: &Bytes,
        progress: &mut Progress<'_>,
    ) -> Result<(), CommandError> {
        for part in parts(metadata) {
            let request = LoadMetadataRequest {
                restore_id: self.id,
                part: Some(part),
            };
            backups
                .call(&request)
                .await
                .map_err(CommandError::cluster("begin the restore"))?;
        }
        let target = self.begin(backups, progress.output).await?;
        for warning in &target.begun.warnings {
            progress.output.note(format_args!("warning: {warning}"));
        }
        if target.begun.has_adopted_archive {
            progress
                .output
                .note("the cluster continues this archive, and reads the restored records from it");
            progress.gaps.unread.extend(self.absent_objects().await?);
        }
        Loader {
            store: self.store,
            target: Some(&target),
            progress: progress.into(),
        }
        .load(&self.topics)
        .await?;
        target.load_coordinators(self.point).await?;
        let finished = backups
            .call(&FinishRestoreRequest {
                restore_id: self.id,
            })
            .await;
        finished
            .map(drop)
            .map_err(CommandError::cluster("finish the restore"))
    }

    /// Restores as much as the arguments and the cluster allow.
    async fn begin<'a>(
        &mut self,
        backups: &'a Backups,
        output: &mut Output,
    ) -> Result<Target<'a>, CommandError> {
        let mut scope = match (self.args.topics.is_empty(), self.point.is_selection) {
            (false, _) => RestoreScope::Topics,
            (true, true) => RestoreScope::TopicsAndAccess,
            (true, false) => RestoreScope::Cluster,
        };
        let may_merge = self.args.from.is_none() || self.args.skip_existing;
        loop {
            self.topics
                .retain(|topic| scope == RestoreScope::Cluster || !topic.saved.is_internal);
            match backups.call(&self.request(scope)).await {
                Ok(begun) => {
                    return Ok(Target {
                        backups,
                        restore_id: self.id,
                        begun,
                    });
                }
                Err(error)
                    if error.code() == ErrorCode::VersionConflict
                        && scope == RestoreScope::Cluster
                        && may_merge =>
                {
                    output.note(
                        "warning: the cluster is not new and empty, so subscriptions, connectors, scheduled messages, messages of \
                         services, transactional ids, settings of groups and the audit log are not restored",
                    );
                    scope = RestoreScope::TopicsAndAccess;
                }
                Err(error) => {
                    let hint = "--topic and --skip-existing add topics to a cluster that is in use";
                    return Err(CommandError::cluster_with_hint(
                        "begin the restore",
                        ErrorCode::VersionConflict,
                        hint,
                    )(error));
                }
            }
        }
    }

    fn request(&self, scope: RestoreScope) -> BeginRestoreRequest {
        let topics = self.topics.iter().map(|topic| {
            let cuts = topic
                .saved
                .partitions
                .iter()
                .filter_map(|one| one.cut.as_ref());
            RestoredTopic {
                id: topic.id,
                name: topic.name.to_owned(),
                end_offsets: cuts.map(|cut| cut.end_offset).collect(),
            }
        });
        BeginRestoreRequest {
            restore_id: self.id,
            scope: scope.into(),
            topics: topics.collect(),
            replication_factor: self.args.replication_factor,
            keeps_expired: self.args.keep_expired,
            point_number: self.point.number,
            point_id: self.point.id,
            takes_over: self.args.take_over,
            taken_at_ms: self.point.restorable.unwrap_or_default().taken_at_ms,
        }
    }

    /// Records that stay in the archive are not downloaded, so only a listing shows that some are gone.
    async fn absent_objects(&self) -> Result<Option<String>, CommandError> {
        let absent = find_absent(self.store, self.point).await?;
        let names = absent.partitions.iter().filter_map(|id| {
            Some(format!(
                "{}/{}",
                self.point.topics.get(&id.topic.get())?.name,
                id.index
            ))
        });
        let names = names.collect::<Vec<_>>().join(", ");
        Ok(absent.key.map(|key| {
            format!(
                "objects such as {key}; until they are back, reads of their records fail in {names}"
            )
        }))
    }
}
