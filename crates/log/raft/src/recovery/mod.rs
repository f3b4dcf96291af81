//! Makes the stopped survivors of a lost majority a new cluster.
//!
//! ```text
//!   examine ──► recover ──┬── one survivor: ─────────────────────────────► plan ──► rewrite
//!   (reads)     (stores   └── several: each node starts, and fetches the ──┘
//!               the inventory)         inventories of the others
//! ```
//!
//! No survivor knows alone which of them has the longest log of a group. The plan is therefore computed from the inventories
//! of all of them, and every survivor computes the same one. Records are neither read nor copied, except for the entries
//! after the saved state of a partition.
//!
//! Each step is stored before the next one begins, and can be repeated. No Raft group runs between the first and the last.

mod archived;
mod error;
mod inventory;
mod marker;
mod neighbours;
mod notes;
mod plan;
mod report;
mod rewrite;

#[cfg(test)]
mod plan_test;

use std::collections::BTreeSet;

use flotilla_state::metadata::NodeDuty;
use flotilla_storage::{Identity, Storage};
use flotilla_types::{ClusterId, NodeId, RaftGroupId, Timestamp};
use futures::future::BoxFuture;

pub use self::archived::{ArchivedPoint, ArchivedRecords};
pub use self::error::{NodeList, RecoveryError};
use self::inventory::Inventory;
use self::marker::{Marker, Step};
use self::neighbours::Neighbours;
use self::notes::Notes;
use self::plan::Plan;
pub use self::report::{
    CoordinatorReport, GroupReport, PartitionReport, Report, ReportedOffset, Status,
};
pub use crate::machine::StoredRecords;
use crate::peer::Connector;
pub use crate::peer::serve_inquiry;
pub use flotilla_state::recovery::Loss;

/// What the operator asks of one survivor.
#[derive(Clone, Debug)]
pub struct Request {
    /// The node and the cluster to which the directory must belong.
    pub node: NodeId,
    pub cluster: ClusterId,
    pub survivors: BTreeSet<NodeId>,
    /// Peer addresses from the settings. They are tried beside the stored ones.
    pub addresses: Vec<String>,
    /// Continue even if the survivors seem to be a majority, or if it is unknown what listens at an address.
    pub is_forced: bool,
    /// The operator has declared the directory to be an old copy. It may lack entries that the node has acknowledged.
    pub is_old_copy: bool,
    /// The last point of the archive, if that can be read.
    pub archived: Option<ArchivedPoint>,
    pub now: Timestamp,
    /// A random number.
    pub entropy: u64,
}

/// Checks the request against the directory and the other nodes, and reports what a recovery would do. Nothing is written,
/// so the store may be read-only.
pub fn examine<'a>(
    storage: &'a Storage,
    request: &'a Request,
    connector: &'a dyn Connector,
) -> BoxFuture<'a, Result<Report, RecoveryError>> {
    Box::pin(async move {
        let notes = Notes::open(storage)?;
        let Prepared {
            marker, mut report, ..
        } = prepare(storage, &notes, request).await?;
        if report.status != Status::AlreadyRecovered {
            let neighbours = Neighbours::new(storage, &request.addresses, connector).await?;
            report.warnings = neighbours.check(&marker, request.is_forced).await?;
        }
        Ok(report)
    })
}

/// Recovers the directory of a single survivor, or prepares it for [`complete`] if there are several. Call [`examine`]
/// first: this function does not ask the other nodes.
pub fn recover<'a>(
    storage: &'a Storage,
    request: &'a Request,
) -> BoxFuture<'a, Result<Report, RecoveryError>> {
    Box::pin(async move {
        let notes = Notes::open(storage)?;
        let Prepared {
            marker,
            inventory,
            mut report,
        } = prepare(storage, &notes, request).await?;
        if report.status == Status::AlreadyRecovered {
            return Ok(report);
        }
        if marker.step == Step::Prepared {
            notes.store(&marker, &[inventory]).await?;
        }
        report.status = Status::Prepared;
        if marker.survivors.len() == 1 {
            let inventories = notes.inventories(&marker).await?;
            finish(storage, &notes, marker, &inventories).await?;
            report.status = Status::Recovered;
        }
        Ok(report)
    })
}

/// Whether the node must call [`complete`] before it opens a Raft group. Fails if the command was interrupted.
pub fn is_pending(storage: &Storage) -> BoxFuture<'_, Result<bool, RecoveryError>> {
    Box::pin(async move {
        let marker = Notes::open(storage)?.marker().await?;
        match marker.filter(|marker| marker.step != Step::Done) {
            Some(marker) if marker.survivors.len() == 1 => Err(RecoveryError::Unfinished {
                survivors: marker.survivors.into(),
            }),
            pending => Ok(pending.is_some()),
        }
    })
}

