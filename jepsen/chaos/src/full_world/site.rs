//! The state of the cluster during a run: the nodes in the seats, the active faults and the pending operations.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context, bail};
use flotilla_chaos_cluster::{Cluster, NodeId, Status};
use flotilla_checker::history::{Offset, TopicPartition};
use flotilla_harness::http::{HttpRequest, ask_once};

use super::operator::NodeRepair;
use super::rewriting::Rewriting;
use super::rules::Situation;
use super::upgrade::Upgrade;
use crate::fault::{Fault, FaultKind};

/// Timeout for reading the metrics of a node.
const FIGURES_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);
/// Metrics that are summed over all nodes, with their descriptions. Each one counts from the start of its node.
const FIGURES: [(&str, &str); 4] = [
    (
        "flotilla_storage_journal_written_bytes_total",
        "bytes to journals",
    ),
    (
        "flotilla_storage_sealed_written_bytes_total",
        "bytes sealed",
    ),
    ("flotilla_storage_scrub_passes_total", "scrubs"),
    (
        "flotilla_storage_damage_found_total",
        "damaged replicas found",
    ),
];

pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) seed: u64,
    /// The node in each seat.
    pub(super) seats: Vec<NodeId>,
    pub(super) active: Vec<ActiveFault>,
    /// The kinds of all faults that have begun so far.
    pub(super) begun: Vec<FaultKind>,
    pub(super) repairs: Vec<NodeRepair>,
    /// The only node whose files may be damaged. No other node is damaged until this one has been replaced, so that
    /// damage, including damage that has not been detected, is limited to a minority.
    pub(super) tainted: Option<NodeId>,
    /// All nodes whose files a fault has damaged so far.
    pub(super) damaged: BTreeSet<NodeId>,
    pub(super) rewriting: Rewriting,
    /// Violated guarantees that concern operators, such as unexpected exits.
    pub(super) breaches: Vec<String>,
    /// The partitions in which records were or may have been deleted, and the offset below which this applies.
    pub(super) deletions: Vec<(TopicPartition, Offset)>,
    /// The actions of the operator.
    pub(super) notes: Vec<String>,
    /// Directory for older copies of files and disks.
    pub(super) copies: PathBuf,
    /// Whether at most one node may be unavailable at a time, except for faults that affect several nodes by
    /// themselves.
    pub(super) keeps_majority: bool,
    /// Number of operator steps so far. Alternating clocks change at every step.
    pub(super) beat: u64,
    pub(super) upgrade: Option<Upgrade>,
}

/// An active fault and the affected nodes.
#[derive(Clone, Debug)]
pub(super) struct ActiveFault {
    pub(super) fault: Fault,
    pub(super) hit: Vec<NodeId>,
}

impl Site {
    pub(super) fn new(cluster: Cluster, seed: u64, copies: PathBuf) -> Self {
        Self {
            seats: cluster.ids(),
            cluster,
            seed,
            active: Vec::new(),
            begun: Vec::new(),
            repairs: Vec::new(),
            tainted: None,
            damaged: BTreeSet::new(),
            rewriting: Rewriting::default(),
            breaches: Vec::new(),
            deletions: Vec::new(),
            notes: Vec::new(),
            copies,
            keeps_majority: false,
            beat: 0,
            upgrade: None,
        }
    }

    pub(super) fn is_upgrading(&self) -> bool {
        !self.upgrade.as_ref().is_none_or(Upgrade::is_complete)
    }

    pub(super) fn at(&self, seat: usize) -> anyhow::Result<NodeId> {
        self.seats
            .get(seat)
            .copied()
            .context("there is no such node")
    }

    /// The node in this seat or, if it is not running, the next one that is.
    pub(super) fn running_node(&mut self, seat: usize) -> anyhow::Result<NodeId> {
        for step in 0..self.seats.len() {
            let id = self.at((seat + step) % self.seats.len())?;
            if self.cluster.node_mut(id)?.status() == Status::Up {
                return Ok(id);
            }
        }
        bail!("no node is at work")
    }

