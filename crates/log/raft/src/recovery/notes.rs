//! The rows of the metadata group that a recovery reads and writes.

use std::io;

use bytes::Bytes;
use flotilla_storage::{GroupLog, Row, Storage};
use flotilla_types::{NodeId, RaftGroupId};

use super::RecoveryError;
use super::inventory::Inventory;
use super::marker::Marker;
use crate::blocking::blocking;
use crate::log_store::{completion, wait};
use crate::machine::read_row;
use crate::rows::{RECOVERY, all_address_keys, all_inventory_keys, inventory_key};

pub(super) struct Notes(GroupLog);

impl Notes {
    pub(super) fn open(storage: &Storage) -> Result<Self, RecoveryError> {
        let log = storage.group(RaftGroupId::METADATA);
        log.map(Self).map_err(|_| RecoveryError::DamagedMetadata)
    }

    pub(super) fn log(&self) -> &GroupLog {
        &self.0
    }

    pub(super) async fn read(&self, key: Vec<u8>) -> io::Result<Option<Bytes>> {
        read_row(&self.0, key).await
    }

    pub(super) async fn marker(&self) -> Result<Option<Marker>, RecoveryError> {
        let row = self.read(RECOVERY.to_vec()).await?;
        Ok(row.map(Marker::decode).transpose()?)
    }

    /// Those of the inventories of this recovery that are stored.
    pub(super) async fn inventories(
        &self,
        marker: &Marker,
    ) -> Result<Vec<Inventory>, RecoveryError> {
        let mut inventories = Vec::new();
        for node in &marker.survivors {
            let row = self.read(inventory_key(marker.founding, *node)).await?;
            inventories.extend(row.map(Inventory::decode).transpose()?);
        }
        Ok(inventories)
    }

    /// The peer addresses at which this node has known the others.
    pub(super) async fn addresses(&self) -> Result<Vec<String>, RecoveryError> {
        let log = self.0.clone();
        let rows = blocking(move || log.rows(all_address_keys(), usize::MAX)).await;
        let rows = rows.map_err(io::Error::other)??.into_iter();
        let addresses = rows.map(|(_, address)| String::from_utf8_lossy(&address).into_owned());
        Ok(addresses.collect())
    }

    /// Replaces the marker and all inventories, atomically.
    pub(super) async fn store(&self, marker: &Marker, inventories: &[Inventory]) -> io::Result<()> {
        let all = all_inventory_keys();
        let mut rows = vec![Row::DeleteRange {
            start: all.start,
            end: all.end,
        }];
        rows.extend(inventories.iter().map(|inventory| Row::Put {
            key: inventory_key(marker.founding, inventory.node),
            value: inventory.encode(),
        }));
        self.write(marker, rows).await
    }

    /// Stores the last step together with `rows`. The inventory of this node stays: another survivor may still need it.
    pub(super) async fn conclude(
        &self,
        marker: &Marker,
        node: NodeId,
        mut rows: Vec<Row>,
    ) -> io::Result<()> {
        let others = marker.survivors.iter().filter(|other| **other != node);
        rows.extend(others.map(|other| Row::Delete {
            key: inventory_key(marker.founding, *other),
        }));
        self.write(marker, rows).await
    }

    async fn write(&self, marker: &Marker, mut rows: Vec<Row>) -> io::Result<()> {
        rows.push(Row::Put {
            key: RECOVERY.to_vec(),
            value: marker.encode(),
        });
        let (done, durable) = completion();
        self.0.write_rows(None, rows, Some(done));
        wait(durable).await
    }
}
