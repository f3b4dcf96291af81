//! The status of the node for `/readyz` and `/health`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_broker::RETIRED_CONDITION;
use flotilla_client::MissingMajority;
use flotilla_http::{Check, CheckOutcome, NodeStatus, StatusReport};
use flotilla_net::{Condition, Conditions, expiry};
use flotilla_raft::RaftNode;
use flotilla_storage::{SealingError, Storage, WritePressure};
use flotilla_types::{ClusterId, NodeId, RaftGroupId, Timestamp};
use parking_lot::RwLock;
use tokio::sync::watch;

use super::certificates;
use crate::config::ServerConfig;

/// A journal write that takes longer than this degrades the check `journal`.
const SLOW_WRITE: Duration = Duration::from_secs(1);
/// A disk that is slow for longer than this degrades the check `journal`.
const SLOW_DISK: Duration = Duration::from_secs(2);

/// Maximum number of Raft groups that a check names. A node with a new disk rebuilds all of them.
const NAMED_GROUPS_MAX: usize = 20;

const NO_LEADER: &str = "the metadata group has no leader that a majority of nodes confirms";

pub(super) struct Status {
    node: NodeId,
    cluster: ClusterId,
    cluster_name: String,
    started: Instant,
    phase: RwLock<Phase>,
    /// Those of the ports and certificates.
    pub(super) own_conditions: Conditions,
}

enum Phase {
    /// With the current step.
    Starting(&'static str),
    Running(Arc<Parts>),
    Stopping,
}

/// The parts of a running node that report its status.
pub(super) struct Parts {
    pub(super) storage: Storage,
    pub(super) raft: Arc<RaftNode>,
    pub(super) joined: watch::Receiver<bool>,
    pub(super) lagging: watch::Receiver<Option<BTreeSet<(RaftGroupId, NodeId)>>>,
    pub(super) clock: Box<dyn Fn() -> Timestamp + Send + Sync>,
    pub(super) is_standby: Box<dyn Fn() -> bool + Send + Sync>,
    pub(super) why_not_primary: Box<dyn Fn() -> Option<&'static str> + Send + Sync>,
}

impl Parts {
    fn metadata_leader(&self) -> Option<NodeId> {
        self.raft
            .confirmed_leadership(RaftGroupId::METADATA)?
            .leader
    }

    /// Why the node is not ready.
    fn not_ready(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        if !*self.joined.borrow() || self.lagging.borrow().is_none() {
            reasons.push("the node has not joined the cluster yet".to_owned());
        }
        if self.metadata_leader().is_none() {
            reasons.push(NO_LEADER.to_owned());
        }
        reasons
    }
}

impl Status {
    pub(super) fn new(config: &ServerConfig) -> Self {
        Self {
            node: config.node,
            cluster: config.cluster.id,
            cluster_name: config.cluster.name.clone(),
            started: Instant::now(),
            phase: RwLock::new(Phase::Starting("reading settings")),
            own_conditions: Conditions::default(),
        }
    }

    pub(super) fn starting(&self, step: &'static str) {
        tracing::info!("{step}");
        *self.phase.write() = Phase::Starting(step);
    }

    pub(super) fn running(&self, parts: Parts) {
        *self.phase.write() = Phase::Running(Arc::new(parts));
    }

    pub(super) fn stopping(&self) {
        *self.phase.write() = Phase::Stopping;
    }

    pub(super) fn is_ready(&self) -> bool {
        matches!(&*self.phase.read(), Phase::Running(parts) if parts.not_ready().is_empty())
    }

    /// The other nodes, and whether this one is connected to each.
    pub(super) fn peers(&self) -> Vec<(NodeId, bool)> {
        let Phase::Running(parts) = &*self.phase.read() else {
            return Vec::new();
        };
        let connected = parts.raft.connected_peers();
        parts
            .raft
            .known_peers()
            .into_iter()
            .map(|peer| (peer, connected.contains(&peer)))
            .collect()
    }

    /// The conditions of all parts of the node.
    pub(super) fn conditions(&self) -> Vec<Condition> {
        let mut all = self.own_conditions.current();
        if let Phase::Running(parts) = &*self.phase.read() {
            all.extend(parts.raft.conditions().current());
        }
        all
    }

