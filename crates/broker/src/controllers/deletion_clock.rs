//! Keeps the [deletion time](crate::core::time::deletion) of this node, and reports a jump of the clocks.

use std::sync::Arc;
use std::time::Duration;

use flotilla_types::{ErrorChain, Timestamp};
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::core::node::Node;
use crate::core::time::suspension::Suspension;

const INTERVAL: Duration = Duration::from_millis(250);
const STORE_INTERVAL: Duration = Duration::from_secs(60);
/// A node has missed the jumps while it was stopped. For this long after it has joined, it prefers the word of the others.
const UNCERTAIN_FOR: Duration = Duration::from_secs(10);
/// A node with an empty disk knows of no jump, and must not speak before those that do.
const NEW_NODE_UNCERTAIN_FOR: Duration = Duration::from_secs(30);
/// A smaller lag is not worth the attention of an operator.
const REPORTED_LAG_MIN: Duration = Duration::from_secs(60);
/// A jump that was undone is shown for this long.
const UNDONE_MEMORY: Duration = Duration::from_secs(3_600);
const CONDITION: &str = "clock-jumped";

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let uncertain_for = start(&node).await;
    let mut joined_at = None;
    let mut suspension = Suspension::from_now();
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut stored: Option<(Instant, Duration)> = None;
    while node.stop.run_until_cancelled(ticks.tick()).await.is_some() {
        let now = node.now_at_least();
        let was_held = stored.is_some_and(|(_, lag)| lag >= REPORTED_LAG_MIN);
        observe(&node, now, was_held, &mut suspension);
        if *node.joined.borrow() && node.agreed_time.is_agreed() {
            joined_at.get_or_insert_with(Instant::now);
        }
        let has_waited = joined_at.is_some_and(|at| at.elapsed() >= uncertain_for);
        exchange(&node, now, has_waited);
        let lag = node.deletion_clock.lag(now);
        report(&node, lag);
        if stored.is_none_or(|(at, before)| before != lag || at.elapsed() >= STORE_INTERVAL) {
            stored = Some((Instant::now(), lag));
            node.raft
                .note_deletion_clock(node.deletion_clock.encode(now));
        }
    }
}

/// Continues the clock of the last run. Returns for how long the node prefers the word of the others.
async fn start(node: &Node) -> Duration {
    let last_run = node.raft.stored_deletion_clock().await;
    let last_run = last_run.unwrap_or_else(|error| {
        tracing::warn!(error = %ErrorChain(&error), "cannot read the time of the last run; trusting the clock");
        None
    });
    let uncertain_for = match last_run {
        Some(_) => UNCERTAIN_FOR,
        None => NEW_NODE_UNCERTAIN_FOR,
    };
    node.deletion_clock.start(node.now_at_least(), last_run);
    uncertain_for
}

fn observe(node: &Node, now: Timestamp, was_held: bool, suspension: &mut Suspension) {
    let jump_ms = node.deletion_clock.observe(now);
    if jump_ms < 0 && was_held {
        report_undone(node);
    }
    if jump_ms > 0 {
        let suspended_ms = suspension.take().as_millis() as i64;
        node.deletion_clock.note_passed(suspended_ms.min(jump_ms));
    }
}

fn exchange(node: &Node, now: Timestamp, has_waited: bool) {
    let is_uncertain = !has_waited && !node.deletion_clock.is_confirmed();
    let reports = node.raft.peer_reports().into_values();
    if let Some(latest) = reports.filter_map(|report| report.deletion_time).max() {
        node.deletion_clock.adopt(now, latest, is_uncertain);
    }
    let vouches = !is_uncertain && node.agreed_time.is_agreed();
    let own = node.deletion_clock.time(now).get();
    node.raft.report_deletion_time(vouches.then_some(own));
}

fn report(node: &Node, lag: Duration) {
    let conditions = node.raft.conditions();
    if lag < REPORTED_LAG_MIN {
        conditions.clear(CONDITION, "");
        return;
    }
    let hours = |duration: Duration| duration.as_secs_f64() / 3_600.0;
    let message = format!(
        "the clocks have jumped {:.1} hours ahead, or all nodes were stopped for that long; retention uses the earlier time for \
         another {:.1} hours",
        hours(lag),
        hours(node.deletion_clock.time_left())
    );
    conditions.raise(CONDITION, "", message);
}

fn report_undone(node: &Node) {
    // A node that starts with a wrong clock has a finding of its own.
    if node.started.elapsed() >= UNCERTAIN_FOR {
        let message = "in the last hour, the clocks have jumped ahead and back; retention has ignored that, but records from that \
                       time have wrong timestamps";
        let conditions = node.raft.conditions();
        conditions.raise_for(CONDITION, "undone", message.to_owned(), UNDONE_MEMORY);
    }
}