/// Waits for the inventories of the other survivors, and recovers the directory. Meanwhile, the caller must pass the
/// connections of its peer port to [`serve_inquiry`]. `addresses` are the peer addresses from the settings.
pub fn complete<'a>(
    storage: &'a Storage,
    addresses: &'a [String],
    connector: &'a dyn Connector,
) -> BoxFuture<'a, Result<(), RecoveryError>> {
    Box::pin(async move {
        let notes = Notes::open(storage)?;
        let marker = notes.marker().await?;
        let Some(marker) = marker.filter(|marker| marker.step != Step::Done) else {
            return Ok(());
        };
        let mut inventories = notes.inventories(&marker).await?;
        if marker.step == Step::Prepared {
            if !inventories.iter().all(|own| own.describes(storage)) {
                let survivors = marker.survivors.into();
                return Err(RecoveryError::Outdated { survivors });
            }
            let neighbours = Neighbours::new(storage, addresses, connector).await?;
            inventories.extend(neighbours.inventories(&marker).await);
        }
        finish(storage, &notes, marker, &inventories).await
    })
}

/// A request that this directory permits.
struct Prepared {
    marker: Marker,
    inventory: Inventory,
    report: Report,
}

async fn prepare(
    storage: &Storage,
    notes: &Notes,
    request: &Request,
) -> Result<Prepared, RecoveryError> {
    let identity = require_owner(storage, request)?;
    let stored = notes.marker().await?;
    let is_repeated = |marker: &Marker| marker.survivors == request.survivors;
    let unfinished = stored.clone().filter(|marker| marker.step != Step::Done);
    if let Some(marker) = unfinished {
        let mut inventories = notes.inventories(&marker).await?.into_iter();
        let own = inventories.find(|one| one.node == request.node);
        let is_begun = marker.step == Step::Rewriting;
        // Other survivors may have fetched this inventory, so it must not change without need.
        let own = own.filter(|own| is_repeated(&marker) && (is_begun || own.describes(storage)));
        match own {
            Some(inventory) => return Prepared::new(marker, inventory),
            None if is_begun => {
                let survivors = marker.survivors.into();
                return Err(RecoveryError::Unfinished { survivors });
            }
            None => {}
        }
    }
    let mut inventory = Inventory::take(storage, notes, &identity, request.now).await?;
    let metadata = inventory.metadata()?;
    if let Some(point) = request
        .archived
        .as_ref()
        .filter(|point| point.belongs_to(&metadata))
    {
        inventory.add_archived(point.clone(), &metadata);
    }
    let members = inventory.members();
    for &node in &request.survivors {
        let is_member = match metadata.duty(node) {
            Some(duty) => duty != NodeDuty::Removed,
            None => node != request.node && members.contains(&node),
        };
        if !is_member {
            return Err(RecoveryError::NotAMember { node });
        }
    }
    let marker = Marker::new(metadata.founding(), request);
    let mut prepared = Prepared::new(marker, inventory)?;
    if prepared.report.groups().all(|group| group.has_majority) {
        let is_done =
            stored.is_some_and(|marker| marker.step == Step::Done && is_repeated(&marker));
        let survivors = request.survivors.clone().into();
        match (request.is_old_copy, request.is_forced) {
            (false, _) if is_done => prepared.report.status = Status::AlreadyRecovered,
            (false, false) => return Err(RecoveryError::Majority { survivors }),
            (true, false) => return Err(RecoveryError::OldCopy { survivors }),
            (_, true) => {}
        }
    }
    if request.is_old_copy {
        return Prepared::new(prepared.marker, prepared.inventory.outdated());
    }
    Ok(prepared)
}

impl Prepared {
    fn new(marker: Marker, inventory: Inventory) -> Result<Self, RecoveryError> {
        Ok(Self {
            report: Report::new(&marker, &inventory)?,
            marker,
            inventory,
        })
    }
}

fn require_owner(storage: &Storage, request: &Request) -> Result<Identity, RecoveryError> {
    let found = storage.identity().ok_or(RecoveryError::NoData)?;
    if (found.cluster, found.node) != (request.cluster, request.node) {
        return Err(RecoveryError::Foreign {
            found: (found.node, found.cluster),
            expected: (request.node, request.cluster),
        });
    }
    if !request.survivors.contains(&request.node) {
        return Err(RecoveryError::NotListed { node: request.node });
    }
    if storage.damaged_groups().contains(&RaftGroupId::METADATA) {
        return Err(RecoveryError::DamagedMetadata);
    }
    Ok(found)
}

/// Executes the plan for the inventories of all survivors.
async fn finish(
    storage: &Storage,
    notes: &Notes,
    mut marker: Marker,
    inventories: &[Inventory],
) -> Result<(), RecoveryError> {
    let node = storage.identity().ok_or(RecoveryError::NoData)?.node;
    let plan = Plan::new(marker.founding, inventories)?;
    marker.step = Step::Rewriting;
    notes.store(&marker, inventories).await?;
    let rows = rewrite::execute(storage, node, &plan).await?;
    marker.step = Step::Done;
    notes.conclude(&marker, node, rows).await?;
    report::log(&plan);
    Ok(())
}
