//! Tests the simulation with planted defects. Each defect must be detected with the expected violation. Runs that
//! fail for another reason do not count.

use std::process::ExitCode;

use flotilla_types::Defect;

use crate::children::{Task, run_all};
use crate::scenario::Scenario;

#[derive(clap::Args)]
pub(crate) struct DefectsArguments {
    /// Names of the defects to test. Default: all.
    names: Vec<String>,
    /// Maximum number of seeds per defect. After them, the defect counts as not detected.
    #[arg(long, default_value_t = 300)]
    seeds: u64,
    /// Number of runs in parallel.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Duration of the fault phase of each run, in milliseconds of simulated time.
    #[arg(long, default_value_t = 20_000)]
    faulty_ms: u64,
}

pub(crate) fn run(arguments: &DefectsArguments) -> anyhow::Result<ExitCode> {
    for name in &arguments.names {
        anyhow::ensure!(
            names().any(|known| known == name),
            "there is no defect {name:?}; there are {}",
            names().collect::<Vec<_>>().join(", ")
        );
    }
    let chosen = |defect: &Defect| {
        arguments.names.is_empty() || arguments.names.iter().any(|name| name == defect.name())
    };
    let chosen: Vec<_> = simulated().filter(chosen).collect();
    let mut missed = Vec::new();
    for defect in &chosen {
        if !is_noticed(*defect, arguments)? {
            missed.push(defect.name());
        }
    }
    let verdict = if missed.is_empty() { "PASS" } else { "FAIL" };
    let (count, noticed) = (chosen.len(), chosen.len() - missed.len());
    println!("verdict: {verdict} defects={count} noticed={noticed} missed={missed:?}");
    Ok(if missed.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Violations that show a loss of acknowledged records.
const LOSS: &[&str] = &[
    "durable-reads",
    "inconsistent-offsets",
    "lost-write",
    "one-leader",
    "replica-equality",
    "unseen",
];

/// Violations that count as a detection of the defect.
const fn signs(defect: Defect) -> &'static [&'static str] {
    match defect {
        Defect::SkipSync
        | Defect::AcknowledgeBeforeSync
        | Defect::VoteNotStored
        | Defect::VoteBeforeSync
        | Defect::AcknowledgeAtPropose
        | Defect::SealUncommitted => LOSS,
        Defect::RewriteUnlisted => &["unexpected-damage"],
        Defect::StaleRead | Defect::LateResponseConfirms => &["fresh-tail"],
        Defect::LeadWithoutCommits
        | Defect::FollowUnreachable
        | Defect::FixedLease
        | Defect::FixedElectionTimeout
        | Defect::KeepStarvedLeader => &["availability"],
        Defect::BlameLeaderForPause => &["stable-leader"],
        Defect::ForgetProducers | Defect::AppendDuplicates => &["duplicate", "idempotent-producer"],
        Defect::ForgetMessageIds => &["message-id"],
        Defect::ForgetOwners | Defect::IgnoreFence => &["guarded-write"],
        Defect::ForgetOffsets => &["committed-offset"],
        Defect::ForgetTokens | Defect::ReuseToken => &["fencing-token"],
        Defect::ServeRejected | Defect::TakeAnyOffset => {
            &["dense", "duplicate", "inconsistent-offsets"]
        }
        Defect::SnapshotOfLatest => &["dense", "replica-equality"],
        Defect::CommitUnfenced => &["old-generation"],
        Defect::DropDeletions => &["dense", "durable-reads", "int-poll-skip", "poll-skip"],
        Defect::ServeAborted | Defect::ServeOpen | Defect::ForgetTransactions => {
            &["uncommitted-read"]
        }
        Defect::EndAnyTransaction => &["torn-transaction", "uncommitted-read"],
        Defect::FinishBeforeMarkers => &["lost-transaction", "torn-transaction"],
        Defect::CompactAborted => &[
            "lost-transaction",
            "read-agreement",
            "torn-transaction",
            "uncommitted-read",
        ],
        Defect::AppendAfterMarker => &["hanging-transaction"],
        Defect::CommitAbortedOffsets => &["transaction-offsets"],
        Defect::IgnoreExpectedOffset => &["conditional-append"],
        Defect::OvertakeRefused => &["send-order"],
        Defect::ForeignClusterAccepted => &["invented-read", "survivor-changed"],
        Defect::EmptyDiskVotes | Defect::OldCopyTrusted => {
            &["inconsistent-offsets", "lost-write", "one-leader"]
        }
        // The other nodes refuse a node that has skipped its admission.
        Defect::FormClusterAlone => &["stopped"],
        // The simulation has no output. Only real nodes show it.
        Defect::BlockOnLog => &[],
        // The simulation runs no subscriptions.
        Defect::ConfirmUnsaved | Defect::DropExpired | Defect::LeaseKeyTwice => &[],
    }
}

/// The scenario whose faults reveal the defect.
const fn scenario(defect: Defect) -> Scenario {
    match defect {
        Defect::ForeignClusterAccepted => Scenario::LostMajority,
        Defect::EmptyDiskVotes | Defect::OldCopyTrusted | Defect::FormClusterAlone => {
            Scenario::LostMinority
        }
        Defect::ServeAborted
        | Defect::ServeOpen
        | Defect::ForgetTransactions
        | Defect::EndAnyTransaction
        | Defect::FinishBeforeMarkers
        | Defect::CompactAborted
        | Defect::AppendAfterMarker
        | Defect::CommitAbortedOffsets
        | Defect::IgnoreExpectedOffset => Scenario::Transactions,
        Defect::LateResponseConfirms
        | Defect::LeadWithoutCommits
        | Defect::FollowUnreachable
        | Defect::FixedLease
        | Defect::FixedElectionTimeout => Scenario::PartialFailures,
        Defect::KeepStarvedLeader => Scenario::StarvedLeader,
        Defect::BlameLeaderForPause => Scenario::PausedFollowers,
        _ => Scenario::Crashes,
    }
}

/// Aborts and late messages reveal most defects of transactions without a fault, so their runs are shorter.
fn faulty_ms(defect: Defect, usual_ms: u64) -> u64 {
    if scenario(defect) == Scenario::Transactions && defect != Defect::ForgetTransactions {
        usual_ms / 4
    } else {
        usual_ms
    }
}

fn simulated() -> impl Iterator<Item = Defect> {
    let all = Defect::ALL.iter().copied();
    all.filter(|defect| !signs(*defect).is_empty())
}

fn names() -> impl Iterator<Item = &'static str> {
    simulated().map(Defect::name)
}

fn is_noticed(defect: Defect, arguments: &DefectsArguments) -> anyhow::Result<bool> {
    let (name, signs) = (defect.name(), signs(defect));
    let task = |seed| Task {
        scenario: scenario(defect),
        seed,
        faulty_ms: faulty_ms(defect, arguments.faulty_ms),
        defect: Some(name),
    };
    let tasks = (1..=arguments.seeds).map(task).collect();
    let mut tried = 0;
    let mut noticed = false;
    run_all(tasks, arguments.jobs, |_, outcome| {
        tried += 1;
        let broken: Vec<_> = outcome.broken.keys().map(String::as_str).collect();
        if broken.is_empty() {
            return true;
        }
        noticed = broken.iter().any(|broken| signs.contains(broken));
        let what = if noticed {
            "noticed"
        } else {
            "something else broke"
        };
        let (names, seed) = (broken.join(", "), outcome.seed);
        println!("{name}: {what} after {tried} seeds: {names} (seed {seed})");
        !noticed
    })?;
    if !noticed {
        println!("{name}: NOT noticed in {tried} seeds");
    }
    Ok(noticed)
}
