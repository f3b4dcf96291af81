//! Faults of the connections between nodes.

use std::num::NonZeroU64;
use std::time::Duration;

use anyhow::{Context, bail};
use flotilla_chaos_cluster::{Cluster, NodeId};
use flotilla_proxy::{Condition, Direction, Plan};

use super::site::{ActiveFault, Site};
use crate::fault::{Fault, FaultKind};

pub(super) const fn is_of_links(kind: FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::CutOneWay
            | FaultKind::Isolate
            | FaultKind::MinorityLeader
            | FaultKind::Bridge
            | FaultKind::Delay
            | FaultKind::SlowLinks
            | FaultKind::HalfOpen
            | FaultKind::ClientCut
    )
}

/// Whether the fault affects all links, including those that are cut.
const fn is_of_all_links(kind: FaultKind) -> bool {
    matches!(kind, FaultKind::Delay | FaultKind::SlowLinks)
}

impl Site {
    /// Applies a fault to the links. Links that are already cut remain cut.
    pub(super) fn inject_into_links(
        &self,
        fault: &Fault,
        hit: &[NodeId],
    ) -> anyhow::Result<String> {
        let what = break_links(&self.cluster, fault, hit)?;
        if is_of_all_links(fault.kind()) {
            self.reapply_link_faults(|kind| !is_of_all_links(kind))?;
        }
        Ok(what)
    }

    /// Resets all links, and applies the active faults again.
    pub(super) fn heal_links(&self) -> anyhow::Result<()> {
        self.cluster.network().heal();
        self.reapply_link_faults(is_of_all_links)?;
        self.reapply_link_faults(|kind| !is_of_all_links(kind))
    }

    fn reapply_link_faults(&self, is_meant: impl Fn(FaultKind) -> bool) -> anyhow::Result<()> {
        for ActiveFault { fault, hit } in &self.active {
            if is_of_links(fault.kind()) && is_meant(fault.kind()) {
                break_links(&self.cluster, fault, hit)?;
            }
        }
        Ok(())
    }
}

/// Applies a fault to the links of the affected nodes, and describes it.
fn break_links(cluster: &Cluster, fault: &Fault, hit: &[NodeId]) -> anyhow::Result<String> {
    let network = cluster.network();
    let all: Vec<String> = cluster.ids().iter().map(|id| id.name()).collect();
    let but = |left_out: &str| -> Vec<&str> {
        let names = all.iter().map(String::as_str);
        names.filter(|name| *name != left_out).collect()
    };
    let hit: Vec<String> = hit.iter().map(|id| id.name()).collect();
    match (fault, hit.as_slice()) {
        (Fault::CutOneWay { .. }, [from, to]) => {
            network.cut_one_way(from, to)?;
            Ok(format!("nothing gets from {from} to {to}"))
        }
        (Fault::Isolate { .. }, [node]) => {
            network.partition(&[&[node], &but(node)])?;
            Ok(format!("{node} sees no other node"))
        }
        (Fault::MinorityLeader, [leader]) => {
            network.partition(&[&[leader], &but(leader)])?;
            Ok(format!("{leader}, which led most, sees no other node"))
        }
        (Fault::Bridge { .. }, [middle]) => {
            let others = but(middle);
            let (left, right) = others.split_at(others.len() / 2);
            network.bridge(left, middle, right)?;
            Ok(format!("only {middle} sees all others"))
        }
        (Fault::Delay { millis }, _) => {
            let delay = Condition::delay(Duration::ZERO, Duration::from_millis(*millis));
            for from in &all {
                for to in but(from) {
                    network.set_plan(from, to, Plan::both(delay))?;
                }
            }
            Ok(format!(
                "messages between nodes take up to {millis} ms longer"
            ))
        }
        (Fault::SlowLinks { bytes_per_second }, _) => {
            let speed = NonZeroU64::new(*bytes_per_second).context("a link has some speed")?;
            for from in &all {
                for to in but(from) {
                    network.set_plan(from, to, Plan::both(Condition::rate(speed)))?;
                }
            }
            let kib = bytes_per_second >> 10;
            Ok(format!("links between nodes carry {kib} KiB per second"))
        }
        (Fault::HalfOpen { .. }, [from, to]) => {
            let plan = Plan::one_way(Direction::Forth, Condition::HalfOpen);
            network.set_plan(from, to, plan)?;
            Ok(format!(
                "{from} loses its connections to {to}, which does not hear of it"
            ))
        }
        (Fault::ClientCut { responses_only }, [leader]) => {
            if *responses_only {
                network.silence_to_clients(leader)?;
                return Ok(format!(
                    "clients reach {leader}, which led most, and get no answer"
                ));
            }
            network.isolate_from_clients(leader)?;
            Ok(format!("no client reaches {leader}, which led most"))
        }
        (other, _) => bail!("there is no {} in this world", other.kind()),
    }
}
