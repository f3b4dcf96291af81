//! Recovers a node with damaged files: the node recovers by itself, or an operator replaces it after reading why it
//! refuses to start.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::bail;
use flotilla_chaos_cluster::{Damage, DamageError, FileCorruptor, NodeId, Status};
use flotilla_client::{PlacementGoal, PlacementOptions};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::figure_cluster::{FigureCluster, READY_TIMEOUT, WHOLE_TIMEOUT};
use super::measured::Measure;
use crate::exit_log::{last_errors, names_damage};

/// Small files, so that there are many of each kind, and a fast scrub, so that all stored data is read often.
pub(super) const SETTINGS: [(&str, &str); 10] = [
    ("storage.journal_file_bytes", "262144"),
    ("storage.journal_bytes_max", "1048576"),
    ("storage.journal_bytes_kept", "0"),
    ("storage.segment_bytes_target", "262144"),
    ("storage.segment_bytes_min", "32768"),
    ("storage.tail_cache_bytes", "1048576"),
    ("storage.block_cache_bytes", "1048576"),
    ("storage.scrub_bytes_per_second", "268435456"),
    ("storage.scrub_interval_ms", "60000"),
    ("broker.leader_balance_ms", "\"off\""),
];

/// Timeout for a node with damaged files to become ready or to report the reason why it does not.
const START_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The result of the changes of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The changes had no effect, because the changed data was no longer needed.
    Harmless,
    /// This number of replicas of the node were taken out of service and rebuilt.
    Rebuilt(usize),
    /// The node ended with this error and was replaced.
    Refused(String),
    /// The node ended or did not work, and did not report the reason. It was replaced.
    Silent(String),
}

/// A round and its result.
pub(super) struct Round {
    pub(super) node: NodeId,
    pub(super) what: String,
    pub(super) changes: Vec<String>,
    pub(super) fate: Fate,
}

/// The results of all rounds.
#[derive(Default)]
pub(super) struct Tally {
    pub(super) rounds: Vec<Round>,
}

impl Tally {
    pub(super) fn change_count(&self) -> usize {
        self.rounds.iter().map(|round| round.changes.len()).sum()
    }

    pub(super) fn measures(&self, wanted: usize) -> Vec<Measure> {
        let (mut rounds, mut changes) = (BTreeMap::new(), BTreeMap::new());
        for round in &self.rounds {
            let word = round.fate.word();
            *rounds.entry(word).or_insert(0_usize) += 1;
            *changes.entry(word).or_insert(0_usize) += round.changes.len();
        }
        let reported = |word| {
            let rounds = rounds.get(word).copied().unwrap_or(0);
            let changes = changes.get(word).copied().unwrap_or(0);
            Measure::reported(word, format!("{changes} in {rounds} rounds"))
        };
        let silent = Fate::Silent(String::new()).word();
        vec![
            Measure::at_least("changes", self.change_count() as u64, wanted as u64),
            reported(Fate::Harmless.word()),
            reported(Fate::Rebuilt(1).word()),
            reported(Fate::Refused(String::new()).word()),
            Measure::none(
                format!("{silent}, rounds"),
                rounds.get(silent).copied().unwrap_or(0),
            ),
        ]
    }

    pub(super) fn to_json(&self) -> Value {
        let reported = |round: &Round| {
            json!({
                "node": round.node.get(),
                "what": round.what,
                "fate": round.fate.word(),
                "said": round.fate.said(),
                "changes": round.changes,
            })
        };
        self.rounds.iter().map(reported).collect()
    }
}

impl Fate {
    pub(super) const fn word(&self) -> &'static str {
        match self {
            Self::Harmless => "harmless",
            Self::Rebuilt(_) => "detected, replicas rebuilt",
            Self::Refused(_) => "detected, node refused",
            Self::Silent(_) => "neither whole nor refused with a reason",
        }
    }

    pub(super) fn said(&self) -> String {
        match self {
            Self::Harmless => String::new(),
            Self::Rebuilt(count) => format!("{count} replicas were parked"),
            Self::Refused(said) | Self::Silent(said) => said.clone(),
        }
    }
}

