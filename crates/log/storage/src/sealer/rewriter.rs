//! Copies live runs from shared segments into a new one, and joins those that are neighbours in their log.
//!
//! It never changes or deletes a file. A file is deleted when no piece refers to it, and readers that have it open keep their pages.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_types::{LogIndex, RaftGroupId};

use super::pacer::Pacer;
use super::rewrite_plan::{Situation, plan};
use super::run::Source;
use super::segment_builder::{SegmentBuilder, SizedRun};
use crate::engine::Engine;
use crate::error::StorageError;
use crate::life::Life;
use crate::pieces::Piece;
use crate::retention::RunClass;
use crate::rows::TABLE_ROOM_BYTES;
use crate::sealed::{Run, SealedLog};
use crate::stored::damaged;
use crate::tables::keys::{self, SegmentId};
use crate::tables::run_list::RunList;
use crate::tables::{EntryFamily, RowFamily};

/// Interval at which the catalog is searched for work.
const PLAN_INTERVAL: Duration = Duration::from_secs(2);
/// Pause for a file that could not be emptied.
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// A quiet group gets a tiny run in each round. This many are joined, because each needs memory and a disk access.
const FRAGMENTS_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Rewriter {
    next_plan: Duration,
    /// The groups with too many tiny runs in a row, and the last entry of these.
    fragmented: BTreeMap<RaftGroupId, LogIndex>,
    /// The partly purged segments from before format level 4 that await erasure, and the time of the next attempt for each.
    old_segments: Vec<(SizedRun, Duration)>,
}

/// The contents of the next file.
#[derive(Default)]
struct Job {
    class: RunClass,
    runs: Vec<SizedRun>,
}

impl Rewriter {
    pub(super) fn on_sealed(&mut self, engine: &Engine, sealed: &[SizedRun]) {
        for SizedRun { log, run, .. } in sealed {
            if fragments(engine, log, run.last).len() >= FRAGMENTS_MAX {
                self.fragmented.insert(log.group, run.last);
            }
        }
    }

    /// Marks every segment that has a deleted entry.
    pub(super) fn begin_erasure(&mut self, engine: &Engine) {
        engine.catalog.lock().begin_erasure();
        let old_segment = |log: &Arc<SealedLog>| {
            let (life, piece) = log.partly_purged(EntryFamily::Segments)?;
            Some((run_of(log, life, piece), Duration::ZERO))
        };
        self.old_segments = engine
            .sealed_logs()
            .iter()
            .filter_map(old_segment)
            .collect();
    }

    pub(super) fn awaits_erasure(&self, engine: &Engine) -> bool {
        self.old_segments
            .iter()
            .any(|(old, _)| is_in_old_segment(old))
            || engine.catalog.lock().awaits_erasure()
    }

    /// Writes at most one file. Returns whether there was work.
    pub(super) fn step(&mut self, engine: &Engine, pacer: &mut Pacer) -> bool {
        let now = engine.clock.now();
        if now < self.next_plan {
            return false;
        }
        let worked = self.rewrite(engine, pacer).unwrap_or_else(|error| {
            tracing::warn!(error = %error.chain(), "cannot rewrite segments; trying again later");
            false
        });
        if !worked {
            self.next_plan = now + PLAN_INTERVAL;
        }
        worked
    }

    fn rewrite(&mut self, engine: &Engine, pacer: &mut Pacer) -> Result<bool, StorageError> {
        let situation = situation(engine);
        let sources = plan(&engine.catalog.lock(), situation);
        let job = if !self.fragmented.is_empty() && !situation.lacks_space {
            self.take_fragments(engine, situation)
        } else if !sources.is_empty() {
            live_runs(engine, &sources)?
        } else if situation.lacks_space {
            return Ok(find_more_room(engine, situation));
        } else if let Some(job) = self.take_old_segment(engine, situation) {
            job
        } else {
            return Ok(false);
        };
        let mut segment = SegmentBuilder::begin(engine, job.class, Source::Pieces)?;
        let damaged = engine.damage.groups();
        for SizedRun { log, mut run, .. } in joined(job.runs, engine.config.segment_bytes_target) {
            run.first = run.first.max(log.start());
            if run.first <= run.last && !damaged.contains(&log.group) {
                segment.add(pacer, &log, run)?;
            }
        }
        pacer.count_rewrite(situation.now, segment.bytes());
        segment.finish()?;
        Ok(true)
    }

