//! The names of the faults, and their properties.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// The kind of a fault, without its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultKind {
    Kill,
    KillLeader,
    KillAll,
    Pause,
    SlowFollowers,
    PowerCut,
    PowerCutAll,
    PauseThenPowerCut,
    TornTail,
    CutOneWay,
    Isolate,
    MinorityLeader,
    Bridge,
    Delay,
    SlowLinks,
    HalfOpen,
    ClientCut,
    DiskFull,
    SlowDisk,
    SlowLeaderDisk,
    FsyncError,
    BitFlips,
    LiveBitFlips,
    CutFiles,
    OldFile,
    ClockJump,
    CpuStarvation,
    RollingRestart,
    LeftBehind,
    Membership,
    NodeLost,
    DiskWiped,
    WipeThenRestart,
    OldCopy,
    OldCopyThenRestart,
    MajorityWiped,
    ZoneLost,
    PartialFailure,
}

/// The error for a string that is not the name of a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownFaultError {
    text: String,
}

/// The names and the description of a kind.
struct About {
    kind: FaultKind,
    /// The name on the command line.
    name: &'static str,
    /// The name of the event in a history.
    event: &'static str,
    /// A description in one line.
    summary: &'static str,
}

const fn about(
    kind: FaultKind,
    name: &'static str,
    event: &'static str,
    summary: &'static str,
) -> About {
    About {
        kind,
        name,
        event,
        summary,
    }
}

/// In the order of the variants of [`FaultKind`], which are used as indexes.
#[rustfmt::skip]
const ALL: [About; 38] = [
    about(FaultKind::Kill, "kill", "node-killed", "the process of a node is killed"),
    about(FaultKind::KillLeader, "kill-leader", "leader-killed", "the same for the node that leads most partitions"),
    about(FaultKind::KillAll, "kill-all", "all-killed", "the processes of all nodes are killed at one moment"),
    about(FaultKind::Pause, "pause", "node-paused", "the process of a node stands still"),
    about(FaultKind::SlowFollowers, "slow-followers", "followers-slowed", "all nodes but the one that leads most partitions pause for 1.2 s, several times"),
    about(FaultKind::PowerCut, "power-cut", "power-cut", "power of one, two or all nodes is cut: unsynced bytes are gone"),
    about(FaultKind::PowerCutAll, "power-cut-all", "power-cut-everywhere", "power of all nodes is cut at one instant"),
    about(FaultKind::PauseThenPowerCut, "pause-then-power-cut", "paused-then-power-cut", "a minority sleeps, one of the others loses power, and both make up the majority"),
    about(FaultKind::TornTail, "torn-tail", "write-torn", "power of a node is cut, and a part of the write that was under way is on its disk"),
    about(FaultKind::CutOneWay, "cut-one-way", "one-way-cut", "nothing gets from one node to another; the other way it does"),
    about(FaultKind::Isolate, "isolate", "node-isolated", "a node sees no other node"),
    about(FaultKind::MinorityLeader, "minority-leader", "leader-isolated", "the same for the node that leads most partitions"),
    about(FaultKind::Bridge, "bridge", "bridge-left", "only one node sees all others"),
    about(FaultKind::Delay, "delay", "messages-delayed", "messages between nodes take longer"),
    about(FaultKind::SlowLinks, "slow-links", "links-slowed", "links between nodes carry a few hundred kilobytes per second"),
    about(FaultKind::HalfOpen, "half-open", "connections-half-open", "a node loses its connections to another one, which does not hear of it"),
    about(FaultKind::ClientCut, "client-cut", "clients-cut-off", "no client reaches the node that leads most partitions, or gets its answers; other nodes go on"),
    about(FaultKind::DiskFull, "disk-full", "disk-filled", "there is no room left on the disk of a node"),
    about(FaultKind::SlowDisk, "slow-disk", "disk-slowed", "the disk of a node reads and writes less than a megabyte per second"),
    about(FaultKind::SlowLeaderDisk, "slow-leader-disk", "leader-disk-slowed", "each sync takes half a second on the node that leads most partitions"),
    about(FaultKind::FsyncError, "fsync-error", "sync-failed", "the disk of a running node fails: it has to stop by itself"),
    about(FaultKind::BitFlips, "bit-flips", "bits-flipped", "bits flip in files of a node without power; what it refuses to start on is replaced"),
    about(FaultKind::LiveBitFlips, "live-bit-flips", "bits-flipped-live", "the same in files of a running node"),
    about(FaultKind::CutFiles, "cut-files", "files-cut", "files of a node without power lose their ends; what it refuses to start on is replaced"),
    about(FaultKind::OldFile, "old-file", "file-put-back", "a file of a node is put back as it was before its last start"),
    about(FaultKind::ClockJump, "clock-jump", "clock-jumped", "the time of day of a node jumps by up to an hour, once or to and fro"),
    about(FaultKind::CpuStarvation, "cpu-starvation", "node-starved", "a node gets a tenth of one processor"),
    about(FaultKind::RollingRestart, "rolling-restart", "restarted-by-turns", "nodes restart one after the other"),
    about(FaultKind::LeftBehind, "left-behind", "snapshot-installed", "a node is down until records that it lacks are deleted, so it goes on from a snapshot"),
    about(FaultKind::Membership, "membership", "membership-changed", "a node joins, and another one is drained or replaced although it is up"),
    about(FaultKind::NodeLost, "node-lost", "node-lost", "a node is gone with its disk, and a new one takes its place"),
    about(FaultKind::DiskWiped, "disk-wiped", "disk-wiped", "a node, or a zone, returns with empty disks and unchanged settings"),
    about(FaultKind::WipeThenRestart, "wipe-then-restart", "wiped-then-restarted", "the same while another node is behind; all nodes are killed, and start in any order"),
    about(FaultKind::OldCopy, "old-copy", "old-copy-restored", "a node, or a zone, returns with old copies of its disks, declared by restored.signal"),
    about(FaultKind::OldCopyThenRestart, "old-copy-then-restart", "restored-then-restarted", "the same while another node is behind; all nodes are killed, and start in any order"),
    about(FaultKind::MajorityWiped, "majority-wiped", "majority-wiped", "all nodes but one start with empty disks and may form another cluster; then a majority of the disks returns"),
    about(FaultKind::ZoneLost, "zone-lost", "zone-lost", "all nodes of a zone are killed, one zone after the other; needs --zones"),
    about(FaultKind::PartialFailure, "partial-failure", "half-broken", "a closed port, lost large packets, delays of 2 s, syncs of 1 s, 5 % of a processor or stalled output, in turn; all partitions must accept writes meanwhile"),
];

