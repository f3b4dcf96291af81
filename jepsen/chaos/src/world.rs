//! The interface of a run to its cluster. Implementations manage the processes, their disks and their network.

use std::io;
use std::path::Path;

use flotilla_checker::history::{Offset, TopicPartition};
use rand::rngs::StdRng;

use crate::fault::{Fault, FaultKind};
use crate::workload::Workload;

/// Describes the actual effect of a fault that has begun.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultNote {
    /// One readable line, such as `killed node 2`.
    pub what: String,
}

impl FaultNote {
    pub fn new(what: impl Into<String>) -> Self {
        Self { what: what.into() }
    }
}

/// A cluster in which faults can be injected. Nodes are numbered from 0. A replacement has the number of the node that
/// it replaces.
pub trait World: Send + Sync {
    /// The name on the command line.
    fn name(&self) -> &'static str;

    /// The bootstrap addresses for clients as `host:port`, one per node. An address changes when its node is replaced.
    fn client_addresses(&self) -> Vec<String>;

    /// The HTTP addresses, one per node.
    fn http_addresses(&self) -> Vec<String>;

    fn node_count(&self) -> usize;

    /// The faults that this world supports.
    fn fault_kinds(&self) -> Vec<FaultKind>;

    /// The workloads that this world supports.
    fn workloads(&self) -> Vec<Workload> {
        Workload::all()
    }

    /// Whether a node still runs an earlier release.
    fn is_upgrading(&self) -> impl Future<Output = bool> + Send {
        async { false }
    }

    /// Whether the fault may begin now. A fault that would exceed the guarantees of the cluster is postponed.
    fn admits(&self, _fault: &Fault) -> impl Future<Output = bool> + Send {
        async { true }
    }

    /// Performs the next step of an operator's work, such as the replacement of a lost node. It is called repeatedly
    /// while faults are injected.
    fn attend(&self) -> impl Future<Output = anyhow::Result<()>> + Send {
        async { Ok(()) }
    }

    /// Begins a fault. Returns when the fault is in effect, not when it is over. An error means that nothing happened,
    /// for example because there is no leader.
    fn begin(
        &self,
        fault: &Fault,
        rng: &mut StdRng,
    ) -> impl Future<Output = anyhow::Result<FaultNote>> + Send;

    /// Ends a fault. It is not an error if the fault has already ended by itself.
    fn end(&self, fault: &Fault) -> impl Future<Output = anyhow::Result<()>> + Send;

    /// Ends all faults and starts every node that is not running.
    fn heal_all(&self) -> impl Future<Output = anyhow::Result<()>> + Send;

    /// Waits until every node is ready and has all its replicas. Fails after a timeout.
    fn wait_ready(&self) -> impl Future<Output = anyhow::Result<()>> + Send;

    /// A readable description of the nodes, the links and the events so far.
    fn describe(&self) -> impl Future<Output = String> + Send;

    /// The metrics of the nodes in one line. Empty if unknown.
    fn summary(&self) -> impl Future<Output = String> + Send {
        async { String::new() }
    }

    /// The partitions in which records were or may have been deleted, and the offset below which this applies.
    fn deletions(&self) -> impl Future<Output = Vec<(TopicPartition, Offset)>> + Send {
        async { Vec::new() }
    }

    /// Saves the logs of the nodes to this directory, one file per node.
    fn keep_logs(&self, _directory: &Path) -> impl Future<Output = io::Result<()>> + Send {
        async { Ok(()) }
    }

    /// Panics and unexpected exits of nodes, one line each.
    fn panics(&self) -> impl Future<Output = Vec<String>> + Send;
}
