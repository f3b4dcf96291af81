//! Simulates an operator who replaces damaged, lost or leaving nodes. Each call makes one step.
//!
//! ```text
//!   starting ──ready──────────────────────────────────────────────► settling ──whole──► done
//!      └─refuses─► joining ──known──► moving ──nothing moves──► (leaving) ─┘
//!   lost ─────────────┘ a new node, with an id of its own
//!
//!   rebuilding ──every node can be stopped──► settling
//! ```

use std::fmt;
use std::time::Duration;

use flotilla_chaos_cluster::{NodeId, ProcessError, Status};
use flotilla_client::{
    Admin, Client, ClientConfig, ClientError, ClusterDescription, NodeId as ClientNodeId,
    PlacementGoal, PlacementOptions,
};

use super::site::Site;
use crate::exit_log::{last_errors, names_damage, names_removal};
use crate::fault::{Fault, REPLICAS};
use crate::stop_check::require_redundancy;

/// Timeout of one attempt. A call has time for two.
const TRY_TIMEOUT: Duration = Duration::from_secs(1);
/// A node that describes the cluster waits 2 seconds for a paused one.
const PATIENT_TRY_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum lag, in log entries, at which a replica counts as complete while there is load.
const LAG_ENTRIES_MAX: u64 = 512;
/// Exit codes of a server that cannot start or must not continue, and has logged the reason.
const HONEST_EXITS: [i32; 2] = [1, 70];

/// The repair or replacement of one node.
#[derive(Clone, Debug)]
pub(super) struct NodeRepair {
    node: NodeId,
    /// The other nodes do not yet hold all data that the node held.
    lacks_data: bool,
    stage: Stage,
    /// The reason for waiting, if known.
    said: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The node was started on damaged files. It becomes ready or refuses to start.
    Starting,
    /// The node returns with an empty disk or an old copy, and rebuilds its replicas by itself.
    Rebuilding,
    /// The node and its disk are lost, and no replacement has been started.
    Lost,
    /// The replacement is joining the cluster.
    Joining(NodeId, Way),
    /// Replicas are moving to the replacement.
    Moving(NodeId, Way),
    /// The node has no replicas left.
    Leaving(NodeId),
    /// All replicas exist and are catching up.
    Settling,
}

/// How a node is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    /// The node is lost.
    Replace,
    /// The node is replaced while it is running, and then stopped.
    ReplaceAlive,
    /// The node is drained and then stopped.
    Drain,
}

impl NodeRepair {
    /// The repair of a node that was started on files that may be damaged.
    pub(super) fn damaged(node: NodeId) -> Self {
        Self::new(node, true, Stage::Starting)
    }

    /// The return of a node with an empty disk, or with a declared old copy.
    pub(super) fn rebuilding(node: NodeId) -> Self {
        Self::new(node, true, Stage::Rebuilding)
    }

    /// The replacement of a node that is lost together with its disk.
    pub(super) fn lost(node: NodeId) -> Self {
        Self::new(node, true, Stage::Lost)
    }

    /// The replacement of `node` by `substitute`, which has already been started.
    pub(super) fn joining(node: NodeId, substitute: NodeId, way: Way) -> Self {
        Self::new(node, way == Way::Replace, Stage::Joining(substitute, way))
    }

    pub(super) const fn lacks_data(&self) -> bool {
        self.lacks_data
    }

    const fn new(node: NodeId, lacks_data: bool, stage: Stage) -> Self {
        Self {
            node,
            lacks_data,
            stage,
            said: String::new(),
        }
    }

    fn at(mut self, stage: Stage) -> Option<Self> {
        self.stage = stage;
        self.said.clear();
        Some(self)
    }
}

impl fmt::Display for NodeRepair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {:?}", self.node.name(), self.stage)?;
        match self.said.as_str() {
            "" => Ok(()),
            said => write!(f, " ({said})"),
        }
    }
}

