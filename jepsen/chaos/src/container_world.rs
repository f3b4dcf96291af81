//! A cluster of containers that are managed with compose. Clients use published ports.
//!
//! The state and the networks of a container are computed from the active faults. When a fault begins or ends,
//! every container is changed accordingly.
//!
//! An isolated container is disconnected from its network. Clients use the same network, so neither other nodes nor
//! clients can reach it, as with an unplugged cable. [`FullWorld`](crate::FullWorld) tests that an isolated node
//! that clients can reach acknowledges nothing.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};
use flotilla_chaos_cluster::{ContainerState, Containers, NodeId};
use rand::rngs::StdRng;
use tokio::sync::Mutex;

use crate::fault::{Fault, FaultKind};
use crate::leaders::busiest_leader;
use crate::stop_check::{STOP_CHECK_TIMEOUT, wait_until_stoppable};
use crate::workload::Workload;
use crate::world::{FaultNote, World};

/// Timeout for the start of a node.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster of containers. They are removed when this value is dropped.
pub struct ContainerWorld {
    inner: Mutex<Inner>,
    client_addresses: Vec<String>,
    http_addresses: Vec<String>,
}

struct Inner {
    containers: Containers,
    faults: Vec<ActiveFault>,
}

/// An active fault and the affected nodes.
#[derive(Clone, Debug)]
struct ActiveFault {
    fault: Fault,
    hit: Vec<NodeId>,
}

/// The state of a node that results from the active faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct NodeTarget {
    is_down: bool,
    is_paused: bool,
    is_isolated: bool,
}

impl ContainerWorld {
    /// The faults that are possible with containers.
    pub const FAULT_KINDS: [FaultKind; 7] = [
        FaultKind::Kill,
        FaultKind::KillLeader,
        FaultKind::KillAll,
        FaultKind::Pause,
        FaultKind::Isolate,
        FaultKind::MinorityLeader,
        FaultKind::RollingRestart,
    ];

    /// Starts the containers of a compose file, and waits until they are ready.
    pub async fn start(compose_file: &Path) -> anyhow::Result<Self> {
        let containers = Containers::start(compose_file).await?;
        let texts = |addresses: Vec<std::net::SocketAddr>| {
            addresses.iter().map(ToString::to_string).collect()
        };
        let world = Self {
            client_addresses: texts(containers.client_addresses()),
            http_addresses: texts(containers.http_addresses()),
            inner: Mutex::new(Inner {
                containers,
                faults: Vec::new(),
            }),
        };
        world.wait_ready().await?;
        Ok(world)
    }
}

impl Inner {
    /// Returns the nodes that a fault affects, and a description. A rolling restart is executed here.
    async fn aim(
        &mut self,
        fault: &Fault,
        leader: Option<usize>,
    ) -> anyhow::Result<(Vec<NodeId>, String)> {
        let leader = || leader.context("nobody leads");
        match fault {
            Fault::Kill { node } => {
                let hit = self.running_node(*node).await?;
                Ok((vec![hit], format!("killed {}", hit.name())))
            }
            Fault::KillLeader => {
                let hit = self.running_node(leader()?).await?;
                Ok((vec![hit], format!("killed {}, which led most", hit.name())))
            }
            Fault::KillAll => Ok((self.containers.ids(), "killed all nodes at once".to_owned())),
            Fault::Pause { node } => {
                let hit = self.running_node(*node).await?;
                Ok((vec![hit], format!("paused {}", hit.name())))
            }
            Fault::Isolate { node } => {
                let hit = named(*node)?;
                let what = format!("neither nodes nor clients reach {}", hit.name());
                Ok((vec![hit], what))
            }
            Fault::MinorityLeader => {
                let hit = named(leader()?)?;
                let name = hit.name();
                let what = format!("neither nodes nor clients reach {name}, which led most");
                Ok((vec![hit], what))
            }
            Fault::RollingRestart => {
                self.restart_by_turns().await?;
                Ok((Vec::new(), "restarted one node after the other".to_owned()))
            }
            other => bail!("there is no {} in containers", other.kind()),
        }
    }

