//! `restore`: loads a recovery point into hidden topics, and then shows all of it at once. It never writes to a topic that exists.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use flotilla_archive::{
    ArchiveLocation, ArchiveStore, Damage, Point, ReaderReport, find_absent, image_parts, points,
    read_blob, reports, restored_topic,
};
use flotilla_client::admin::ArchiveState;
use flotilla_client::internal::backups::{
    Backups, BeginRestoreRequest, CancelRestoreRequest, DescribeRestoreRequest,
    FinishRestoreRequest, LoadMetadataRequest, RestoreScope,
};
use flotilla_client::{Admin, ErrorCode};

use super::arguments::RestoreArgs;
use super::format_1;
use super::loading::{Loader, Target};
use super::progress::Progress;
use super::selection::{Chosen, Points, choose, is_format_2, shown, skip_existing};
use crate::context::Context;
use crate::error::CommandError;
use crate::output::Output;
use crate::prompt::{Confirmation, Prompt};
use crate::{Exit, GlobalOptions};

/// A step may wait for thousands of new partitions, or until the lost cluster has been silent for long enough.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);
const RESUMABLE: &str = "the same command resumes this restore, and `flotilla restore --cancel` deletes what it has loaded";

struct Restore<'a> {
    args: &'a RestoreArgs,
    store: &'a ArchiveStore,
    point: &'a Point,
    topics: Vec<Chosen<'a>>,
    id: u64,
    may_leave_archived: bool,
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
        ArchiveLocation::Directory(path) if path.exists() && !is_format_2(path) => {
            if args.at.is_some()
                || args.point.is_some()
                || args.new_name.is_some()
                || args.skip_damaged
            {
                return Err(CommandError::file(format!(
                    "{} has no backup of format 2, which --at, --point, --as and --skip-damaged need",
                    path.display()
                )));
            }
            format_1::restore(path, &args, context).await
        }
        _ => {
            Box::pin(restore_all(
                &args.bucket.open_existing(source)?,
                &args,
                context,
            ))
            .await
        }
    }
}

/// Each deleted topic has its own last point, and therefore its own restore.
async fn restore_all(
    store: &ArchiveStore,
    args: &RestoreArgs,
    mut context: Context<'_>,
) -> Result<Exit, CommandError> {
    let points = &Points::read(store).await?;
    let is_latest = args.at.is_none() && args.point.is_none() && args.new_name.is_none();
    let (deleted, present): (Vec<_>, Vec<_>) = args
        .topics
        .iter()
        .cloned()
        .partition(|name| is_latest && points.is_deleted(name.as_str()));
    let together = (deleted.is_empty() || !present.is_empty()).then_some(present);
    let mut exit = Exit::Done;
    for topics in together
        .into_iter()
        .chain(deleted.into_iter().map(|name| vec![name]))
    {
        let args = RestoreArgs {
            topics,
            ..args.clone()
        };
        if restore(store, points, &args, &mut context).await? == Exit::Partial {
            exit = Exit::Partial;
        }
    }
    Ok(exit)
}

async fn restore(
    store: &ArchiveStore,
    points: &Points,
    args: &RestoreArgs,
    context: &mut Context<'_>,
) -> Result<Exit, CommandError> {
    let global = context.global;
    let (id, point) = match interrupted(store, args, context).await? {
        Some((id, point)) => {
            context.output.note(format_args!(
                "resuming the restore of point {}; to begin again, first run `flotilla restore --cancel`",
                point.number
            ));
            (id, point)
        }
        None => (
            rand::random(),
            points
                .select(store, args, global.now(), context.output)
                .await?,
        ),
    };
    let point = &point;
    let mut restore = Restore {
        args,
        store,
        point,
        topics: choose(point, args)?,
        id,
        may_leave_archived: false,
    };
    if !args.check && !restore.confirm_copy(points, context).await? {
        return Ok(Exit::Done);
    }
    if !args.check && !restore.may_begin(context).await? {
        return Ok(Exit::Done);
    }
    let mut progress = Progress::new(context.output);
    progress.gaps.unread.clone_from(&point.missing);
    progress.gaps.limit_to(&args.topics);
    let result = restore.run(global, &mut progress).await;
    report_damage(store, point, &mut progress).await;
    if let Err(error) = result {
        let has_absent = matches!(error, CommandError::Check { .. })
            && store.awaited_failure().is_none()
            && find_absent(store, point)
                .await
                .is_ok_and(|absent| !absent.is_empty());
        if has_absent && !args.skip_damaged {
            progress
                .output
                .note("--skip-damaged leaves out the records that cannot be read");
        }
        if has_absent && let Some(earlier) = points.whole_before(store, point.number).await {
            progress.output.note(format_args!(
                "--point {earlier} selects an earlier point that has all its objects"
            ));
        }
        return Err(error);
    }
    let topics = restore.topics.iter();
    progress.topics = topics.filter(|topic| !topic.saved.is_internal).count();
    progress.finish(
        if args.check { "checked" } else { "restored" },
        global.output,
    )
}

