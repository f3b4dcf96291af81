//! The faults that can be injected into a cluster.

mod kind;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

pub use kind::{FaultKind, UnknownFaultError};

/// Replicas of a partition if there are enough nodes.
pub(crate) const REPLICAS: usize = 3;
/// Maximum clock jump in seconds.
const CLOCK_JUMP_MAX: i64 = 3_600;

/// A fault with all parameters that are known in advance. Nodes are numbered from 0. A replacement has the number of
/// the node that it replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Kills the process. It is restarted when the fault ends.
    Kill { node: usize },
    /// As `Kill`, for the node that leads the most partitions at that time.
    KillLeader,
    /// Kills the processes of all nodes at the same time.
    KillAll,
    /// Pauses the process.
    Pause { node: usize },
    /// Pauses all nodes except the one that leads the most partitions, several times, until its leases have expired.
    SlowFollowers,
    /// Cuts the power of the nodes at the same time. Data that was not synced to disk is lost.
    PowerCut { nodes: Vec<usize> },
    /// As `PowerCut`, for all nodes.
    PowerCutAll,
    /// Pauses a minority while the other nodes accept writes. Then one of these loses power and forms a majority with
    /// the paused nodes. This detects every missing sync.
    PauseThenPowerCut,
    /// As `PowerCut`, and a part of the write in progress reaches the disk.
    TornTail { node: usize },
    /// Cuts the traffic from one node to another. The opposite direction still works.
    CutOneWay { from: usize, to: usize },
    /// Disconnects the node from all other nodes.
    Isolate { node: usize },
    /// As `Isolate`, for the node that leads the most partitions at that time.
    MinorityLeader,
    /// Splits the other nodes into two halves that are connected only to this node.
    Bridge { node: usize },
    /// Delays every message between nodes.
    Delay { millis: u64 },
    /// Limits the bandwidth of each link between nodes.
    SlowLinks { bytes_per_second: u64 },
    /// Breaks the connections from one node to another. Only the node that opened them notices.
    HalfOpen { from: usize, to: usize },
    /// Disconnects clients from the node that leads the most partitions at that time, or drops only its responses.
    ClientCut { responses_only: bool },
    /// Fills the disk.
    DiskFull { node: usize },
    /// Limits the throughput of the disk.
    SlowDisk { node: usize, bytes_per_second: u64 },
    /// Slows each sync to half a second on the node that leads the most partitions at that time.
    SlowLeaderDisk,
    /// Makes the disk of a running node fail.
    FsyncError { node: usize },
    /// Flips this number of bits in stored files while the node has no power.
    BitFlips { node: usize, count: u32 },
    /// As `BitFlips`, while the node runs.
    LiveBitFlips { node: usize, count: u32 },
    /// Truncates this number of files while the node has no power.
    CutFiles { node: usize, count: u32 },
    /// Replaces a file with its version from before the last start of the node.
    OldFile { node: usize },
    /// Shifts the time of day by this number of seconds, forwards or backwards, either permanently or alternating with
    /// the correct time.
    ClockJump {
        node: usize,
        seconds: i64,
        is_strobe: bool,
    },
    /// Limits the process to a tenth of one processor.
    CpuStarvation { node: usize },
    /// Restarts one node after the other.
    RollingRestart,
    /// Stops the node until the others have deleted records that it lacks, so that it must install a snapshot.
    LeftBehind { node: usize },
    /// Adds a new node. This one is drained, or it is replaced while it is running.
    Membership { node: usize, is_drained: bool },
    /// Removes the node and its disk. A new node replaces it.
    NodeLost { node: usize },
    /// Kills the nodes in the zone of this one, and empties their disks. They start with unchanged settings.
    DiskWiped { node: usize },
    /// As `DiskWiped`, after another node has missed writes. All nodes are killed, and start one after the other.
    WipeThenRestart { node: usize },
    /// As `DiskWiped`, but the disks are put back to earlier copies, which the operator declares.
    OldCopy { node: usize },
    /// As `WipeThenRestart`, with the disks of `OldCopy`.
    OldCopyThenRestart { node: usize },
    /// Starts all nodes but one with empty disks. Then the disks return, except those in the zone of this node.
    MajorityWiped { node: usize },
    /// Kills all nodes of the next zone.
    ZoneLost,
    /// Impairs the node that leads the most partitions, or all nodes, until every partition has accepted a write.
    PartialFailure,
}