impl Site {
    /// Performs the next possible step for every node under repair. `addresses` are the client addresses of the
    /// cluster.
    pub(super) async fn attend(&mut self, addresses: &[String]) -> anyhow::Result<()> {
        self.toggle_clocks()?;
        self.notice_ends().await?;
        if self.repairs.is_empty() {
            return Ok(());
        }
        let admin = admin(addresses)?;
        let cluster = admin.describe_cluster().await;
        for repair in std::mem::take(&mut self.repairs) {
            let before = repair.clone();
            match Box::pin(self.advance(repair, &admin, &cluster)).await {
                Ok(Some(repair)) => self.repairs.push(repair),
                Ok(None) => {}
                Err(error) => self.repairs.push(NodeRepair {
                    said: format!("{error:#}"),
                    ..before
                }),
            }
        }
        Ok(())
    }

    /// Starts the repair of a node whose files may be damaged, unless it is already under repair.
    pub(super) fn start_repair(&mut self, node: NodeId) {
        if self.repairs.iter().all(|repair| repair.node != node) {
            self.repairs.push(NodeRepair::damaged(node));
        }
    }

    /// Starts replacements for lost nodes.
    pub(super) async fn replace_lost(&mut self) -> anyhow::Result<()> {
        for repair in std::mem::take(&mut self.repairs) {
            let repair = match repair.stage {
                Stage::Lost => self.replace(repair.node).await?,
                _ => repair,
            };
            self.repairs.push(repair);
        }
        Ok(())
    }

    /// Toggles the clocks that alternate between the correct and a wrong time.
    fn toggle_clocks(&mut self) -> anyhow::Result<()> {
        self.beat += 1;
        for active in &self.active {
            if let Fault::ClockJump {
                seconds,
                is_strobe: true,
                ..
            } = active.fault
            {
                let ahead = if self.beat.is_multiple_of(2) {
                    seconds
                } else {
                    0
                };
                for id in &active.hit {
                    // This fails if the node is not running.
                    let _ = self.cluster.node_mut(*id)?.set_clock(ahead);
                }
            }
        }
        Ok(())
    }

    /// Detects nodes that ended by themselves. A node with damaged files may end at any time, when it finds the
    /// damage, and is then repaired. A node that is being replaced ends when it learns of its removal. Any other exit is
    /// a breach, unless the disk of the node has failed.
    async fn notice_ends(&mut self) -> anyhow::Result<()> {
        for id in self.cluster.ids() {
            let Status::Ended(status) = self.cluster.node_mut(id)?.status() else {
                continue;
            };
            if self.tainted == Some(id) {
                self.start_repair(id);
                continue;
            }
            if let Some(substitute) = self.substitute_of_removed(id) {
                let repair = self.retire_replaced(id, substitute).await?;
                self.repairs.retain(|repair| repair.node != id);
                self.repairs.push(repair);
                continue;
            }
            let mut active = self.active.iter();
            let has_failed_disk = active
                .any(|one| matches!(one.fault, Fault::FsyncError { .. }) && one.hit.contains(&id));
            let what = format!("{} ended by itself: {status}", id.name());
            if !has_failed_disk && !self.breaches.contains(&what) {
                self.breaches.push(what);
            }
        }
        Ok(())
    }

    /// The substitute of a node that was replaced while it was running, and has logged its removal. The operator does not
    /// know yet that the replacement has begun if the response to its request was lost.
    pub(super) fn substitute_of_removed(&self, id: NodeId) -> Option<NodeId> {
        let repair = self.repairs.iter().find(|repair| repair.node == id)?;
        let Stage::Joining(substitute, Way::ReplaceAlive) = repair.stage else {
            return None;
        };
        let log = self.cluster.node(id).ok()?.log();
        names_removal(&last_errors(&log)).then_some(substitute)
    }

    /// Discards a node that was replaced while it was running. The others no longer communicate with it, so its data
    /// becomes stale.
    async fn retire_replaced(
        &mut self,
        id: NodeId,
        substitute: NodeId,
    ) -> anyhow::Result<NodeRepair> {
        self.cluster.retire(id).await?;
        self.succeed(id, substitute);
        let stage = Stage::Moving(substitute, Way::Replace);
        Ok(NodeRepair::new(id, true, stage))
    }

    /// Stops a node gracefully. A failure exit status is a breach.
    pub(super) async fn stop(&mut self, id: NodeId) -> anyhow::Result<()> {
        let status = self.cluster.stop(id).await?;
        // A node may find damage while it stops.
        if !status.success() && self.tainted != Some(id) {
            let what = format!("{} was asked to stop and ended with {status}", id.name());
            self.breaches.push(what);
        }
        Ok(())
    }