/// Tells the cluster that writes the archive, so that it copies the records again. Only from format level 4 on does it read that.
async fn report_damage(store: &ArchiveStore, point: &Point, progress: &mut Progress<'_>) {
    if progress.damage.is_empty() || point.protection.is_none() {
        return;
    }
    let report = ReaderReport {
        damage: std::mem::take(&mut progress.damage),
        ..ReaderReport::default()
    };
    match reports::write(&store.with_patience(Duration::ZERO), &report).await {
        Ok(()) => progress.output.note("the damage is reported: if the cluster of this archive runs, it copies again what its disks have"),
        Err(error) => progress.output.note(format_args!(
            "run `flotilla archive check` on the cluster of this archive, because the damage cannot be reported: {error}"
        )),
    }
}

/// The ID and the point of an unfinished restore with the same arguments.
async fn interrupted(
    store: &ArchiveStore,
    args: &RestoreArgs,
    context: &mut Context<'_>,
) -> Result<Option<(u64, Point)>, CommandError> {
    // A resumed restore could not name the damage that it has passed before.
    if args.check || args.skip_damaged {
        return Ok(None);
    }
    // Earlier releases lack the call. The next one reports any other problem.
    let Ok(unfinished) = Backups::new(&context.global.admin().await?)
        .call(&DescribeRestoreRequest {})
        .await
    else {
        return Ok(None);
    };
    if unfinished.point_number == 0 || unfinished.resume_key != resume_key(store, args) {
        return Ok(None);
    }
    let point = points::read_exactly(store, unfinished.point_number, unfinished.point_id).await?;
    if point.is_none() {
        let number = unfinished.point_number;
        context.output.note(format_args!(
            "warning: point {number} of the interrupted restore has expired, so it begins again"
        ));
    }
    Ok(point.map(|point| (unfinished.restore_id, point)))
}

/// A digest of the arguments that decide what is restored.
fn resume_key(store: &ArchiveStore, args: &RestoreArgs) -> u64 {
    let selection = (
        args.at,
        args.point,
        &args.topics,
        &args.new_name,
        args.skip_existing,
    );
    let options = (args.replication_factor, args.keep_expired, args.load);
    let damage = if args.skip_damaged { " skipped" } else { "" };
    let subjects = if args.without_subjects {
        " without subjects"
    } else {
        ""
    };
    crc32c::crc32c(format!("{store} {selection:?} {options:?}{damage}{subjects}").as_bytes()).into()
}

/// Whether two names of archives mean the same one.
fn is_same(first: &str, second: &str) -> bool {
    let resolved = |name| std::fs::canonicalize(name).unwrap_or_else(|_| PathBuf::from(name));
    resolved(first) == resolved(second)
}