impl FaultKind {
    /// A fault of this kind with random parameters.
    pub fn draw(self, node_count: usize, rng: &mut StdRng) -> Fault {
        let mut nodes: Vec<usize> = (0..node_count.max(1)).collect();
        nodes.shuffle(rng);
        let node = nodes[0];
        match self {
            Self::Kill => Fault::Kill { node },
            Self::KillLeader => Fault::KillLeader,
            Self::KillAll => Fault::KillAll,
            Self::Pause => Fault::Pause { node },
            Self::SlowFollowers => Fault::SlowFollowers,
            Self::PartialFailure => Fault::PartialFailure,
            Self::PowerCut => {
                nodes.truncate(rng.random_range(1..=nodes.len()));
                nodes.sort_unstable();
                Fault::PowerCut { nodes }
            }
            Self::PowerCutAll => Fault::PowerCutAll,
            Self::PauseThenPowerCut => Fault::PauseThenPowerCut,
            Self::TornTail => Fault::TornTail { node },
            Self::CutOneWay => {
                let to = nodes[nodes.len() - 1];
                Fault::CutOneWay { from: node, to }
            }
            Self::SlowLinks => Fault::SlowLinks {
                bytes_per_second: rng.random_range(256..=1_024) << 10,
            },
            Self::HalfOpen => {
                let to = nodes[nodes.len() - 1];
                Fault::HalfOpen { from: node, to }
            }
            Self::ClientCut => Fault::ClientCut {
                responses_only: rng.random(),
            },
            Self::Isolate => Fault::Isolate { node },
            Self::MinorityLeader => Fault::MinorityLeader,
            Self::Bridge => Fault::Bridge { node },
            Self::Delay => Fault::Delay {
                millis: rng.random_range(10..=150),
            },
            Self::DiskFull => Fault::DiskFull { node },
            Self::SlowDisk => Fault::SlowDisk {
                node,
                bytes_per_second: rng.random_range(256..=1_024) << 10,
            },
            Self::SlowLeaderDisk => Fault::SlowLeaderDisk,
            Self::FsyncError => Fault::FsyncError { node },
            Self::BitFlips | Self::LiveBitFlips | Self::CutFiles | Self::OldFile => {
                self.draw_damage(node, rng)
            }
            Self::ClockJump => draw_clock_jump(node, rng),
            Self::CpuStarvation => Fault::CpuStarvation { node },
            Self::RollingRestart => Fault::RollingRestart,
            Self::LeftBehind => Fault::LeftBehind { node },
            Self::Membership => Fault::Membership {
                node,
                is_drained: rng.random(),
            },
            Self::NodeLost => Fault::NodeLost { node },
            Self::DiskWiped => Fault::DiskWiped { node },
            Self::WipeThenRestart => Fault::WipeThenRestart { node },
            Self::OldCopy => Fault::OldCopy { node },
            Self::OldCopyThenRestart => Fault::OldCopyThenRestart { node },
            Self::MajorityWiped => Fault::MajorityWiped { node },
            Self::ZoneLost => Fault::ZoneLost,
        }
    }

    fn draw_damage(self, node: usize, rng: &mut StdRng) -> Fault {
        let bits = rng.random_range(1..=8);
        match self {
            Self::BitFlips => Fault::BitFlips { node, count: bits },
            Self::LiveBitFlips => Fault::LiveBitFlips { node, count: bits },
            Self::CutFiles => Fault::CutFiles {
                node,
                count: rng.random_range(1..=3),
            },
            _ => Fault::OldFile { node },
        }
    }
}