    fn take_old_segment(&mut self, engine: &Engine, situation: Situation) -> Option<Job> {
        self.old_segments.retain(|(old, _)| is_in_old_segment(old));
        let mut segments = self.old_segments.iter_mut();
        let (old, retry_at) = segments.find(|(old, retry_at)| {
            *retry_at <= situation.now && old.bytes <= situation.room_bytes
        })?;
        *retry_at = situation.now + RETRY_DELAY;
        Some(Job {
            class: engine.class_of(old.log.group, old.bytes),
            runs: vec![old.clone()],
        })
    }

    fn take_fragments(&mut self, engine: &Engine, situation: Situation) -> Job {
        let mut job = Job::default();
        let mut job_bytes = 0;
        self.fragmented.retain(|group, last| {
            if job_bytes > situation.target_bytes.min(situation.room_bytes / 2) {
                return true;
            }
            let Some(log) = engine.sealed_log(*group) else {
                return false;
            };
            let runs = fragments(engine, &log, *last);
            if runs.len() < FRAGMENTS_MAX {
                return false;
            }
            let bytes = runs.iter().map(|run| run.bytes).sum();
            let class = engine.class_of(*group, bytes);
            if !job.runs.is_empty() && class != job.class {
                return true;
            }
            job.class = class;
            job.runs.extend(runs);
            job_bytes += bytes;
            false
        });
        job
    }
}

fn is_in_old_segment(SizedRun { log, run, .. }: &SizedRun) -> bool {
    let piece = log.piece_at(run.last);
    log.life() == run.life && piece.is_some_and(|piece| piece.family == EntryFamily::Segments)
}

fn situation(engine: &Engine) -> Situation {
    engine.space.look();
    Situation {
        now: engine.clock.now(),
        lacks_space: engine.space.missing_bytes() > 0,
        room_bytes: engine.space.free_bytes().saturating_sub(TABLE_ROOM_BYTES),
        target_bytes: engine.config.shared_segment_bytes(),
    }
}

/// Uses the reserved space if only a lack of room prevents a rewrite. Returns whether there is more room now.
fn find_more_room(engine: &Engine, situation: Situation) -> bool {
    let with_room = Situation {
        room_bytes: u64::MAX,
        ..situation
    };
    let has_work = !plan(&engine.catalog.lock(), with_room).is_empty();
    has_work && engine.space.release_ballast()
}

fn live_runs(engine: &Engine, sources: &[SegmentId]) -> Result<Job, StorageError> {
    let mut job = Job::default();
    for &id in sources {
        // If all goes well, the file is gone by then.
        engine.catalog.lock().get_mut(id).retry_at = engine.clock.now() + RETRY_DELAY;
        let row = engine.tables.row(RowFamily::System, &keys::run_list(id))?;
        let list = RunList::decode(&row.unwrap_or_default()).map_err(damaged)?;
        job.class = list.class;
        for listed in list.runs {
            if let Some(log) = engine.sealed_log(listed.group)
                && let Some(piece) = log.piece_at(listed.last)
                && piece.family == EntryFamily::Shared(id)
            {
                job.runs.push(run_of(&log, listed.life, piece));
            }
        }
    }
    Ok(job)
}

/// The tiny pieces of one checkpoint interval that end with `last`.
fn fragments(engine: &Engine, log: &Arc<SealedLog>, last: LogIndex) -> Vec<SizedRun> {
    let is_fragment = |piece: &Piece| {
        matches!(piece.family, EntryFamily::Shared(_))
            && piece.bytes < engine.config.tiny_run_bytes()
            && (!piece.closed || piece.last == last)
    };
    log.with_pieces(|life, pieces| {
        let fragments = pieces.through(last).rev().take_while(is_fragment);
        fragments.map(|piece| run_of(log, life, piece)).collect()
    })
}

fn run_of(log: &Arc<SealedLog>, life: Life, piece: Piece) -> SizedRun {
    let run = Run {
        life,
        first: piece.first,
        last: piece.last,
        ends_at_boundary: piece.closed,
    };
    SizedRun {
        log: Arc::clone(log),
        run,
        bytes: piece.bytes,
    }
}

/// Sorts the runs, and joins the neighbours within each checkpoint interval.
fn joined(mut runs: Vec<SizedRun>, bytes_max: u64) -> Vec<SizedRun> {
    runs.sort_unstable_by_key(|sized| (sized.log.group, sized.run.first));
    runs.dedup_by(|next, previous| {
        let continues = previous.log.group == next.log.group
            && previous.run.last.next() == next.run.first
            && !previous.run.ends_at_boundary
            && previous.bytes + next.bytes <= bytes_max;
        if continues {
            previous.run = Run {
                first: previous.run.first,
                ..next.run
            };
            previous.bytes += next.bytes;
        }
        continues
    });
    runs
}
