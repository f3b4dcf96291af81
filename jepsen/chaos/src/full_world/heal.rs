//! Ends faults.

use flotilla_chaos_cluster::{NodeId, Status};

use super::links::is_of_links;
use super::site::{ActiveFault, Site};
use crate::fault::Fault;

impl Site {
    /// Ends a fault if it is active.
    pub(super) async fn end(&mut self, fault: &Fault) -> anyhow::Result<()> {
        let mut active = self.active.iter();
        let Some(found) = active.position(|active| active.fault == *fault) else {
            return Ok(());
        };
        let ActiveFault { fault, hit } = self.active.remove(found);
        if is_of_links(fault.kind()) {
            return self.heal_links();
        }
        if matches!(fault, Fault::NodeLost { .. }) {
            return self.replace_lost().await;
        }
        let present = self.cluster.ids();
        for id in hit.into_iter().filter(|id| present.contains(id)) {
            self.heal_node(&fault, id).await?;
        }
        Ok(())
    }

    /// Ends all faults, and starts every node that is not running.
    pub(super) async fn heal_all(&mut self) -> anyhow::Result<()> {
        let active: Vec<_> = self.active.iter().map(|one| one.fault.clone()).collect();
        for fault in active {
            self.end(&fault).await?;
        }
        self.cluster.network().heal();
        for id in self.cluster.ids() {
            let node = self.cluster.node_mut(id)?;
            match node.status() {
                Status::Paused => node.resume()?,
                Status::Down => node.start()?,
                Status::Up | Status::Ended(_) => {}
            }
        }
        Ok(())
    }

    /// Ends the effect of a fault on one node, whose status another fault may have changed in the meantime.
    async fn heal_node(&mut self, fault: &Fault, id: NodeId) -> anyhow::Result<()> {
        let node = self.cluster.node_mut(id)?;
        match (fault, node.status()) {
            (Fault::DiskFull { .. }, _) => node.disk().empty()?,
            (Fault::SlowDisk { .. } | Fault::SlowLeaderDisk, _) => {
                node.disk_mut().set_speed(None)?;
            }
            (Fault::CpuStarvation { .. }, _) => node.lift_cpu_limit(),
            (Fault::ClockJump { .. }, _) => node.correct_clock()?,
            (Fault::Pause { .. } | Fault::PauseThenPowerCut, Status::Paused) => node.resume()?,
            (Fault::FsyncError { .. }, _) => {
                // A disk that was shut down must be unmounted and mounted again, which a power cut does.
                self.cluster.power_cut(&[id]).await?;
                self.cluster.start_node(id)?;
            }
            (
                Fault::BitFlips { .. }
                | Fault::LiveBitFlips { .. }
                | Fault::CutFiles { .. }
                | Fault::OldFile { .. },
                status,
            ) => {
                // A running node detects damage to its journal only at its next start.
                if status == Status::Up {
                    self.cluster.kill(id)?;
                }
                if matches!(status, Status::Up | Status::Down) {
                    self.cluster.start_node(id)?;
                }
                self.start_repair(id);
            }
            (_, Status::Down) => node.start()?,
            _ => {}
        }
        Ok(())
    }
}
