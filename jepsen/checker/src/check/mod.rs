//! The checks, grouped by subject. Each file checks one guarantee and has its name. Its documentation states the exact
//! condition and its source.
//!
//! Three anomalies of Jepsen's Kafka workload have no check here. `int-send-skip` is always allowed: there may be
//! records of other producers between the records of one batch. `precommitted-read` is part of `uncommitted-read`.
//! `G0` is allowed for transactions, whose records interleave. For a log without transactions, `real-time-order` and
//! `nonmonotonic-send` express the same condition.

mod capture;
mod groups;
mod log;
mod order;
mod prefix_max;
mod producers;
mod queues;
mod recovery;
mod scheduled;
mod subscriptions;
mod topics;
mod transactions;
mod unmet;

use crate::contract::Contract;
use crate::history::History;
use crate::report::{Findings, Report, Verdict};
use crate::view::View;

/// Checks one guarantee.
trait Checker {
    fn check(&self, view: &View<'_>, findings: &mut Findings);
}

const CHECKERS: &[&dyn Checker] = &[
    &log::aborted_read::AbortedRead,
    &scheduled::canceled_message::CanceledMessage,
    &capture::captured_rows::CapturedRows,
    &capture::change_order::ChangeOrder,
    &groups::committed_offset::CommittedOffset,
    &log::conditional_append::ConditionalAppend,
    &topics::created_topic::CreatedTopic,
    &order::cycle::Cycle,
    &topics::deleted_topic::DeletedTopic,
    &log::dense::Dense,
    &log::duplicate::Duplicate,
    &log::durable_reads::DurableReads,
    &producers::fencing_token::FencingTokens,
    &log::fresh_tail::FreshTail,
    &groups::group_coverage::GroupCoverage,
    &producers::guarded_write::GuardedWrite,
    &transactions::hanging_transaction::HangingTransaction,
    &producers::idempotent_producer::IdempotentProducer,
    &log::inconsistent_offsets::InconsistentOffsets,
    &order::int_nonmonotonic_poll::IntNonmonotonicPoll,
    &order::int_nonmonotonic_send::IntNonmonotonicSend,
    &order::int_poll_skip::IntPollSkip,
    &subscriptions::invented_delivery::InventedDelivery,
    &log::invented_read::InventedRead,
    &queues::key_order::KeyOrder,
    &queues::last_attempt::LastAttempt,
    &queues::lost_attempt::LostAttempt,
    &capture::lost_change::LostChange,
    &subscriptions::lost_delivery::LostDelivery,
    &transactions::lost_transaction::LostTransaction,
    &log::lost_write::LostWrite,
    &producers::message_id::MessageId,
    &log::newest_of_key::NewestOfKey,
    &order::nonmonotonic_poll::NonmonotonicPoll,
    &order::nonmonotonic_send::NonmonotonicSend,
    &groups::offset_commit_back::OffsetCommitBack,
    &groups::old_generation::OldGeneration,
    &queues::overlapping_leases::OverlappingLeases,
    &order::poll_skip::PollSkip,
    &transactions::read_agreement::ReadAgreement,
    &order::real_time_order::RealTimeOrder,
    &recovery::Recovery,
    &capture::repeated_change::RepeatedChange,
    &subscriptions::repeated_delivery::RepeatedDelivery,
    &queues::repeated_run::RepeatedRun,
    &log::replica_equality::ReplicaEquality,
    &queues::returned_message::ReturnedMessage,
    &scheduled::scheduled_early::ScheduledEarly,
    &scheduled::scheduled_once::ScheduledOnce,
    &order::send_order::SendOrder,
    &transactions::torn_transaction::TornTransaction,
    &transactions::transaction_offsets::TransactionOffsets,
    &transactions::uncommitted_read::UncommittedRead,
    &log::unseen::Unseen,
];

/// Checks a history against all guarantees, and the run against the requirements of `contract`.
pub fn judge(history: &History, contract: &Contract) -> Report {
    let view = View::new(history, contract);
    let mut findings = Findings::default();
    for checker in CHECKERS {
        checker.check(&view, &mut findings);
    }
    let coverage = unmet::coverage(&view);
    let unmet = unmet::find(&view, &coverage);
    let verdict = match (findings.is_empty(), unmet.is_empty()) {
        (false, _) => Verdict::Invalid,
        (true, false) => Verdict::Unknown,
        (true, true) => Verdict::Valid,
    };
    let (findings, counts, losses) = findings.into_parts();
    Report {
        verdict,
        findings,
        counts,
        losses,
        unmet,
        coverage,
    }
}
