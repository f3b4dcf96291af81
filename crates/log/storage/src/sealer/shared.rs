//! Seals runs into shared segments, so that the number of files follows the bytes and not the groups.

use std::sync::Arc;

use flotilla_types::LogIndex;

use super::pacer::Pacer;
use super::rewriter::Rewriter;
use super::run::{self, Source};
use super::segment_builder::SegmentBuilder;
use crate::engine::Engine;
use crate::error::StorageError;
use crate::retention::RunClass;
use crate::sealed::{Run, SealedLog};
use crate::sealer_queue::SealerTask;

/// About what the key and the headers of an entry add to a file.
const FRAMING_BYTES: u64 = 32;

/// A group in a round, with its first run.
struct Candidate {
    class: RunClass,
    log: Arc<SealedLog>,
    run: Run,
}

/// Gives a busy group a file of its own, which retention deletes whole. Returns whether the group had enough for that.
pub(super) fn seal_large_run(
    engine: &Engine,
    pacer: &mut Pacer,
    log: &Arc<SealedLog>,
) -> Result<bool, StorageError> {
    let bytes_min = engine
        .config
        .segment_bytes_min
        .max(engine.config.segment_bytes_target / 2);
    let Some(mut run) = run::next_large_run(engine, log, bytes_min) else {
        return Ok(false);
    };
    run = part_that_fits(engine, log, run)?;
    let class = engine.class_of(log.group, bytes_min);
    let mut segment = SegmentBuilder::begin(engine, class, Source::Journal)?;
    // Short intervals share the file. It ends with an interval, so that the next file begins with one.
    while let Some(copied) = segment.add(pacer, log, run)?
        && segment.bytes() < bytes_min
        && let Some(next) = log.run_after(copied)
        && next.ends_at_boundary
        && check_room(engine, log, next).is_ok()
    {
        run = next;
    }
    Ok(!segment.finish()?.is_empty())
}

/// Writes one file with the runs of some groups in the queue, and returns whether there were any.
pub(super) fn seal_part_of_round(
    engine: &Engine,
    pacer: &mut Pacer,
    rewriter: &mut Rewriter,
) -> Result<bool, StorageError> {
    let ids = engine.sealer_queue.take_all(SealerTask::MakeRoom);
    let logs = ids.into_iter().filter_map(|id| engine.sealed_log(id));
    let mut candidates: Vec<_> = logs.filter_map(|log| candidate(engine, log)).collect();
    // A group stays in the queue until it has no run left.
    let unfinished = candidates.iter().map(|candidate| candidate.log.group);
    engine
        .sealer_queue
        .ask_all(SealerTask::MakeRoom, unfinished);

    // The partitions of a topic have neighbouring ids, so a topic is in few files.
    candidates.sort_unstable_by_key(|candidate| (candidate.class, candidate.log.group));
    let Some(first) = candidates.first() else {
        return Ok(false);
    };
    part_that_fits(engine, &first.log, first.run)?;
    let mut segment = SegmentBuilder::begin(engine, first.class, Source::Journal)?;
    'file: for Candidate { log, run, .. } in candidates
        .iter()
        .take_while(|next| next.class == first.class)
    {
        let mut next = Some(*run);
        while let Some(run) = next {
            if segment.bytes() >= engine.config.shared_segment_bytes() {
                break 'file;
            }
            let Ok(run) = part_that_fits(engine, log, run) else {
                break 'file;
            };
            next = segment
                .add(pacer, log, run)?
                .and_then(|copied| log.run_after(copied));
        }
    }
    let sealed = segment.finish()?;
    rewriter.on_sealed(engine, &sealed);
    Ok(!sealed.is_empty())
}

fn candidate(engine: &Engine, log: Arc<SealedLog>) -> Option<Candidate> {
    let run = run::next_run(engine, &log)?;
    let class = engine.class_of(log.group, run::bytes_through(engine, &log, log.sealable()?));
    Some(Candidate { class, log, run })
}

/// On a small volume, a run can be larger than the reserve. If it waited for room, the journal would stay full on a disk that is not.
fn part_that_fits(engine: &Engine, log: &SealedLog, mut run: Run) -> Result<Run, StorageError> {
    while let Err(error) = check_room(engine, log, run) {
        if run.first == run.last {
            return Err(error);
        }
        run.last = LogIndex::new(run.first.get().midpoint(run.last.get()));
        run.ends_at_boundary = false;
    }
    Ok(run)
}

/// Sealing leaves room to rewrite one file. Otherwise a deletion could not free the space of a full disk.
fn check_room(engine: &Engine, log: &SealedLog, run: Run) -> Result<(), StorageError> {
    let config = &engine.config;
    let for_rewriting = config
        .shared_segment_bytes()
        .min(config.disk_reserve_bytes / 2);
    let payloads = run::bytes_through(engine, log, run.last).min(run::bytes_max(engine, run));
    let bytes = payloads + run.entry_count() * FRAMING_BYTES;
    match run::check_room(engine, for_rewriting + bytes) {
        // Then sealing frees more space than it uses.
        Err(_) if engine.journal.is_mostly_dead() => run::check_room(engine, bytes),
        checked => checked,
    }
}