    /// Performs the next step of a repair, if it is possible. Returns `None` when the repair is complete.
    async fn advance(
        &mut self,
        repair: NodeRepair,
        admin: &Admin,
        cluster: &Result<ClusterDescription, ClientError>,
    ) -> anyhow::Result<Option<NodeRepair>> {
        match repair.stage {
            Stage::Starting => return self.advance_start(repair).await,
            Stage::Rebuilding => return self.advance_rebuild(repair, admin).await,
            Stage::Lost => return Ok(Some(repair)),
            _ => {}
        }
        let cluster = cluster
            .as_ref()
            .map_err(|error| anyhow::anyhow!("{error}"))?;
        match repair.stage {
            Stage::Joining(substitute, way) => {
                let wanted = client_id(substitute);
                let mut nodes = cluster.nodes.iter();
                if !nodes.any(|node| node.id == wanted && node.alive) {
                    return Ok(Some(repair));
                }
                request_replacement(admin, repair.node, substitute, way).await?;
                if way == Way::ReplaceAlive {
                    return Ok(Some(self.retire_replaced(repair.node, substitute).await?));
                }
                Ok(repair.at(Stage::Moving(substitute, way)))
            }
            Stage::Moving(substitute, way) => match way {
                _ if !cluster.is_settled() => Ok(Some(repair)),
                Way::Drain => Ok(repair.at(Stage::Leaving(substitute))),
                Way::Replace | Way::ReplaceAlive => Ok(repair.at(Stage::Settling)),
            },
            Stage::Leaving(substitute) => {
                if self.cluster.node_mut(repair.node)?.status() == Status::Up {
                    self.stop(repair.node).await?;
                }
                forget(admin, repair.node).await?;
                self.cluster.retire(repair.node).await?;
                self.succeed(repair.node, substitute);
                Ok(repair.at(Stage::Settling))
            }
            _ => match lack(cluster, self.seats.len()) {
                Some(lack) => Ok(Some(NodeRepair {
                    said: lack,
                    ..repair
                })),
                None => {
                    self.notes
                        .push(format!("after {} all is whole", repair.node.name()));
                    Ok(None)
                }
            },
        }
    }

    /// Checks whether the node has become ready or has refused to start.
    async fn advance_start(&mut self, repair: NodeRepair) -> anyhow::Result<Option<NodeRepair>> {
        let node = self.cluster.node_mut(repair.node)?;
        match node.wait_ready(Duration::ZERO).await {
            Ok(()) => Ok(repair.at(Stage::Settling)),
            Err(ProcessError::NotRunning(_)) => {
                node.start()?;
                Ok(Some(repair))
            }
            Err(ProcessError::Ended { status, log, .. }) => {
                let name = repair.node.name();
                let said = last_errors(&log);
                let code = status.code();
                let is_honest = code.is_some_and(|code| HONEST_EXITS.contains(&code));
                // Another active fault on this node can also be the reason for the exit.
                let mut active = self.active.iter();
                let is_hit = active.any(|one| one.hit.contains(&repair.node));
                if !is_honest || !(names_damage(&said) || is_hit) {
                    self.breaches
                        .push(format!("{name} ended by {status}: {said}"));
                }
                self.notes.push(format!("{name} refused to go on: {said}"));
                self.cluster.retire(repair.node).await?;
                Ok(Some(self.replace(repair.node).await?))
            }
            Err(ProcessError::NotReady { said, .. }) => Ok(Some(NodeRepair { said, ..repair })),
            Err(error) => Err(error.into()),
        }
    }

    /// Checks whether the node counts for all majorities again. Like an operator, it relies on `cluster can-stop`, so the next
    /// fault loses records if that command is too optimistic.
    async fn advance_rebuild(
        &mut self,
        repair: NodeRepair,
        admin: &Admin,
    ) -> anyhow::Result<Option<NodeRepair>> {
        let node = self.cluster.node(repair.node)?;
        match node.wait_ready(Duration::ZERO).await {
            Ok(()) => {}
            Err(ProcessError::Ended { .. }) => return Ok(repair.at(Stage::Starting)),
            Err(ProcessError::NotReady { said, .. }) => anyhow::bail!(said),
            Err(error) => return Err(error.into()),
        }
        require_redundancy(admin, &self.seats).await?;
        Ok(repair.at(Stage::Settling))
    }

