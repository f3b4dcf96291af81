//! The preconditions of faults, so that a run stays within the guarantees. Only a minority may be damaged or lost.
//! Until other nodes have its data again, the majority must not change.

use crate::fault::FaultKind;

/// The current state of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Situation {
    /// The processes of all nodes are running.
    pub(super) are_all_up: bool,
    pub(super) active: Vec<FaultKind>,
    /// A node has lost data, and the other nodes do not yet hold all of it again.
    pub(super) lacks_data: bool,
    /// A node is being replaced, or may have to be.
    pub(super) is_changing: bool,
    /// Faults that make nodes unavailable must not overlap.
    pub(super) keeps_majority: bool,
}

/// Effect of a fault on the availability of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultImpact {
    /// No loss of nodes or data, only delays.
    Nothing,
    /// Nodes become unavailable.
    Nodes,
    /// The data of one node is damaged or lost.
    Data,
    /// All nodes stay available while replicas move.
    Change,
    /// Nodes become unavailable one after the other. Each must be ready again before the next one follows. No other
    /// fault can be ended during that time.
    Turns,
}

pub(super) fn admits(kind: FaultKind, now: &Situation) -> bool {
    match impact_of(kind) {
        FaultImpact::Nothing => true,
        // That fault depends on exactly the nodes that are still running.
        _ if now.active.contains(&FaultKind::PauseThenPowerCut) => false,
        // A replaced node is stopped before its replacement has all of its data.
        _ if now.keeps_majority => !now.is_changing && is_untouched(now),
        FaultImpact::Nodes => !now.lacks_data,
        FaultImpact::Change => !now.is_changing && now.are_all_up,
        FaultImpact::Turns => !now.lacks_data && is_untouched(now),
        FaultImpact::Data => !now.is_changing && is_untouched(now),
    }
}

/// All nodes are running and connected to each other.
fn is_untouched(now: &Situation) -> bool {
    let mut active = now.active.iter();
    now.are_all_up && active.all(|kind| impact_of(*kind) == FaultImpact::Nothing)
}

const fn impact_of(kind: FaultKind) -> FaultImpact {
    match kind {
        FaultKind::Delay | FaultKind::SlowLinks | FaultKind::HalfOpen | FaultKind::ClockJump => {
            FaultImpact::Nothing
        }
        FaultKind::BitFlips
        | FaultKind::LiveBitFlips
        | FaultKind::CutFiles
        | FaultKind::OldFile
        | FaultKind::NodeLost
        | FaultKind::DiskWiped
        | FaultKind::WipeThenRestart
        | FaultKind::OldCopy
        | FaultKind::OldCopyThenRestart
        | FaultKind::MajorityWiped => FaultImpact::Data,
        // It loses no data, but it requires that all other replicas are complete and stay where they are.
        FaultKind::ZoneLost => FaultImpact::Data,
        FaultKind::Membership => FaultImpact::Change,
        // A node detects a failed disk only when it writes, so the cluster must be able to accept writes.
        FaultKind::FsyncError
        | FaultKind::PauseThenPowerCut
        | FaultKind::SlowFollowers
        | FaultKind::PartialFailure
        | FaultKind::RollingRestart
        | FaultKind::LeftBehind => FaultImpact::Turns,
        FaultKind::Kill
        | FaultKind::KillLeader
        | FaultKind::KillAll
        | FaultKind::Pause
        | FaultKind::PowerCut
        | FaultKind::PowerCutAll
        | FaultKind::TornTail
        | FaultKind::CutOneWay
        | FaultKind::Isolate
        | FaultKind::MinorityLeader
        | FaultKind::Bridge
        | FaultKind::ClientCut
        | FaultKind::DiskFull
        | FaultKind::SlowDisk
        | FaultKind::SlowLeaderDisk
        | FaultKind::CpuStarvation => FaultImpact::Nodes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FINE: Situation = Situation {
        are_all_up: true,
        active: Vec::new(),
        lacks_data: false,
        is_changing: false,
        keeps_majority: false,
    };

    #[test]
    fn healthy_cluster_admits_every_fault() {
        assert!(FaultKind::ALL.into_iter().all(|kind| admits(kind, &FINE)));
    }

    #[test]
    fn no_node_is_taken_down_while_data_is_missing() {
        let lacking = Situation {
            lacks_data: true,
            is_changing: true,
            ..FINE
        };
        let admitted = FaultKind::ALL
            .into_iter()
            .filter(|kind| admits(*kind, &lacking));
        let admitted: Vec<_> = admitted.collect();
        let harmless = [
            FaultKind::Delay,
            FaultKind::SlowLinks,
            FaultKind::HalfOpen,
            FaultKind::ClockJump,
        ];
        assert_eq!(admitted, harmless);
    }

    #[test]
    fn nodes_chosen_to_lead_get_no_other_fault() {
        let chosen = Situation {
            active: vec![FaultKind::PauseThenPowerCut],
            ..FINE
        };
        assert!(!admits(FaultKind::PowerCut, &chosen));
        assert!(!admits(FaultKind::Isolate, &chosen));
        assert!(admits(FaultKind::Delay, &chosen));
    }

    #[test]
    fn keeping_a_majority_allows_one_node_down() {
        let mut isolated = Situation {
            active: vec![FaultKind::Isolate],
            ..FINE
        };
        assert!(admits(FaultKind::Kill, &isolated));
        isolated.keeps_majority = true;
        let leaving = Situation {
            is_changing: true,
            keeps_majority: true,
            ..FINE
        };
        for situation in [isolated, leaving] {
            assert!(!admits(FaultKind::Kill, &situation), "{situation:?}");
            assert!(!admits(FaultKind::Membership, &situation), "{situation:?}");
            assert!(!admits(FaultKind::FsyncError, &situation), "{situation:?}");
            assert!(admits(FaultKind::Delay, &situation), "{situation:?}");
        }
    }

    #[test]
    fn no_node_is_damaged_while_another_one_is_away_or_leaves() {
        let isolated = Situation {
            active: vec![FaultKind::ClockJump, FaultKind::Isolate],
            ..FINE
        };
        let down = Situation {
            are_all_up: false,
            ..FINE
        };
        let leaving = Situation {
            is_changing: true,
            ..FINE
        };
        for situation in [isolated, down.clone(), leaving.clone()] {
            assert!(!admits(FaultKind::BitFlips, &situation), "{situation:?}");
            assert!(!admits(FaultKind::NodeLost, &situation), "{situation:?}");
        }
        assert!(!admits(FaultKind::RollingRestart, &down));
        assert!(admits(FaultKind::RollingRestart, &leaving));
        assert!(admits(FaultKind::PowerCutAll, &leaving));
        let slow = Situation {
            active: vec![FaultKind::Delay],
            ..FINE
        };
        assert!(admits(FaultKind::NodeLost, &slow));
    }
}
