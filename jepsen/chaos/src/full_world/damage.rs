//! Damage to the files of one node.

use std::fs;
use std::time::Duration;

use flotilla_chaos_cluster::{CANDIDATES, Damage, DamageError, FileCorruptor, FileDamage, NodeId};
use tokio::time::sleep;

use super::READY_TIMEOUT;
use super::site::Site;
use crate::fault::Fault;

/// Time for which a node writes after its restart, before a file is replaced with its older copy.
const LIFE: Duration = Duration::from_secs(2);
/// Maximum number of attempts to damage a file. A running node deletes files, so a chosen file may no longer exist.
const TRIES_MAX: usize = 20;
/// Part of the message of a node that has found a damaged replica.
const DAMAGE_FOUND: &str = "stored entries are damaged";

impl Site {
    /// One line for each node that has found damage which no fault has caused. A rebuild hides it from the clients.
    pub(super) fn unexpected_damage(&self) -> Vec<String> {
        let logs = self.cluster.log_files().into_iter();
        logs.filter(|(id, _)| !self.damaged.contains(id))
            .filter_map(|(id, file)| {
                let bytes = fs::read(file).ok()?;
                let log = String::from_utf8_lossy(&bytes);
                let line = log.lines().find(|line| line.contains(DAMAGE_FOUND))?;
                Some(format!("unexpected damage on {}: {line}", id.name()))
            })
            .collect()
    }

    /// Damages files of the only node that may be damaged. Unless the fault affects a running node, its power is cut,
    /// and it stays down until the fault ends.
    pub(super) async fn inject_into_files(
        &mut self,
        fault: &Fault,
        seed: u64,
    ) -> anyhow::Result<(Vec<NodeId>, String)> {
        let (seat, damage, count) = match fault {
            Fault::BitFlips { node, count } | Fault::LiveBitFlips { node, count } => {
                (*node, Damage::FlipBit, *count)
            }
            Fault::CutFiles { node, count } => (*node, Damage::Truncate, *count),
            Fault::OldFile { node } => (*node, Damage::PutBack, 1),
            other => anyhow::bail!("{} damaged_files no files", other.kind()),
        };
        let hit = self.damageable(seat)?;
        let copies = self.copies.join(format!("node-{hit}"));
        let mut corruptor =
            FileCorruptor::new(seed, &copies).with_candidates(candidates(damage, seed));
        let data = self.cluster.node(hit)?.data_directory();
        if damage == Damage::PutBack {
            self.cluster.kill(hit)?;
            corruptor.keep_copies(&data)?;
            self.cluster.start_node(hit)?;
            self.cluster.wait_ready(hit, READY_TIMEOUT).await?;
            sleep(LIFE).await;
        }
        if !matches!(fault, Fault::LiveBitFlips { .. }) {
            self.cluster.power_cut(&[hit]).await?;
        }
        self.tainted = Some(hit);
        self.damaged.insert(hit);
        let mut damaged_files = Vec::new();
        for _ in 0..count {
            let mut outcome = corrupt(&mut corruptor, &data, damage);
            if matches!(outcome, Err(DamageError::NoCandidate { .. })) {
                outcome = corrupt(&mut FileCorruptor::new(seed, &copies), &data, damage);
            }
            match outcome {
                Ok(damaged) => damaged_files.push(damaged),
                // The files that have already been damaged are sufficient.
                Err(_) if !damaged_files.is_empty() => break,
                Err(error) => {
                    self.start_repair(hit);
                    return Err(error.into());
                }
            }
        }
        let damaged_files: Vec<_> = damaged_files
            .iter()
            .map(|damaged| describe_damage(damaged, &data))
            .collect();
        let damaged_files = damaged_files.join("; ");
        Ok((vec![hit], format!("{}: {damaged_files}", hit.name())))
    }
}

/// The files that may be damaged this time. Damage has different effects in journals and in segments, and their
/// numbers differ, so each kind is sometimes chosen on its own.
const fn candidates(damage: Damage, seed: u64) -> &'static [&'static str] {
    match (damage, seed % 3) {
        (_, 0) => &["journal/*.log"],
        // A segment never changes, so it has no older copy.
        (Damage::FlipBit | Damage::Truncate | Damage::CutTail, 1) => &["tables/*.sst"],
        _ => &CANDIDATES,
    }
}

fn corrupt(
    corruptor: &mut FileCorruptor,
    data: &std::path::Path,
    damage: Damage,
) -> Result<FileDamage, DamageError> {
    let mut outcome = corruptor.corrupt(data, damage);
    for _ in 0..TRIES_MAX {
        if !matches!(outcome, Err(DamageError::File { .. })) {
            break;
        }
        outcome = corruptor.corrupt(data, damage);
    }
    outcome
}

/// Describes the damage, with the path relative to the data directory.
fn describe_damage(damaged: &FileDamage, data: &std::path::Path) -> String {
    let file = damaged.file.strip_prefix(data).unwrap_or(&damaged.file);
    format!("{}: {}", file.display(), damaged.change)
}