    /// The node that may be damaged: the one in this seat, unless another one is already damaged.
    pub(super) fn damageable(&self, seat: usize) -> anyhow::Result<NodeId> {
        match self.tainted {
            Some(tainted) => Ok(tainted),
            None => self.at(seat),
        }
    }

    /// The number of earlier faults of this kind. Faults use it to go through their variants, so that a short run has the
    /// important ones.
    pub(super) fn count_of(&self, kind: FaultKind) -> usize {
        self.begun.iter().filter(|begun| **begun == kind).count()
    }

    /// Gives the seat of one node to another.
    pub(super) fn give_seat(&mut self, from: NodeId, to: NodeId) {
        for seat in self.seats.iter_mut().filter(|seat| **seat == from) {
            *seat = to;
        }
        if self.tainted == Some(from) {
            self.tainted = None;
        }
    }

    pub(super) fn situation(&mut self) -> Situation {
        let ids = self.cluster.ids();
        let mut is_up = |id: &NodeId| {
            let node = self.cluster.node_mut(*id);
            node.is_ok_and(|node| node.status() == Status::Up)
        };
        let are_all_up = ids.iter().all(&mut is_up);
        Situation {
            are_all_up,
            active: self.active.iter().map(|one| one.fault.kind()).collect(),
            lacks_data: self.repairs.iter().any(NodeRepair::lacks_data),
            is_changing: !self.repairs.is_empty(),
            keeps_majority: self.keeps_majority,
        }
    }

    /// Whether the operator has nothing to do.
    pub(super) fn is_at_rest(&self) -> bool {
        self.repairs.is_empty()
    }

    pub(super) fn describe_repairs(&self) -> String {
        let repairs: Vec<_> = self.repairs.iter().map(NodeRepair::to_string).collect();
        repairs.join(", ")
    }

    pub(super) async fn sample_rewriting(&mut self) {
        self.rewriting.sample(&self.cluster).await;
    }

    /// The summed metrics of the nodes in one line.
    pub(super) async fn summary(&self) -> String {
        let mut sums = [0.0; FIGURES.len()];
        for http in self.cluster.http_addresses() {
            let Some(text) = figures(&http.to_string()).await else {
                continue;
            };
            for (sum, (name, _)) in sums.iter_mut().zip(FIGURES) {
                *sum += figure(&text, name);
            }
        }
        let reported = sums.iter().zip(FIGURES);
        let reported: Vec<_> = reported
            .map(|(sum, (_, what))| format!("{sum:.0} {what}"))
            .collect();
        let summary = format!(
            "nodes since their last start: {}; in the whole run: {:.0} bytes rewritten",
            reported.join(", "),
            self.rewriting.bytes()
        );
        match self.cluster.network().late_ends() {
            0 => summary,
            late => format!("{summary}; the proxy has delivered {late} requests EndTxn late"),
        }
    }
}

/// The metrics of a node in Prometheus format. `None` if it does not respond in time.
pub(super) async fn figures(http: &str) -> Option<String> {
    let response = ask_once(http, None, HttpRequest::get("/metrics"), FIGURES_TIMEOUT).await;
    Some(response.ok()?.text())
}

/// The value of a metric. `name` includes its labels. Returns 0 if the metric does not exist.
pub(super) fn figure(text: &str, name: &str) -> f64 {
    let mut lines = text.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
    value.unwrap_or(0.0)
}

pub(super) fn names(nodes: &[NodeId]) -> String {
    let names: Vec<_> = nodes.iter().map(|node| node.name()).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_is_found_by_its_full_name() {
        let text = "# HELP a_total what\na_total_more 7\na_total 42\n";
        assert_eq!(figure(text, "a_total"), 42.0);
        assert_eq!(figure(text, "b_total"), 0.0);
    }
}