/// Makes `count` changes in the files of a data directory, or fewer if there is nothing left to change. Each one is of
/// a random kind from `kinds`.
pub(super) fn corrupt_files(
    corruptor: &mut FileCorruptor,
    data: &Path,
    count: usize,
    kinds: &[Damage],
    rng: &mut StdRng,
) -> anyhow::Result<Vec<String>> {
    let mut changes = Vec::new();
    for _ in 0..count {
        let damage = kinds[rng.random_range(0..kinds.len())];
        match corruptor.corrupt(data, damage) {
            Ok(damaged) => {
                let file = damaged.file.strip_prefix(data).unwrap_or(&damaged.file);
                changes.push(format!("{}: {}", file.display(), damaged.change));
            }
            Err(DamageError::NoCandidate { .. }) => break,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(changes)
}

/// Starts a node with damaged files, unless it is running, and waits until the cluster is complete. If that fails, the
/// node is replaced. `log_start` is the length of the log of the node before its files were damaged.
pub(super) async fn restore_node(
    testbed: &mut FigureCluster,
    id: NodeId,
    log_start: usize,
) -> anyhow::Result<Fate> {
    if testbed.cluster.node_mut(id)?.status() != Status::Up {
        testbed.cluster.start_node(id)?;
    }
    let trouble = match testbed.cluster.wait_ready(id, START_TIMEOUT).await {
        Ok(()) => wait_whole_or_ended(testbed, id).await?,
        Err(error) => Some(error.to_string()),
    };
    let log = testbed.cluster.node(id)?.log().split_off(log_start);
    match trouble {
        None => {
            let parked = log
                .matches("a replica is parked until it is rebuilt")
                .count();
            Ok(match parked {
                0 => Fate::Harmless,
                parked => Fate::Rebuilt(parked),
            })
        }
        Some(trouble) => {
            let said = last_errors(&log);
            let has_ended = matches!(testbed.cluster.node_mut(id)?.status(), Status::Ended(_));
            let says_why = has_ended && names_damage(&said);
            replace(testbed, id).await?;
            Ok(if says_why {
                Fate::Refused(said)
            } else {
                Fate::Silent(format!("{trouble}; it said: {said}"))
            })
        }
    }
}

/// Waits until the cluster is complete. If it does not become complete in time, or if the node ends, returns the
/// reason.
async fn wait_whole_or_ended(
    testbed: &mut FigureCluster,
    id: NodeId,
) -> anyhow::Result<Option<String>> {
    let end = Instant::now() + WHOLE_TIMEOUT;
    loop {
        if let Status::Ended(status) = testbed.cluster.node_mut(id)?.status() {
            return Ok(Some(format!("it ended by itself: {status}")));
        }
        let missing = match testbed.describe_incomplete().await {
            Ok(None) => return Ok(None),
            Ok(Some(missing)) => missing,
            Err(error) => format!("{error:#}"),
        };
        if Instant::now() > end {
            return Ok(Some(format!("the cluster is not whole: {missing}")));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Replaces a lost node with a new one that has its own id, as an operator would.
async fn replace(testbed: &mut FigureCluster, lost: NodeId) -> anyhow::Result<()> {
    testbed.cluster.retire(lost).await?;
    let fresh = testbed.cluster.add_node().await?;
    testbed.cluster.wait_ready(fresh, READY_TIMEOUT).await?;
    testbed.refresh_addresses()?;
    let goal = PlacementGoal::ReplaceNode {
        node: flotilla_client::NodeId::new(lost.get()),
        with: Some(flotilla_client::NodeId::new(fresh.get())),
        force: false,
    };
    let end = Instant::now() + READY_TIMEOUT;
    // The other nodes may not have detected yet that the node is lost.
    while let Err(error) = testbed
        .admin()
        .change_placement(goal, PlacementOptions::default())
        .await
    {
        if Instant::now() > end {
            bail!("{} cannot be replaced: {error}", lost.name());
        }
        sleep(POLL_INTERVAL).await;
    }
    testbed.wait_whole(WHOLE_TIMEOUT).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_counted_by_the_outcome_of_their_round() {
        let round = |fate, count| Round {
            node: NodeId::new(1).expect("there is a node 1"),
            what: String::new(),
            changes: vec![String::new(); count],
            fate,
        };
        let tally = Tally {
            rounds: vec![
                round(Fate::Harmless, 3),
                round(Fate::Refused("it is damaged".to_owned()), 4),
                round(Fate::Harmless, 2),
            ],
        };
        assert_eq!(tally.change_count(), 9);
        let reported: Vec<_> = tally.measures(9).iter().map(Measure::to_string).collect();
        assert_eq!(reported[1], "harmless: 5 in 2 rounds");
        assert_eq!(reported[3], "detected, node refused: 4 in 1 rounds");
        assert_eq!(
            reported[4],
            "neither whole nor refused with a reason, rounds: 0 (0: reached)"
        );
    }
}
