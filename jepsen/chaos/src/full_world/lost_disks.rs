//! A minority of every group returns with empty disks, or with old copies that the operator declares.
//!
//! If all nodes restart, the fault first makes the lost disks matter:
//!
//! ```text
//!   lost      copy ──── acknowledges ──── killed, loses its disk ── starts ─────────────
//!   behind    ───── killed ───────────────────────────────────────── starts ────────────
//!   others    ───────── acknowledge ───── killed ───────────────────────────────── start
//! ```
//!
//! Until the others start, the running nodes are a majority that lacks acknowledged records. They must not elect a leader.
//! Every second fault of a kind starts the nodes in any order instead.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use flotilla_chaos_cluster::NodeId;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use tokio::time::sleep;

use super::READY_TIMEOUT;
use super::operator::NodeRepair;
use super::restart::{all_but, kill, start_in_order, wait_for_redundancy};
use super::site::{Site, names};
use crate::fault::FaultKind;

/// Time for which the nodes acknowledge records that the copy, or the node that is behind, will lack. It includes an election.
const HEAD_START: Duration = Duration::from_secs(3);
/// Time that the nodes without these records get to elect a leader and to take writes.
const ELECTION_CHANCE: Duration = Duration::from_secs(6);
const RESTORED_SIGNAL: &str = "restored.signal";

/// Returns the nodes that are still down, and a description.
pub(super) async fn inject(
    site: &mut Site,
    kind: FaultKind,
    seat: usize,
    rng: &mut StdRng,
) -> anyhow::Result<(Vec<NodeId>, String)> {
    wait_for_redundancy(site).await?;
    let lost = site.cluster.zone_of(site.damageable(seat)?);
    let is_worst_case = site.count_of(kind).is_multiple_of(2);
    let has_copies = matches!(kind, FaultKind::OldCopy | FaultKind::OldCopyThenRestart);
    let mut what = format!("wiped {}", names(&lost));
    if has_copies {
        // Only the declaration reveals a copy from the latest start. A damaged node might not start again.
        let is_restarted = !is_worst_case && site.tainted.is_none();
        take_copies(site, &lost, is_restarted).await?;
        let start = if is_restarted { "previous" } else { "latest" };
        what = format!("restored {} from the {start} start", names(&lost));
    }
    if matches!(kind, FaultKind::DiskWiped | FaultKind::OldCopy) {
        if has_copies {
            sleep(HEAD_START).await;
        }
        lose_disks(site, &lost, has_copies).await?;
        return Ok((lost, what));
    }

    let behind = *all_but(site, &lost)
        .choose(rng)
        .context("all nodes are in one zone")?;
    kill(site, &[behind])?;
    sleep(HEAD_START).await;
    kill(site, &site.cluster.ids())?;
    lose_disks(site, &lost, has_copies).await?;
    let mut first = site.cluster.ids();
    first.retain(|id| !is_worst_case || *id == behind || lost.contains(id));
    first.shuffle(rng);
    let last = all_but(site, &first);
    start_in_order(site, &first, rng).await?;
    if is_worst_case {
        sleep(ELECTION_CHANCE).await;
        start_in_order(site, &last, rng).await?;
    }
    let (behind, order) = (behind.name(), names(&[first, last].concat()));
    let what = format!("{what} while {behind} was behind; order of starts: {order}");
    Ok((Vec::new(), what))
}

/// Kills the nodes and empties their disks. The operator then waits until they are rebuilt.
pub(super) async fn wipe(site: &mut Site, nodes: &[NodeId]) -> anyhow::Result<()> {
    kill(site, nodes)?;
    for id in nodes {
        site.cluster.replace_disk(*id).await?;
        site.tainted.take_if(|tainted| tainted == id);
        site.repairs.push(NodeRepair::rebuilding(*id));
    }
    Ok(())
}

async fn take_copies(site: &mut Site, nodes: &[NodeId], is_restarted: bool) -> anyhow::Result<()> {
    for id in nodes {
        let copy = copy_of(site, *id);
        // An attempt that failed may have left one.
        if copy.exists() {
            fs::remove_dir_all(&copy)?;
        }
        site.cluster.copy_disk(*id, &copy).await?;
        if is_restarted {
            kill(site, &[*id])?;
            site.cluster.start_node(*id)?;
            site.cluster.wait_ready(*id, READY_TIMEOUT).await?;
        }
    }
    Ok(())
}

async fn lose_disks(site: &mut Site, nodes: &[NodeId], has_copies: bool) -> anyhow::Result<()> {
    if !has_copies {
        return wipe(site, nodes).await;
    }
    kill(site, nodes)?;
    for id in nodes {
        site.cluster.restore_disk(*id, &copy_of(site, *id)).await?;
        let data = site.cluster.node(*id)?.data_directory();
        fs::write(data.join(RESTORED_SIGNAL), "")?;
        site.repairs.push(NodeRepair::rebuilding(*id));
    }
    Ok(())
}

fn copy_of(site: &Site, id: NodeId) -> PathBuf {
    site.copies.join(format!("disk-{id}"))
}