impl Restore<'_> {
    /// A copy under another name gets other access rules. If the source is ambiguous, this names it, and asks on a terminal.
    async fn confirm_copy(
        &self,
        points: &Points,
        context: &mut Context<'_>,
    ) -> Result<bool, CommandError> {
        let [topic] = &self.topics[..] else {
            return Ok(true);
        };
        let source = &topic.saved.name;
        let has_time = self.args.at.is_some() || self.args.point.is_some();
        if self.args.new_name.is_none() || has_time || !points.is_ambiguous(source) {
            return Ok(true);
        }
        context.output.note(format_args!(
            "warning: several topics have had the name {source}, and they may belong to different teams. This copies the newest \
             one, with id {}, as it was at {}. Anyone who may consume {} can then read its records",
            topic.id,
            shown(self.point.restorable.unwrap_or_default().taken_at_ms),
            topic.name
        ));
        let prompt = Prompt::new(context.user.as_deref_mut(), context.output);
        Confirmation::default()
            .is_given("Copy this topic (y/n)", prompt)
            .await
    }

    /// Finds out whether the records can stay in the archive. On a terminal, it asks before a takeover.
    async fn may_begin(&mut self, context: &mut Context<'_>) -> Result<bool, CommandError> {
        let args = self.args;
        let archive = context.global.admin().await?.describe_archive(None).await;
        let archive = archive.map_err(CommandError::cluster("describe the archive"))?;
        // A copy of an archive has the same points, but may have objects that the archive has lost.
        self.may_leave_archived = !args.load
            && archive
                .url
                .is_some_and(|url| is_same(&url, &self.store.to_string()));
        let is_whole = args.topics.is_empty() && !self.point.is_selection;
        // A cluster that writes its own points has nothing to take over.
        let has_foreign_archive =
            archive.state != ArchiveState::Off && archive.last_point_at.is_none();
        if args.take_over || !is_whole || !has_foreign_archive {
            return Ok(true);
        }
        context.output.note(
            "warning: if the archive of this cluster has that point, the cluster takes it over. The one that has written it is then \
             retired, if it still exists",
        );
        let prompt = Prompt::new(context.user.as_deref_mut(), context.output);
        Confirmation::default()
            .is_given("Take the archive over (y/n)", prompt)
            .await
    }

    async fn run(
        &mut self,
        global: &GlobalOptions,
        progress: &mut Progress<'_>,
    ) -> Result<(), CommandError> {
        let metadata =
            read_blob(self.store, &self.point.metadata.clone().unwrap_or_default()).await;
        let metadata = metadata.inspect_err(|error| {
            progress.damage.extend(error.lost_key().map(|key| Damage {
                key: key.to_owned(),
                problem: error.to_string(),
                ..Damage::default()
            }));
        })?;
        if self.args.check {
            let loader = Loader {
                store: self.store,
                point: self.point,
                skips_damage: self.args.skip_damaged,
                target: None,
                progress: progress.into(),
            };
            return loader.load(&self.topics).await;
        }
        self.leave_out_existing(&global.admin().await?, progress.output)
            .await?;
        let global = GlobalOptions {
            timeout: global.timeout.max(STEP_TIMEOUT),
            ..global.clone()
        };
        let backups = Backups::new(&global.admin().await?);
        let loaded = self.load(&backups, &metadata, progress).await;
        let Err(error) = &loaded else {
            // Even a failed call may have retired the old cluster, so the loaded records stay.
            let finished = backups
                .call(&FinishRestoreRequest {
                    restore_id: self.id,
                })
                .await;
            if finished.is_err() {
                progress.output.note(RESUMABLE);
            }
            return finished
                .map(drop)
                .map_err(CommandError::cluster("finish the restore"));
        };
        if error.exit() == Exit::Unavailable || self.store.awaited_failure().is_some() {
            progress.output.note(RESUMABLE);
        } else {
            let restore_id = Some(self.id);
            // If this fails too, the cluster reports the unfinished restore.
            let _ = backups.call(&CancelRestoreRequest { restore_id }).await;
        }
        loaded
    }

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
        for part in image_parts(metadata) {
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
        }
        progress
            .gaps
            .unread
            .extend(self.absent_objects(&target).await?);
        Loader {
            store: self.store,
            point: self.point,
            skips_damage: self.args.skip_damaged,
            target: Some(&target),
            progress: progress.into(),
        }
        .load(&self.topics)
        .await?;
        target.load_coordinators(self.point).await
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
                    return Ok(Target::new(backups, self.id, begun));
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
            let mut restored = restored_topic(topic.id, topic.name, topic.saved);
            if self.args.ignore_disk_space {
                restored.bytes = 0;
            }
            restored
        });
        BeginRestoreRequest {
            restore_id: self.id,
            scope: scope.into(),
            topics: topics.collect(),
            replication_factor: self.args.replication_factor,
            keeps_expired: self.args.keep_expired,
            leaves_subjects: self.args.without_subjects,
            reports_schemas: true,
            point_number: self.point.number,
            point_id: self.point.id,
            takes_over: self.args.take_over,
            may_leave_archived: self.may_leave_archived,
            resume_key: resume_key(self.store, self.args),
            is_point_complete: self.point.missing.is_empty(),
            taken_at_ms: self.point.restorable.unwrap_or_default().taken_at_ms,
        }
    }

    /// Records that stay in the archive are not downloaded, so only a listing shows that some are gone.
    async fn absent_objects(&self, target: &Target<'_>) -> Result<Option<String>, CommandError> {
        let staying: Vec<_> = self
            .topics
            .iter()
            .filter(|topic| target.leaves_archived(topic))
            .collect();
        if staying.is_empty() {
            return Ok(None);
        }
        let absent = find_absent(self.store, self.point).await?;
        let mut first_key = None;
        let mut names = BTreeSet::new();
        for damage in absent.iter().chain(&self.point.damage) {
            if let Some(topic) = staying.iter().find(|topic| topic.id == damage.topic_id) {
                first_key.get_or_insert(&damage.key);
                names.insert(format!("{}/{}", topic.name, damage.partition));
            }
        }
        let names = Vec::from_iter(names).join(", ");
        Ok(first_key.map(|key| {
            format!(
                "objects such as {key}; until they are back, reads of their records fail in {names}"
            )
        }))
    }
}