    /// Restarts the nodes that are not affected by other faults, one after the other.
    async fn restart_by_turns(&mut self) -> anyhow::Result<()> {
        let addresses = self.containers.client_addresses();
        let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
        for id in self.containers.ids() {
            if self.wanted(id) == NodeTarget::default()
                && wait_until_stoppable(&addresses, id, STOP_CHECK_TIMEOUT).await?
            {
                self.containers.stop(id).await?;
                self.containers.start_node(id).await?;
                self.containers.wait_ready(id, READY_TIMEOUT).await?;
            }
        }
        Ok(())
    }

    /// This node or, if it is not running, the next one that is.
    async fn running_node(&self, wanted: usize) -> anyhow::Result<NodeId> {
        let ids = self.containers.ids();
        let first = named(wanted)?;
        let first = ids.iter().position(|id| *id == first);
        let first = first.context("there is no such node")?;
        for step in 0..ids.len() {
            let id = ids[(first + step) % ids.len()];
            if self.containers.status(id).await?.state == ContainerState::Up {
                return Ok(id);
            }
        }
        bail!("no node is at work")
    }

    fn wanted(&self, id: NodeId) -> NodeTarget {
        NodeTarget::of(id, &self.faults)
    }

    /// Brings every container into its target state. Nodes that must be killed are killed first, all at once.
    async fn settle(&mut self) -> anyhow::Result<()> {
        let ids = self.containers.ids();
        let mut doomed = Vec::new();
        for id in &ids {
            let state = self.containers.status(*id).await?.state;
            if self.wanted(*id).is_down && !matches!(state, ContainerState::Down { .. }) {
                doomed.push(*id);
            }
        }
        if !doomed.is_empty() {
            self.containers.kill(&doomed).await?;
        }
        for id in ids {
            self.settle_one(id).await?;
        }
        Ok(())
    }

    async fn settle_one(&mut self, id: NodeId) -> anyhow::Result<()> {
        let wanted = self.wanted(id);
        let now = self.containers.status(id).await?;
        match (wanted.is_isolated, now.is_connected) {
            (true, true) => self.containers.disconnect(id).await?,
            (false, false) => self.containers.connect(id).await?,
            _ => {}
        }
        if wanted.is_down {
            return Ok(());
        }
        let state = match now.state {
            ContainerState::Down { .. } => {
                self.containers.start_node(id).await?;
                ContainerState::Up
            }
            state => state,
        };
        match (wanted.is_paused, state) {
            (true, ContainerState::Up) => self.containers.pause(id).await?,
            (false, ContainerState::Paused) => self.containers.resume(id).await?,
            _ => {}
        }
        Ok(())
    }
}

impl NodeTarget {
    /// Combines the active faults of a node. Each effect lasts until the last fault that causes it has ended.
    fn of(id: NodeId, faults: &[ActiveFault]) -> Self {
        let mut wanted = Self::default();
        for active in faults.iter().filter(|fault| fault.hit.contains(&id)) {
            match active.fault.kind() {
                FaultKind::Kill | FaultKind::KillLeader | FaultKind::KillAll => {
                    wanted.is_down = true;
                }
                FaultKind::Pause => wanted.is_paused = true,
                FaultKind::Isolate | FaultKind::MinorityLeader => wanted.is_isolated = true,
                _ => {}
            }
        }
        wanted
    }
}

fn named(node: usize) -> anyhow::Result<NodeId> {
    NodeId::new(node as u64 + 1).context("there is no such node")
}

