//! The other nodes, as far as they can be reached at their stored and configured addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_storage::Storage;
use flotilla_types::{ClusterId, NodeId};
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::inventory::Inventory;
use super::marker::Marker;
use super::notes::Notes;
use super::{NodeList, RecoveryError};
use crate::peer::{Connector, Inquiry, InquiryError, Respondent};

const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Interval at which the log names the survivors that are missing.
const REMINDER_INTERVAL: Duration = Duration::from_secs(10);
const INVENTORY_BYTES_MAX: u32 = 1 << 30;

pub(super) struct Neighbours<'a> {
    node: NodeId,
    cluster: ClusterId,
    addresses: BTreeSet<String>,
    connector: &'a dyn Connector,
}

impl<'a> Neighbours<'a> {
    pub(super) async fn new(
        storage: &Storage,
        configured: &[String],
        connector: &'a dyn Connector,
    ) -> Result<Self, RecoveryError> {
        let identity = storage.identity().ok_or(RecoveryError::NoData)?;
        let stored = Notes::open(storage)?.addresses().await?;
        Ok(Self {
            node: identity.node,
            cluster: identity.cluster,
            addresses: configured.iter().cloned().chain(stored).collect(),
            connector,
        })
    }

    /// Fails if a node of the cluster still runs. Returns warnings about other processes at the addresses.
    pub(super) async fn check(
        &self,
        marker: &Marker,
        is_forced: bool,
    ) -> Result<Vec<String>, RecoveryError> {
        let asking = self
            .addresses
            .iter()
            .map(|address| async move { (address.clone(), self.ask(address, marker, 0).await) });
        let mut warnings = Vec::new();
        for (address, response) in join_all(asking).await {
            match response {
                Ok(respondent) => warnings.extend(judge(&respondent, address, marker)?),
                Err(InquiryError::Unreachable(_)) => {}
                Err(InquiryError::NoResponse) if !is_forced => {
                    return Err(RecoveryError::UnknownProcess { address });
                }
                Err(error) => {
                    warnings.push(format!("the process at {address} is ignored: {error}"))
                }
            }
        }
        Ok(warnings)
    }

    /// Waits until it has the inventories of all other survivors.
    pub(super) async fn inventories(&self, marker: &Marker) -> Vec<Inventory> {
        let mut found = BTreeMap::new();
        let mut remind_at = Instant::now();
        loop {
            let mut missing = marker.survivors.clone();
            missing.retain(|node| *node != self.node && !found.contains_key(node));
            if missing.is_empty() {
                return found.into_values().collect();
            }
            let fetching = self.addresses.iter();
            let fetching = fetching.map(|address| self.fetch(address, marker, &missing));
            let mut problems = Vec::new();
            for fetched in join_all(fetching).await.into_iter().flatten() {
                match fetched {
                    Ok(inventory) => drop(found.insert(inventory.node, inventory)),
                    Err(problem) => problems.push(problem),
                }
            }
            missing.retain(|node| !found.contains_key(node));
            if missing.is_empty() {
                continue;
            }
            if Instant::now() >= remind_at {
                remind_at = Instant::now() + REMINDER_INTERVAL;
                tracing::warn!(
                    missing = %NodeList::from(missing),
                    survivors = %NodeList::from(marker.survivors.clone()),
                    ?problems,
                    "waiting for the other survivors: run `flotilla recover` on each with the same list, and start it"
                );
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// `None` if none of the wanted nodes responds at the address.
    async fn fetch(
        &self,
        address: &str,
        marker: &Marker,
        wanted: &BTreeSet<NodeId>,
    ) -> Option<Result<Inventory, String>> {
        let first = self.ask(address, marker, 0).await.ok()?;
        let (node, size) = (first.node, first.inventory_bytes);
        if !wanted.contains(&node) {
            return None;
        }
        if size == 0 || size > INVENTORY_BYTES_MAX {
            return Some(Err(format!(
                "node {node} at {address} runs, but was not prepared with this list, or belongs to another cluster"
            )));
        }
        let mut bytes = first.piece.to_vec();
        while bytes.len() < size as usize {
            let next = self.ask(address, marker, bytes.len() as u32).await.ok()?;
            if (next.node, next.inventory_bytes) != (node, size) || next.piece.is_empty() {
                return None;
            }
            bytes.extend_from_slice(&next.piece);
        }
        let inventory = Inventory::decode(bytes.into());
        let inventory = inventory.map_err(|error| format!("node {node}: {error}"));
        Some(inventory).filter(|read| !read.as_ref().is_ok_and(|read| read.node != node))
    }

    async fn ask(
        &self,
        address: &str,
        marker: &Marker,
        from: u32,
    ) -> Result<Respondent, InquiryError> {
        let inquiry = Inquiry {
            cluster: self.cluster,
            founding: marker.founding,
            from,
        };
        inquiry.send(self.connector, address).await
    }
}

/// Whether a running node prevents the recovery, or is worth a warning.
fn judge(
    respondent: &Respondent,
    address: String,
    ours: &Marker,
) -> Result<Option<String>, RecoveryError> {
    let node = respondent.node;
    let theirs = Marker::decode(respondent.recovery.clone()).ok();
    match theirs {
        Some(theirs) if theirs.founding == ours.founding => return Ok(None),
        Some(theirs) if theirs.former == ours.former => {
            return Err(RecoveryError::RecoveredSeparately {
                node,
                address,
                survivors: theirs.survivors.into(),
            });
        }
        _ => {}
    }
    let is_foreign = respondent.founding.is_some() && respondent.founding != ours.former;
    let is_member = respondent.has_data && !is_foreign;
    match (is_member, ours.survivors.contains(&node)) {
        (_, true) => Err(RecoveryError::StillRunning { node, address }),
        (true, false) => Err(RecoveryError::LeftOut { node, address }),
        (false, false) if respondent.has_data => Ok(Some(format!(
            "node {node} at {address} belongs to another cluster with the same name: stop it and empty its \
             directory, or clients may use the wrong cluster"
        ))),
        (false, false) => Ok(Some(format!(
            "node {node} at {address} runs with an empty directory, and counts as lost"
        ))),
    }
}