    fn look(&self) -> (Vec<String>, Vec<Check>) {
        let parts = match &*self.phase.read() {
            Phase::Starting(step) => {
                return (vec![format!("the node is starting: {step}")], vec![]);
            }
            Phase::Stopping => return (vec!["the node is stopping".to_owned()], vec![]),
            Phase::Running(parts) => Arc::clone(parts),
        };
        let leader = parts.metadata_leader();
        let lagging = parts.lagging.borrow().clone();
        let mut checks = vec![
            check_disk(&parts.storage),
            check_sealing(parts.storage.sealing_trouble()),
            check_journal(parts.storage.stalled_for(), parts.storage.slow_for()),
            check_replicas(&parts.raft.parked_replicas()),
            check_replication(&lagging.unwrap_or_default(), &parts.raft, self.node),
            check_peers(
                parts.raft.connected_peers().len(),
                parts.raft.known_peers().len(),
            ),
            check_metadata(leader, self.node),
            check_conditions(&self.conditions()),
        ];
        checks.extend(certificates::own_expiry().map(|own| check_certificates(own.at)));
        // A load balancer in front of both clusters must not choose it.
        checks.extend((parts.is_standby)().then(|| Check {
            name: "standby",
            outcome: CheckOutcome::Unhealthy,
            detail: "the cluster is a standby, and accepts no writes".to_owned(),
        }));
        (parts.not_ready(), checks)
    }
}

impl NodeStatus for Status {
    fn cluster_time(&self) -> Option<Timestamp> {
        match &*self.phase.read() {
            Phase::Running(parts) => Some((parts.clock)()),
            Phase::Starting(_) | Phase::Stopping => None,
        }
    }

    fn why_not_primary(&self) -> Option<&'static str> {
        match &*self.phase.read() {
            Phase::Running(parts) => (parts.why_not_primary)(),
            Phase::Starting(_) | Phase::Stopping => Some("the node is not running"),
        }
    }

    fn missing_majority(&self) -> Option<MissingMajority> {
        match &*self.phase.read() {
            Phase::Running(parts) => parts.raft.missing_majority(RaftGroupId::METADATA, &[]),
            Phase::Starting(_) | Phase::Stopping => None,
        }
    }

    fn report(&self) -> StatusReport {
        let (not_ready, checks) = self.look();
        StatusReport {
            node: self.node,
            cluster: self.cluster,
            cluster_name: self.cluster_name.clone(),
            version: crate::VERSION,
            uptime: self.started.elapsed(),
            not_ready,
            checks,
        }
    }
}

fn check_disk(storage: &Storage) -> Check {
    let free_mib = storage.usage().disk_free_bytes >> 20;
    let (outcome, detail) = match storage.write_pressure() {
        WritePressure::None => (CheckOutcome::Healthy, format!("{free_mib} MiB are free")),
        WritePressure::JournalFull => {
            let detail =
                "the journal exceeds its size limit: produce requests are delayed".to_owned();
            (CheckOutcome::Degraded, detail)
        }
        WritePressure::DiskFull => {
            let free = match storage.full_directory() {
                Some((directory, bytes)) => {
                    format!("{} MiB are free for {}", bytes >> 20, directory.display())
                }
                None => format!("{free_mib} MiB are free"),
            };
            let detail =
                format!("only {free}: produce requests are refused until disk space is freed");
            (CheckOutcome::Degraded, detail)
        }
    };
    Check {
        name: "disk",
        outcome,
        detail,
    }
}

fn check_sealing(trouble: Option<SealingError>) -> Check {
    let (outcome, detail) = match trouble {
        None => (
            CheckOutcome::Healthy,
            "records move from the journal into segments".to_owned(),
        ),
        Some(trouble) => {
            let seconds = trouble.failing_for.as_secs();
            let detail = format!("failing for {seconds} s: {}", trouble.cause);
            (CheckOutcome::Degraded, detail)
        }
    };
    Check {
        name: "sealing",
        outcome,
        detail,
    }
}

fn check_journal(stalled: Duration, slow: Duration) -> Check {
    let (outcome, detail) = if stalled >= SLOW_WRITE {
        let detail = format!("a write has been waiting for {} ms", stalled.as_millis());
        (CheckOutcome::Degraded, detail)
    } else if slow >= SLOW_DISK {
        let detail = format!(
            "the disk is slow: each write in the last {} s took longer than 200 ms, so this node transfers its \
             leaderships to other nodes",
            slow.as_secs()
        );
        (CheckOutcome::Degraded, detail)
    } else {
        (CheckOutcome::Healthy, "writes are not delayed".to_owned())
    };
    Check {
        name: "journal",
        outcome,
        detail,
    }
}

fn check_replicas(parked: &[RaftGroupId]) -> Check {
    let (outcome, detail) = if parked.is_empty() {
        (CheckOutcome::Healthy, "no replica is damaged".to_owned())
    } else {
        let named = parked.iter().take(NAMED_GROUPS_MAX);
        let mut groups: Vec<_> = named.map(ToString::to_string).collect();
        if parked.len() > NAMED_GROUPS_MAX {
            groups.push("and others".to_owned());
        }
        let detail = format!(
            "{} replicas are damaged or lost, and wait to be rebuilt from other nodes: raft groups {}",
            parked.len(),
            groups.join(", ")
        );
        (CheckOutcome::Degraded, detail)
    };
    Check {
        name: "replicas",
        outcome,
        detail,
    }
}

