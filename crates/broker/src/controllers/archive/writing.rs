//! On the leader of the metadata: writes recovery points.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{ArchiveError, Point, Round, Writer, partitions_of, points, saved_in};
use flotilla_protocol::internal::v1::SavePointResponse;
use flotilla_protocol::v1;
use flotilla_state::metadata::{
    ArchiveInfoCommand, ArchiveStanding, FormatLevel, Graft, MetadataState, Repairs, WriterStart,
};
use flotilla_types::{PartitionId, TopicId};
use tokio::time::{Instant, timeout_at};

use super::archiver::{Archiver, Findings, RoundError};
use super::opening::{open, register, require_writing};
use crate::api::backups::take_cut;
use crate::core::call::ApiService;
use crate::core::takeover::protection_of;

/// Without a complete cut for this long, incomplete recovery points are better than none. Elections take less time.
const COMPLETENESS_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// From this format level on, a point says how its cluster is protected.
const PROTECTION_LEVEL: FormatLevel = FormatLevel::new(4);

pub(super) async fn run(archiver: &Archiver<'_>) {
    let interval = archiver.config.interval;
    let requests = &archiver.archive.requests;
    let mut writer = None;
    let mut incomplete_since = None;
    loop {
        let begun_at = Instant::now();
        let accepts_incomplete =
            incomplete_since.is_some_and(|since| begun_at >= since + COMPLETENESS_TIMEOUT);
        let was_open = writer.is_some();
        let round = round(archiver, &mut writer, accepts_incomplete).await;
        let is_complete = note_round(archiver, &round);
        if !matches!(round, Ok(Round::Unfinished)) {
            let last = writer.as_ref().and_then(Writer::last);
            let outcome = SavePointResponse {
                is_saved: matches!(round, Ok(Round::Saved)),
                missing: last.and_then(|last| last.missing.first().cloned()),
            };
            requests.note_round(begun_at, outcome);
        }
        let is_closed = archiver.api.node.state().standing() == ArchiveStanding::Closed;
        let delay = match round {
            // The point may not be the final one yet, and a standby may follow it at any moment.
            Ok(Round::Saved) | Err(RoundError::HandedOver) if is_closed => {
                RETRY_DELAY.min(interval)
            }
            Ok(Round::Saved) => {
                incomplete_since.take_if(|_| is_complete);
                interval
            }
            Ok(Round::Incomplete(_)) => {
                incomplete_since.get_or_insert(begun_at);
                RETRY_DELAY.min(interval)
            }
            Ok(Round::Unfinished) => Duration::ZERO,
            // The next round finds out who else has written.
            Err(RoundError::Archive(ArchiveError::Conflict { .. })) => Duration::ZERO,
            Err(_) if was_open => RETRY_DELAY.min(interval),
            Err(_) => COMPLETENESS_TIMEOUT.min(interval),
        };
        let _ = timeout_at(begun_at + delay, requests.until_wanted()).await;
    }
}

/// Returns whether the last recovery point lacks nothing.
fn note_round(archiver: &Archiver<'_>, round: &Result<Round, RoundError>) -> bool {
    let mut progress = archiver.api.archive.progress.lock();
    let error = round.as_ref().err().map(ToString::to_string);
    if let Some(error) = error.as_ref().filter(|_| progress.error.is_none()) {
        tracing::warn!(error, "cannot write a recovery point to the archive");
    }
    progress.error = error;
    match round {
        Ok(Round::Saved) => {
            progress.missing = progress.last.as_ref().map(|last| last.missing.clone())
        }
        Err(RoundError::Contested | RoundError::Retired | RoundError::HandedOver) => {
            progress.missing = None
        }
        Ok(_) | Err(_) => {}
    }
    progress.missing == Some(Vec::new())
}

/// After an error, there is no writer.
async fn round(
    archiver: &Archiver<'_>,
    slot: &mut Option<Writer>,
    accepts_incomplete: bool,
) -> Result<Round, RoundError> {
    let api = archiver.api;
    let begun_at = Instant::now();
    api.backups.check_available().await?;
    let known = slot.take();
    require_writing(archiver).await?;
    let cut = match known {
        Some(_) => Some(take_cut(&api.backups).await?),
        None => None,
    };
    let known = known.filter(|writer| is_registered(archiver, writer));
    let (mut writer, cut) = match known.zip(cut) {
        Some(open) => open,
        None => open(archiver).await?,
    };
    note_progress(archiver, &writer, &cut);
    // An earlier leader may have written the final point.
    require_writing(archiver).await?;
    let findings = std::mem::take(&mut *archiver.findings.lock());
    let round = write(archiver, &mut writer, &findings, &cut, accepts_incomplete).await;
    if round.is_err() {
        archiver.findings.lock().damage.extend(findings.damage);
    }
    let round = round?;
    note_progress(archiver, &writer, &cut);
    if round == Round::Saved
        && let Some(point) = writer.last()
    {
        archiver
            .archive
            .requests
            .note_saved(begun_at, whole_topics(point, &cut));
    }
    record_point(archiver, &writer).await?;
    *slot = Some(writer);
    Ok(round)
}