impl World for ContainerWorld {
    fn name(&self) -> &'static str {
        "containers"
    }

    fn client_addresses(&self) -> Vec<String> {
        self.client_addresses.clone()
    }

    fn http_addresses(&self) -> Vec<String> {
        self.http_addresses.clone()
    }

    fn node_count(&self) -> usize {
        self.client_addresses.len()
    }

    fn fault_kinds(&self) -> Vec<FaultKind> {
        Self::FAULT_KINDS.to_vec()
    }

    /// The containers cannot reach the endpoint of a subscription, which is in the process of the run.
    fn workloads(&self) -> Vec<Workload> {
        let workloads = Workload::defaults().into_iter();
        workloads
            .filter(|one| !matches!(one, Workload::Subscriptions | Workload::Capture))
            .collect()
    }

    /// A rolling restart waits for one node after the other to be ready. No fault can be ended during that time, so it
    /// must not begin while other faults affect nodes.
    async fn admits(&self, fault: &Fault) -> bool {
        let inner = self.inner.lock().await;
        let mut active = inner.faults.iter();
        *fault != Fault::RollingRestart || active.all(|fault| fault.hit.is_empty())
    }

    async fn begin(&self, fault: &Fault, _rng: &mut StdRng) -> anyhow::Result<FaultNote> {
        let leader = match fault {
            Fault::KillLeader | Fault::MinorityLeader => {
                busiest_leader(&self.client_addresses).await?
            }
            _ => None,
        };
        let mut inner = self.inner.lock().await;
        let (hit, what) = inner.aim(fault, leader).await?;
        let fault = fault.clone();
        inner.faults.push(ActiveFault { fault, hit });
        if let Err(error) = inner.settle().await {
            // Undo partial effects of the fault as far as possible.
            inner.faults.pop();
            let _ = inner.settle().await;
            return Err(error);
        }
        Ok(FaultNote::new(what))
    }

    async fn end(&self, fault: &Fault) -> anyhow::Result<()> {
        let mut inner = self.inner.lock().await;
        let mut faults = inner.faults.iter();
        if let Some(found) = faults.position(|active| active.fault == *fault) {
            inner.faults.remove(found);
            inner.settle().await?;
        }
        Ok(())
    }

    async fn heal_all(&self) -> anyhow::Result<()> {
        let mut inner = self.inner.lock().await;
        inner.faults.clear();
        inner.settle().await
    }

    async fn wait_ready(&self) -> anyhow::Result<()> {
        let inner = self.inner.lock().await;
        for id in inner.containers.ids() {
            inner.containers.wait_ready(id, READY_TIMEOUT).await?;
        }
        Ok(())
    }

    async fn describe(&self) -> String {
        self.inner.lock().await.containers.describe().await
    }

    async fn keep_logs(&self, directory: &Path) -> io::Result<()> {
        let inner = self.inner.lock().await;
        for id in inner.containers.ids() {
            let log = inner.containers.log(id).await;
            fs::write(directory.join(format!("node-{id}.log")), log)?;
        }
        Ok(())
    }

    async fn panics(&self) -> Vec<String> {
        self.inner.lock().await.containers.breakdowns().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn active(fault: Fault, nodes: &[u64]) -> ActiveFault {
        let hit = nodes.iter().filter_map(|node| NodeId::new(*node)).collect();
        ActiveFault { fault, hit }
    }

    #[test]
    fn a_node_stays_down_until_the_last_fault_that_killed_it_is_over() {
        let node = NodeId::new(2).unwrap();
        let mut faults = vec![
            active(Fault::Kill { node: 1 }, &[2]),
            active(Fault::KillAll, &[1, 2, 3]),
        ];
        assert!(NodeTarget::of(node, &faults).is_down);
        faults.remove(0);
        assert!(NodeTarget::of(node, &faults).is_down);
        faults.remove(0);
        assert_eq!(NodeTarget::of(node, &faults), NodeTarget::default());
    }

    #[test]
    fn different_faults_combine_and_spare_other_nodes() {
        let faults = [
            active(Fault::Pause { node: 0 }, &[1]),
            active(Fault::MinorityLeader, &[1]),
        ];
        let hit = NodeTarget {
            is_down: false,
            is_paused: true,
            is_isolated: true,
        };
        assert_eq!(NodeTarget::of(NodeId::new(1).unwrap(), &faults), hit);
        let other = NodeTarget::of(NodeId::new(3).unwrap(), &faults);
        assert_eq!(other, NodeTarget::default());
    }
}
