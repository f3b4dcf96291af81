//! Runs the verifications of a connector beside its capture, and gives them their turns in the stream. See
//! [`verify`](crate::verify).

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use flotilla_cdc_config::{ConnectorSettings, CopyMode};
use flotilla_postgres::{Lsn, Source};
use flotilla_protocol::v1::{Verification, VerificationOutcome};
use flotilla_worker::Tasks;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::mending::{Gaps, Mending};
use super::progress_log::ProgressLog;
use super::stream::Stream;
use super::writer::Writer;
use crate::access::TopicAccess;
use crate::change::{Change, ChangeKind};
use crate::context::Context;
use crate::continuity::{Remainder, TableMark};
use crate::error::CaptureError;
use crate::event::Event;
use crate::own_thread::on_own_thread;
use crate::position::Part;
use crate::progress::{self, Progress, VerifiedEvent};
use crate::report::Report;
use crate::sink::Placement;
use crate::steps::StepEnd;
use crate::verify::{
    Assigned, CaptureLink, CaptureView, Changed, Order, Purpose, Remainders, Run, Turn,
    Verifications, remaining, select_tables,
};

/// Interval between checks of the schedule, and between attempts.
const TICK: Duration = Duration::from_secs(1);

pub(super) struct Verifier {
    context: Context,
    settings: Arc<ConnectorSettings>,
    source: Source,
    access: TopicAccess,
    board: Verifications,
    ticks: Interval,
    attempt: Option<Attempt>,
    /// The turn that waits for the stream.
    turn: Option<Turn>,
    /// The replies to turns whose records are not stored yet, in their order.
    replies: VecDeque<(oneshot::Sender<CaptureView>, CaptureView)>,
    changed: Weak<Changed>,
    /// The position of the latest repairs in each topic. A partition takes records only once at each position.
    repaired_at: BTreeMap<String, Lsn>,
    mending: Mending,
    report: Report,
}

struct Attempt {
    assigned: Assigned,
    task: Tasks<Result<Remainders, CaptureError>>,
    turns: mpsc::Receiver<Turn>,
    /// The latest piece of a copy when it began.
    last_piece: u64,
    gaps: Gaps,
    began_at: Instant,
}

pub(super) enum Wake {
    Tick,
    Turn(Turn),
    Ended(Result<Remainders, CaptureError>),
}

