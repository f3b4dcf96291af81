//! Ensures that deleted entries leave all files within `erase_within`, even where that frees little space.
//!
//! A sweep begins twice in that time. It replaces all files of the journal, because a reused file keeps its old contents, and has
//! every file with a deleted entry rewritten. Only running time counts. It is stored, so restarts do not postpone a sweep.

use std::time::Duration;

use flotilla_types::ErrorChain;

use super::leftover_collector::LeftoverCollector;
use super::pending::Pending;
use super::rewriter::Rewriter;
use super::run;
use crate::engine::Engine;
use crate::error::StorageError;
use crate::rows::{RowWork, TABLE_ROOM_BYTES};
use crate::stored::damaged;
use crate::tables::{Change, RowFamily, TablesError, keys, values};

/// The longest interval at which the age is stored, and at which a failed rotation is repeated.
const TICK_MAX: Duration = Duration::from_secs(60);

pub(super) struct Erasure {
    state: State,
    /// The running time since the last complete sweep began.
    age: Duration,
    updated_at: Duration,
    stored_at: Duration,
    next_sweep: Duration,
}

enum State {
    Waiting,
    /// The writer of the journal begins a new file.
    Rotating {
        began: Duration,
        pending: Pending,
    },
    RotationFailed {
        began: Duration,
        retry_at: Duration,
    },
    Sweeping {
        began: Duration,
        first_kept_file: u32,
    },
}

impl Erasure {
    pub(super) fn load(engine: &Engine) -> Self {
        let age = read_age(engine).unwrap_or_else(|error| {
            tracing::warn!(error = %ErrorChain(&error), "cannot read when deleted records were last erased; erasing them now");
            period(engine)
        });
        let now = engine.clock.now();
        Self {
            state: State::Waiting,
            age,
            updated_at: now,
            stored_at: now,
            // Groups need some time after a start before their entries can be sealed.
            next_sweep: now + period(engine).saturating_sub(age).max(tick(engine)),
        }
    }

    /// The journal still has files before this one, which must go.
    pub(super) fn first_kept_file(&self, engine: &Engine) -> Option<u32> {
        let State::Sweeping {
            first_kept_file, ..
        } = self.state
        else {
            return None;
        };
        let (oldest, _) = engine.journal.sequences()?;
        (oldest < first_kept_file).then_some(first_kept_file)
    }

    /// No release of journal files may be in progress. Returns whether the state has changed.
    pub(super) fn step(
        &mut self,
        engine: &Engine,
        rewriter: &mut Rewriter,
        collector: &mut LeftoverCollector,
    ) -> bool {
        let now = engine.clock.now();
        self.update_age(engine, now);
        self.state = match self.state {
            State::Rotating { began, ref pending } => match pending.take_result() {
                None => return false,
                Some(Ok(())) => State::Sweeping {
                    began,
                    first_kept_file: engine.journal.sequences().map_or(0, |(_, current)| current),
                },
                Some(Err(error)) => {
                    tracing::warn!(error = %error.chain(), "cannot erase deleted records from the journal; trying again later");
                    State::RotationFailed {
                        began,
                        retry_at: now + tick(engine),
                    }
                }
            },
            State::Sweeping { began, .. } if self.is_complete(engine, rewriter, collector) => {
                self.age = now - began;
                self.store_age(engine);
                State::Waiting
            }
            // A file that cannot be rewritten does not hold up later deletions.
            _ if now >= self.next_sweep => self.begin(engine, rewriter, collector),
            State::RotationFailed { began, retry_at } if now >= retry_at => rotate(engine, began),
            State::Waiting | State::RotationFailed { .. } | State::Sweeping { .. } => return false,
        };
        true
    }

    fn begin(
        &mut self,
        engine: &Engine,
        rewriter: &mut Rewriter,
        collector: &mut LeftoverCollector,
    ) -> State {
        let began = engine.clock.now();
        self.next_sweep = began + period(engine);
        rewriter.begin_erasure(engine);
        collector.begin_erasure();
        rotate(engine, began)
    }

    fn is_complete(
        &self,
        engine: &Engine,
        rewriter: &Rewriter,
        collector: &LeftoverCollector,
    ) -> bool {
        self.first_kept_file(engine).is_none()
            && !collector.awaits_erasure()
            && !rewriter.awaits_erasure(engine)
    }

    fn update_age(&mut self, engine: &Engine, now: Duration) {
        self.age += now - self.updated_at;
        self.updated_at = now;
        *engine.erasure_delay.lock() = self.age.saturating_sub(engine.config.erase_within);
        if now >= self.stored_at + tick(engine) {
            self.store_age(engine);
        }
    }

    /// The row is never synced, and releases up to 0.3.0 ignore it.
    fn store_age(&mut self, engine: &Engine) {
        self.stored_at = self.updated_at;
        // On a full disk, the rows would pile up in their queue.
        if engine.space.has_room_for(TABLE_ROOM_BYTES) {
            let changes = vec![Change::Put(
                RowFamily::System,
                keys::erasure_age(),
                values::encode_age(self.age),
            )];
            engine.rows.push(
                RowWork {
                    changes,
                    done: None,
                },
                self.stored_at,
            );
        }
    }
}

fn rotate(engine: &Engine, began: Duration) -> State {
    let (pending, done) = Pending::new();
    match drop_other_files(engine) {
        Ok(()) => engine.journal.rotate(done),
        Err(error) => done(Err(error)),
    }
    State::Rotating { began, pending }
}

fn drop_other_files(engine: &Engine) -> Result<(), StorageError> {
    if engine.damage.groups().is_empty() {
        engine.tables.drop_damaged_files()?;
    }
    run::check_room(engine, 2 * engine.config.journal_file_bytes)?;
    Ok(engine.tables.flush()?)
}

fn period(engine: &Engine) -> Duration {
    engine.config.erase_within / 2
}

fn tick(engine: &Engine) -> Duration {
    (period(engine) / 8).min(TICK_MAX)
}

fn read_age(engine: &Engine) -> Result<Duration, TablesError> {
    match engine.tables.row(RowFamily::System, &keys::erasure_age())? {
        Some(value) => values::decode_age(&value).map_err(damaged),
        None => Ok(Duration::ZERO),
    }
}