impl FaultKind {
    pub const ALL: [Self; ALL.len()] = {
        let mut kinds = [Self::Kill; ALL.len()];
        let mut index = 0;
        while index < ALL.len() {
            kinds[index] = ALL[index].kind;
            index += 1;
        }
        kinds
    };

    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        ALL[self as usize].name
    }

    /// The name of the event in a history.
    pub const fn event_name(self) -> &'static str {
        ALL[self as usize].event
    }

    /// Whether it is possible that all client calls succeed in spite of the fault.
    pub const fn may_pass_unnoticed(self) -> bool {
        matches!(
            self,
            Self::Delay
                | Self::SlowFollowers
                | Self::SlowLinks
                | Self::HalfOpen
                | Self::SlowDisk
                | Self::SlowLeaderDisk
                | Self::ClockJump
                | Self::CpuStarvation
                | Self::PartialFailure
                | Self::RollingRestart
                | Self::Membership
                | Self::DiskWiped
                | Self::OldCopy
        )
    }

    /// The usual time for which the fault stops the whole cluster, if that is longer than a round of a schedule.
    pub const fn long_outage(self) -> Option<Duration> {
        match self {
            Self::WipeThenRestart | Self::OldCopyThenRestart => Some(Duration::from_secs(15)),
            Self::MajorityWiped | Self::PartialFailure => Some(Duration::from_secs(20)),
            _ => None,
        }
    }

    /// A description in one line.
    pub const fn summary(self) -> &'static str {
        ALL[self as usize].summary
    }
}

impl FromStr for FaultKind {
    type Err = UnknownFaultError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|kind| kind.name() == text);
        found.ok_or_else(|| UnknownFaultError {
            text: text.to_owned(),
        })
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for UnknownFaultError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = FaultKind::ALL.into_iter().map(FaultKind::name).collect();
        write!(f, "{:?} is no fault: {}", self.text, names.join(", "))
    }
}

impl std::error::Error for UnknownFaultError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_table_is_ordered_and_unambiguous() {
        for (index, row) in ALL.iter().enumerate() {
            assert_eq!(row.kind as usize, index, "{}", row.name);
            assert_eq!(row.name.parse(), Ok(row.kind));
            let events = ALL.iter().filter(|other| other.event == row.event);
            assert_eq!(events.count(), 1, "{}", row.event);
        }
        assert!("earthquake".parse::<FaultKind>().is_err());
    }
}