impl Verifier {
    pub(super) fn new(
        context: &Context,
        settings: &Arc<ConnectorSettings>,
        source: &Source,
        access: &TopicAccess,
        report: &Report,
    ) -> Self {
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            context: context.clone(),
            settings: Arc::clone(settings),
            source: source.clone(),
            access: access.clone(),
            board: report.verifications().clone(),
            ticks,
            attempt: None,
            turn: None,
            replies: VecDeque::new(),
            changed: Weak::new(),
            repaired_at: BTreeMap::new(),
            mending: Mending::new(Arc::clone(settings)),
            report: report.clone(),
        }
    }

    /// Cancel safe.
    pub(super) async fn next(&mut self) -> Wake {
        let Some(attempt) = &mut self.attempt else {
            tokio::select! {
                _ = self.ticks.tick() => {}
                () = self.board.ordered() => {}
            }
            return Wake::Tick;
        };
        tokio::select! {
            Some(turn) = attempt.turns.recv() => Wake::Turn(turn),
            ended = attempt.task.join_next() => {
                let failed = || CaptureError::Transient("its task has failed".to_owned());
                Wake::Ended(ended.unwrap_or_else(|| Err(failed())))
            }
        }
    }

    pub(super) fn on_wake(&mut self, wake: Wake, progress: &mut ProgressLog) {
        match wake {
            Wake::Tick => {
                if let Some(order) = self.due(progress) {
                    self.board.start(order);
                }
                if let Some(assigned) = self.board.assign() {
                    self.begin(assigned, progress);
                }
            }
            Wake::Turn(turn) => self.turn = Some(turn),
            Wake::Ended(ended) => self.on_ended(ended, progress),
        }
    }

    /// Notes a change of a table, with the events that it has.
    pub(super) fn note_change(
        &self,
        change: &Change<'_>,
        events: &[Event],
        progress: &mut ProgressLog,
    ) {
        if let Some(changed) = self.changed.upgrade()
            && changed.table() == change.table.full_name()
        {
            changed.note(change, events);
        }
        if matches!(change.kind, ChangeKind::Truncate) && events.is_empty() {
            progress.apply(progress::Event::Verified(VerifiedEvent::TruncateSkipped {
                table: change.table.full_name(),
                time_ms: change.origin.committed_at_micros / 1_000,
                lsn: change.origin.lsn.get(),
            }));
        }
    }

    /// Whether the next turn has to know of partitions that were removed after `checked`, the position of the latest survey.
    pub(super) fn waits_for_survey(&self, checked: Lsn, progress: &Progress) -> bool {
        self.turn.as_ref().is_some_and(|turn| {
            let mark = progress.continuity.tables.get(&turn.table);
            let is_partitioned = mark.is_some_and(TableMark::is_partitioned);
            is_partitioned && turn.repairs.is_empty() && checked < turn.after
        })
    }

    /// Gives the verification its turn if the stream has reached it. Must be called before copied rows are written. Returns
    /// whether a step was added. The stream is not changed, but only a mutable reference to it can be sent between threads.
    pub(super) async fn take_turn(
        &mut self,
        stream: &mut Stream,
        writer: &mut Writer,
        progress: &mut ProgressLog,
    ) -> Result<bool, CaptureError> {
        if let Some(changed) = self.changed.upgrade()
            && progress.current().copy_of(changed.table()).is_some()
        {
            changed.note_all();
        }
        let reached = stream.reached();
        let is_due = |turn: &mut Turn| {
            let first = turn.repairs.first().and_then(|(_, events)| events.first());
            let used = first.and_then(|event| self.repaired_at.get(&event.topic));
            let has_position = used.is_none_or(|used| reached > *used);
            !stream.is_in_transaction() && reached >= turn.after && has_position
        };
        let Some(turn) = self.turn.take_if(is_due) else {
            return Ok(false);
        };
        let now_ms = (self.context.clock)().as_millis();
        let step = writer.begin_step(now_ms.saturating_mul(1_000));
        if let Some(changed) = &turn.changed {
            self.changed = Arc::downgrade(changed);
            let repairs = turn
                .repairs
                .into_iter()
                .filter(|(hash, _)| !changed.may_contain(*hash));
            let events: Vec<_> = repairs.flat_map(|(_, events)| events).collect();
            if let Some(first) = events.first() {
                self.repaired_at.insert(first.topic.clone(), reached);
                // After all transactions so far, and before the next one, which can be committed at `reached`.
                let placement = Placement {
                    part: Part::Change {
                        commit: Lsn::new(reached.get().saturating_sub(1)),
                        number: u64::MAX,
                    },
                    step,
                    number: 0,
                    timestamp_ms: now_ms,
                };
                writer.write(events, placement, progress).await?;
            }
        }
        writer.end_step(step, StepEnd::Turn);
        let progress = progress.current();
        let view = CaptureView {
            recent: stream.recent_transactions().to_vec(),
            removal: progress.continuity.removals.get(&turn.table).copied(),
            is_copying: progress.copy_of(&turn.table).is_some(),
            skipped_truncate: progress
                .verified
                .skipped_truncates
                .get(&turn.table)
                .copied(),
        };
        self.replies.push_back((turn.reply, view));
        Ok(true)
    }

    /// All records up to the oldest turn are stored.
    pub(super) fn on_turn_stored(&mut self) {
        if let Some((reply, view)) = self.replies.pop_front() {
            // The verification may have been cancelled.
            let _ = reply.send(view);
        }
    }

    /// Reports the marked tables, and returns the warning about them.
    pub(super) fn show_gaps(&self, progress: &Progress) -> Option<String> {
        let warning = self.mending.warning(self.report.connector(), progress);
        let tables = progress
            .continuity
            .open_gaps()
            .map(|(table, _)| table.clone());
        self.report
            .note_marked_tables(tables.collect(), warning.clone());
        warning
    }

    /// The verification that the connector has to start by itself.
    fn due(&mut self, progress: &mut ProgressLog) -> Option<Order> {
        let marked = self.mending.tables_to_compare(progress);
        let progress = progress.current();
        if !progress.copies.is_empty() || self.settings.copy == CopyMode::InitialOnly {
            return None;
        }
        let order = |purpose, tables, repairs| Order {
            purpose,
            tables,
            repairs,
            rows_per_second: None,
        };
        if !marked.is_empty() {
            return Some(order(Purpose::Gap, marked, true));
        }
        let settings = &self.settings.verification;
        let interval_ms = i64::try_from(settings.interval?.as_millis()).unwrap_or(i64::MAX);
        let due_ms = progress
            .verified
            .scheduled_at_ms
            .map(|at| at.saturating_add(interval_ms));
        let is_due = due_ms.is_none_or(|due_ms| (self.context.clock)().as_millis() >= due_ms);
        is_due.then(|| order(Purpose::Schedule, Vec::new(), settings.repairs))
    }

    fn begin(&mut self, assigned: Assigned, progress: &mut ProgressLog) {
        let current = progress.current();
        let has_events = |table: &&String| {
            let (schema, name) = table.split_once('.').unwrap_or_default();
            is_present(current, table) && !self.settings.is_only_for_signals(schema, name)
        };
        let mut captured: Vec<_> = current.tables().filter(has_events).cloned().collect();
        captured.sort();
        let tables = if self.settings.copy == CopyMode::InitialOnly {
            Err("with snapshot.mode=initial_only, the topics do not follow the tables".to_owned())
        } else {
            select_tables(&assigned.order.tables, &captured, &self.settings)
        };
        let tables = match tables {
            Ok(tables) => tables,
            Err(reason) => {
                let refused = assigned.end(VerificationOutcome::Refused, &reason);
                if assigned.order.purpose != Purpose::Request {
                    let gaps = Mending::ripe_gaps(current);
                    self.end_gaps(&assigned.order, gaps, Remainders::new(), &reason, progress);
                    self.save(&assigned.order, refused, progress);
                }
                return;
            }
        };
        let (link, turns) = mpsc::channel(1);
        let run = Run {
            context: self.context.clone(),
            settings: Arc::clone(&self.settings),
            source: self.source.clone(),
            access: self.access.clone(),
            link: CaptureLink(link),
            assigned: assigned.clone(),
            partitions: current.partitions.clone(),
            avro: current.avro.clone(),
            own_tokens: current.owners.clone(),
            tables,
            captured,
        };
        let stop = assigned.stop.clone();
        let running = async move {
            let ended = stop.run_until_cancelled(Box::pin(run.run())).await;
            ended.unwrap_or_else(|| Ok(Remainders::new()))
        };
        let mut task = Tasks::new();
        task.spawn(on_own_thread(running));
        self.attempt = Some(Attempt {
            last_piece: current.last_piece,
            gaps: Mending::ripe_gaps(current),
            began_at: Instant::now(),
            assigned,
            task,
            turns,
        });
    }

    fn on_ended(&mut self, ended: Result<Remainders, CaptureError>, progress: &mut ProgressLog) {
        let Some(Attempt {
            assigned,
            last_piece,
            gaps,
            began_at,
            ..
        }) = self.attempt.take()
        else {
            return;
        };
        self.turn = None;
        self.ticks.reset();
        if assigned.order.purpose == Purpose::Gap {
            self.mending.rest_after(began_at.elapsed());
        }
        let (result, remainders) = match ended {
            Ok(remainders) => (assigned.finish(), remainders),
            Err(CaptureError::Transient(reason)) => (assigned.give_up(&reason), Remainders::new()),
            Err(error) => (
                assigned.end(VerificationOutcome::Failed, &error.to_string()),
                Remainders::new(),
            ),
        };
        // An automatic verification that was cancelled must not begin again at once.
        let is_automatic = assigned.order.purpose != Purpose::Request;
        let result = result.or_else(|| self.board.cancelled().filter(|_| is_automatic));
        // A copy in the meantime can have followed another gap.
        let current = progress.current();
        let is_current = current.last_piece == last_piece && current.copies.is_empty();
        if let Some(result) = result.as_ref().filter(|_| is_current) {
            self.end_gaps(&assigned.order, gaps, remainders, &result.detail, progress);
        } else if assigned.order.purpose == Purpose::Gap {
            return;
        }
        self.save(&assigned.order, result, progress);
    }

    /// `failure` says why a table has no remainder.
    fn end_gaps(
        &mut self,
        order: &Order,
        gaps: Gaps,
        mut remainders: Remainders,
        failure: &str,
        progress: &mut ProgressLog,
    ) {
        for (table, gap) in gaps {
            let is_for_gap = order.purpose == Purpose::Gap && order.tables.contains(&table);
            let left = remainders.remove(&table);
            let left = left.unwrap_or_else(|| Remainder::unfinished(failure));
            self.mending
                .on_compared(table, gap, left, is_for_gap, progress);
        }
    }

    fn save(&mut self, order: &Order, result: Option<Verification>, progress: &mut ProgressLog) {
        let Some(mut result) = result else {
            return;
        };
        let current = progress.current();
        let is_incomplete = if order.tables.is_empty() {
            let mut tables = result.tables.iter();
            [VerificationOutcome::Failed, VerificationOutcome::Refused].contains(&result.outcome())
                || result.counts.is_some_and(|counts| counts.unverified > 0)
                || tables.any(|table| table.outcome() == VerificationOutcome::Incomplete)
        } else {
            current.verified.is_schedule_incomplete
        };
        let mut differences = current.verified.differences.clone();
        differences.retain(|table, _| current.knows(table) && is_present(current, table));
        for table in std::mem::take(&mut result.tables) {
            match table.counts.as_ref().map(remaining) {
                Some(0) => differences.remove(&table.table),
                Some(count) => differences.insert(table.table, count),
                None => None,
            };
        }
        let (outcome, detail) = (result.outcome().as_str_name(), &result.detail);
        tracing::info!(
            slot = self.settings.slot,
            outcome,
            detail,
            "a verification has ended"
        );
        let scheduled_at_ms = match order.purpose {
            Purpose::Schedule => result.finished_at_ms,
            Purpose::Request | Purpose::Gap => current.verified.scheduled_at_ms,
        };
        progress.apply(progress::Event::Verified(VerifiedEvent::Ended {
            last: result.to_bytes().into(),
            scheduled_at_ms,
            differences,
            is_schedule_incomplete: self.settings.verification.interval.is_some() && is_incomplete,
        }));
        self.board.restore(&progress.current().verified);
    }
}

/// The progress also remembers tables that were dropped, renamed or left out since.
fn is_present(progress: &Progress, table: &str) -> bool {
    let mark = progress.continuity.tables.get(table);
    mark.is_none_or(|mark| !mark.is_away)
}

impl Drop for Verifier {
    fn drop(&mut self) {
        if let Some(attempt) = &self.attempt {
            attempt
                .assigned
                .give_up("the connector has connected to its database again");
        }
    }
}