/// The topics of which the point has all records of the cut.
fn whole_topics(point: &Point, cut: &v1::Cut) -> BTreeSet<TopicId> {
    let mut whole: BTreeSet<_> = point.topics.keys().copied().map(TopicId::new).collect();
    for (id, _, cut) in partitions_of(cut) {
        let saved = saved_in(point, id).and_then(|saved| saved.cut.as_ref());
        if cut.is_unavailable || saved.is_none_or(|saved| saved.end_offset < cut.end_offset) {
            whole.remove(&id.topic);
        }
    }
    whole
}

/// A writer from before format level 3 is not, and a restore of the cluster forgets all writers.
fn is_registered(archiver: &Archiver<'_>, writer: &Writer) -> bool {
    let state = archiver.api.node.state();
    let writers = &state.archive_info().writers;
    !archiver.keeps_info() || writer.id().is_some_and(|id| writers.contains(&id))
}

async fn write(
    archiver: &Archiver<'_>,
    writer: &mut Writer,
    findings: &Findings,
    cut: &v1::Cut,
    accepts_incomplete: bool,
) -> Result<Round, RoundError> {
    findings.pass_to(writer);
    if let Some(id) = archiver.api.node.state().last_restore_id() {
        writer.note_restore(id);
    }
    let node = &archiver.api.node;
    if node.state().format_level() >= PROTECTION_LEVEL {
        writer.describe_protection(protection_of(&node.config));
    }
    writer.give_up(given_up(&node.state()));
    graft(archiver, writer, cut).await?;
    let source = &*archiver.api.backups;
    Ok(writer.write(cut, source, accepts_incomplete).await?)
}

fn given_up(state: &MetadataState) -> Vec<(PartitionId, Range<u64>)> {
    let repairs = state.archive_info().repairs.iter();
    let records = repairs.flat_map(Repairs::given_up);
    records
        .map(|records| (records.id(), records.start..records.end))
        .collect()
}

/// Gives the topics whose restore has ended their records.
async fn graft(
    archiver: &Archiver<'_>,
    writer: &mut Writer,
    cut: &v1::Cut,
) -> Result<(), RoundError> {
    let state = archiver.api.node.state();
    let is_restored = |graft: &Graft| cut.topics.iter().any(|topic| topic.id == graft.topic);
    let is_over =
        |graft: &&Graft| is_restored(graft) || state.topic(TopicId::new(graft.topic)).is_none();
    let due: Vec<_> = state.archive_info().grafts.iter().filter(is_over).collect();
    if due.is_empty() {
        return Ok(());
    }
    let has_topic = |graft: &Graft| {
        writer
            .last()
            .is_some_and(|last| last.topics.contains_key(&graft.topic))
    };
    let open: Vec<_> = due
        .iter()
        .filter(|graft| is_restored(graft) && !has_topic(graft))
        .collect();
    for grafts in open.chunk_by(|first, second| first.point_id == second.point_id) {
        let from =
            points::read_exactly(&archiver.config.store, grafts[0].point, grafts[0].point_id);
        // Without it, the following points name the records as missing.
        if let Some(from) = from.await? {
            let ids = grafts.iter().map(|graft| (graft.saved_topic, graft.topic));
            writer.graft(from, &Vec::from_iter(ids)).await?;
        }
    }
    archiver.api.archive.check_wanted.notify_one();
    let done = due.iter().map(|graft| graft.topic).collect();
    Ok(archiver
        .record(ArchiveInfoCommand::RemoveGrafts(done))
        .await?)
}

/// Records what the first point of a writer has proved.
async fn record_point(archiver: &Archiver<'_>, writer: &Writer) -> Result<(), RoundError> {
    let state = archiver.api.node.state();
    let info = state.archive_info();
    let is_final = writer.last().is_some_and(|last| last.is_final);
    if matches!(
        info.standing,
        ArchiveStanding::Claiming | ArchiveStanding::Opening
    ) && !is_final
    {
        archiver
            .record(ArchiveInfoCommand::Advance(
                info.standing,
                ArchiveStanding::Writing,
            ))
            .await?;
    }
    if let Some(last) = writer
        .last()
        .filter(|_| writer.id().is_some() && info.start.own_point == 0)
    {
        let start = WriterStart {
            location: archiver.config.store.to_string(),
            own_point: last.number,
            last_point: last.number,
            recovery: last.recovery,
        };
        register(archiver, start).await?;
    }
    Ok(())
}

fn note_progress(archiver: &Archiver<'_>, writer: &Writer, cut: &v1::Cut) {
    let mut progress = archiver.api.archive.progress.lock();
    let damage_count = |point: Option<&Arc<Point>>| point.map_or(0, |point| point.damage.len());
    // A point names only some of the damage of a partition.
    if damage_count(writer.last()) < damage_count(progress.last.as_ref()) {
        archiver.api.archive.check_wanted.notify_one();
    }
    progress.last = writer.last().cloned();
    progress.note_cut(cut);
}