/// Only the groups with a replica on this node count.
fn check_replication(
    lagging: &BTreeSet<(RaftGroupId, NodeId)>,
    raft: &RaftNode,
    node: NodeId,
) -> Check {
    let own = lagging.iter().filter(|(_, host)| *host == node).count();
    let others = lagging
        .iter()
        .filter(|(group, host)| *host != node && raft.has_opened(*group));
    let (outcome, detail) = match (own, others.count()) {
        (0, 0) => (CheckOutcome::Healthy, "no replica is behind".to_owned()),
        (own, others) => (
            CheckOutcome::Degraded,
            format!(
                "{own} replicas on this node, and {others} of its groups on other nodes, are behind or unavailable"
            ),
        ),
    };
    Check {
        name: "replication",
        outcome,
        detail,
    }
}

/// `connected` and `known` do not include this node.
fn check_peers(connected: usize, known: usize) -> Check {
    let nodes = known + 1;
    let up = (connected + 1).min(nodes);
    let outcome = if up == nodes {
        CheckOutcome::Healthy
    } else if connected > 0 {
        // Whether a majority is missing depends on the nodes. The check `metadata` detects it.
        CheckOutcome::Degraded
    } else {
        CheckOutcome::Unhealthy
    };
    Check {
        name: "peers",
        outcome,
        detail: format!("{up} of {nodes} nodes are connected"),
    }
}

/// The node stays ready. The certificates of all nodes tend to expire together, and load balancers would then also cut off the
/// clients that still work.
fn check_certificates(expires_at: Timestamp) -> Check {
    let (outcome, detail) = if expires_at < expiry::now() {
        (
            CheckOutcome::Degraded,
            "a certificate of this node has expired, so new connections fail: replace it",
        )
    } else {
        (
            CheckOutcome::Healthy,
            "no certificate of this node has expired",
        )
    };
    Check {
        name: "certificates",
        outcome,
        detail: detail.to_owned(),
    }
}

fn check_metadata(leader: Option<NodeId>, own: NodeId) -> Check {
    let (outcome, detail) = match leader {
        Some(leader) if leader == own => (CheckOutcome::Healthy, "this node leads".to_owned()),
        Some(leader) => (CheckOutcome::Healthy, format!("node {leader} leads")),
        None => (CheckOutcome::Unhealthy, NO_LEADER.to_owned()),
    };
    Check {
        name: "metadata",
        outcome,
        detail,
    }
}

/// `/health` needs no credentials, so the messages, which have addresses and paths, are left out.
fn check_conditions(conditions: &[Condition]) -> Check {
    // These are about clients. The node itself works.
    const OF_CLIENTS: [&str; 2] = ["kafka-setting-ignored", "kafka-version-refused"];
    let conditions: Vec<_> = conditions
        .iter()
        .filter(|condition| !OF_CLIENTS.contains(&condition.kind))
        .collect();
    let names = conditions.iter().map(|one| match one.subject.as_str() {
        "" => one.kind.to_owned(),
        subject => format!("{} ({subject})", one.kind),
    });
    let (outcome, detail) = if conditions.is_empty() {
        (
            CheckOutcome::Healthy,
            "nothing needs an operator".to_owned(),
        )
    } else {
        let names = names.collect::<Vec<_>>().join(", ");
        let is_retired = conditions.iter().any(|one| one.kind == RETIRED_CONDITION);
        (
            if is_retired {
                CheckOutcome::Unhealthy
            } else {
                CheckOutcome::Degraded
            },
            format!("{names}: see the log, or run `flotilla doctor`"),
        )
    };
    Check {
        name: "conditions",
        outcome,
        detail,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_without_reachable_peers_is_unhealthy() {
        assert_eq!(check_peers(2, 2).outcome, CheckOutcome::Healthy);
        assert_eq!(check_peers(2, 6).outcome, CheckOutcome::Degraded);
        assert_eq!(check_peers(1, 2).outcome, CheckOutcome::Degraded);
        assert_eq!(check_peers(0, 2).outcome, CheckOutcome::Unhealthy);
        assert_eq!(check_peers(0, 0).outcome, CheckOutcome::Healthy);
        assert_eq!(check_peers(0, 1).outcome, CheckOutcome::Unhealthy);
    }

    #[test]
    fn a_node_that_knows_no_metadata_leader_is_unhealthy() {
        let own = NodeId::new(1);
        assert_eq!(check_metadata(None, own).outcome, CheckOutcome::Unhealthy);
        assert_eq!(check_metadata(Some(own), own).detail, "this node leads");
        assert_eq!(
            check_metadata(Some(NodeId::new(2)), own).detail,
            "node 2 leads"
        );
    }

    #[test]
    fn slow_disk_is_reported() {
        let outcome = |stalled, slow| {
            let check = check_journal(Duration::from_secs(stalled), Duration::from_secs(slow));
            check.outcome
        };
        assert_eq!(outcome(0, 0), CheckOutcome::Healthy);
        assert_eq!(outcome(2, 0), CheckOutcome::Degraded);
        assert_eq!(outcome(0, 1), CheckOutcome::Healthy);
        assert_eq!(outcome(0, 5), CheckOutcome::Degraded);
    }
}