    /// Starts the replacement of a lost node.
    async fn replace(&mut self, gone: NodeId) -> anyhow::Result<NodeRepair> {
        let substitute = self.cluster.add_node_beside(gone).await?;
        self.succeed(gone, substitute);
        Ok(NodeRepair::joining(gone, substitute, Way::Replace))
    }

    fn succeed(&mut self, old: NodeId, new: NodeId) {
        self.give_seat(old, new);
        let (old, new) = (old.name(), new.name());
        self.notes.push(format!("{new} takes the place of {old}"));
    }
}

/// Describes what is missing in a cluster with this number of seats. `None` if every partition has a leader and all
/// its replicas are complete.
pub(super) async fn missing_replicas(addresses: &[String], seats: usize) -> Option<String> {
    let described = match admin(addresses) {
        Ok(admin) => admin.describe_cluster().await.map_err(Into::into),
        Err(error) => Err(error),
    };
    match described {
        Ok(cluster) => lack(&cluster, seats),
        Err(error) => Some(format!("the cluster cannot be described: {error:#}")),
    }
}

fn lack(cluster: &ClusterDescription, seats: usize) -> Option<String> {
    if !cluster.moves.is_empty() {
        return Some(format!("{} partitions still move", cluster.moves.len()));
    }
    cluster.partitions.iter().find_map(|partition| {
        let name = format!("{}/{}", partition.topic, partition.index);
        let voters = partition.replicas.iter().filter(|replica| {
            let lag = replica.lag_entries.unwrap_or(u64::MAX);
            replica.is_voter == Some(true) && lag <= LAG_ENTRIES_MAX
        });
        match (partition.leader, voters.count()) {
            (None, _) => Some(format!("nobody leads {name}")),
            (_, count) if count < seats.min(REPLICAS) => {
                Some(format!("only {count} replicas of {name} have all"))
            }
            _ => None,
        }
    })
}

async fn request_replacement(
    admin: &Admin,
    old: NodeId,
    substitute: NodeId,
    way: Way,
) -> Result<(), ClientError> {
    let (old, substitute) = (client_id(old), client_id(substitute));
    let replace = |force| PlacementGoal::ReplaceNode {
        node: old,
        with: Some(substitute),
        force,
    };
    let goals = match way {
        Way::Replace => vec![replace(false)],
        Way::ReplaceAlive => vec![replace(true)],
        Way::Drain => vec![
            PlacementGoal::AddNode(substitute),
            PlacementGoal::DrainNode(old),
        ],
    };
    for goal in goals {
        let options = PlacementOptions::default();
        admin.change_placement(goal, options).await?;
    }
    Ok(())
}

/// Removes a drained node from the cluster permanently. Its id is not used again.
async fn forget(admin: &Admin, node: NodeId) -> Result<(), ClientError> {
    let goal = PlacementGoal::ReplaceNode {
        node: client_id(node),
        with: None,
        force: false,
    };
    let forgotten = admin.change_placement(goal, PlacementOptions::default());
    forgotten.await.map(drop)
}

pub(super) fn admin(addresses: &[String]) -> anyhow::Result<Admin> {
    admin_with(addresses, TRY_TIMEOUT)
}

/// For a cluster with a paused node.
pub(super) fn patient_admin(addresses: &[String]) -> anyhow::Result<Admin> {
    admin_with(addresses, PATIENT_TRY_TIMEOUT)
}

fn admin_with(addresses: &[String], attempt_timeout: Duration) -> anyhow::Result<Admin> {
    let config = ClientConfig {
        deadline: 2 * attempt_timeout,
        attempt_timeout,
        ..ClientConfig::new(addresses.iter().cloned())
    };
    Ok(Client::unconnected(config)?.admin())
}

fn client_id(node: NodeId) -> ClientNodeId {
    ClientNodeId::new(node.get())
}