fn draw_clock_jump(node: usize, rng: &mut StdRng) -> Fault {
    let seconds = rng.random_range(1..=CLOCK_JUMP_MAX);
    let is_behind: bool = rng.random();
    Fault::ClockJump {
        node,
        seconds: if is_behind { -seconds } else { seconds },
        is_strobe: rng.random(),
    }
}

impl Fault {
    /// Whether the fault leaves a partition without a majority until it ends, in a cluster of this size.
    pub fn takes_majority(&self, node_count: usize) -> bool {
        match self {
            Self::KillAll | Self::PowerCutAll => true,
            Self::PowerCut { nodes } => 2 * nodes.len() >= node_count.min(REPLICAS),
            _ => self.kind().long_outage().is_some(),
        }
    }

    pub const fn kind(&self) -> FaultKind {
        match self {
            Self::Kill { .. } => FaultKind::Kill,
            Self::KillLeader => FaultKind::KillLeader,
            Self::KillAll => FaultKind::KillAll,
            Self::Pause { .. } => FaultKind::Pause,
            Self::SlowFollowers => FaultKind::SlowFollowers,
            Self::PowerCut { .. } => FaultKind::PowerCut,
            Self::PowerCutAll => FaultKind::PowerCutAll,
            Self::PauseThenPowerCut => FaultKind::PauseThenPowerCut,
            Self::TornTail { .. } => FaultKind::TornTail,
            Self::CutOneWay { .. } => FaultKind::CutOneWay,
            Self::Isolate { .. } => FaultKind::Isolate,
            Self::MinorityLeader => FaultKind::MinorityLeader,
            Self::Bridge { .. } => FaultKind::Bridge,
            Self::Delay { .. } => FaultKind::Delay,
            Self::SlowLinks { .. } => FaultKind::SlowLinks,
            Self::HalfOpen { .. } => FaultKind::HalfOpen,
            Self::ClientCut { .. } => FaultKind::ClientCut,
            Self::DiskFull { .. } => FaultKind::DiskFull,
            Self::SlowDisk { .. } => FaultKind::SlowDisk,
            Self::SlowLeaderDisk => FaultKind::SlowLeaderDisk,
            Self::FsyncError { .. } => FaultKind::FsyncError,
            Self::BitFlips { .. } => FaultKind::BitFlips,
            Self::LiveBitFlips { .. } => FaultKind::LiveBitFlips,
            Self::CutFiles { .. } => FaultKind::CutFiles,
            Self::OldFile { .. } => FaultKind::OldFile,
            Self::ClockJump { .. } => FaultKind::ClockJump,
            Self::PartialFailure => FaultKind::PartialFailure,
            Self::CpuStarvation { .. } => FaultKind::CpuStarvation,
            Self::RollingRestart => FaultKind::RollingRestart,
            Self::LeftBehind { .. } => FaultKind::LeftBehind,
            Self::Membership { .. } => FaultKind::Membership,
            Self::NodeLost { .. } => FaultKind::NodeLost,
            Self::DiskWiped { .. } => FaultKind::DiskWiped,
            Self::WipeThenRestart { .. } => FaultKind::WipeThenRestart,
            Self::OldCopy { .. } => FaultKind::OldCopy,
            Self::OldCopyThenRestart { .. } => FaultKind::OldCopyThenRestart,
            Self::MajorityWiped { .. } => FaultKind::MajorityWiped,
            Self::ZoneLost => FaultKind::ZoneLost,
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn drawn_fault_has_the_requested_kind() {
        let mut rng = StdRng::seed_from_u64(1);
        for kind in FaultKind::ALL {
            assert_eq!(kind.draw(3, &mut rng).kind(), kind);
        }
    }

    #[test]
    fn a_one_way_cut_is_between_two_nodes() {
        let mut rng = StdRng::seed_from_u64(2);
        for _ in 0..50 {
            let Fault::CutOneWay { from, to } = FaultKind::CutOneWay.draw(3, &mut rng) else {
                panic!("it is a cut");
            };
            assert_ne!(from, to);
        }
    }
}
