//! Stores facts about replicas that must outlive the data of the replica. They are rows of the metadata group.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_storage::Row;
use flotilla_types::RaftGroupId;
use futures::future::BoxFuture;

use super::{OpenGroupError, RaftNode};
use crate::codec::{DecodeError, decode_log_id, encode_log_id};
use crate::log_store::{completion, wait};
use crate::machine::read_row;
use crate::replica::Replica;
use crate::rows::{DELETION_CLOCK, exclusion_key};
use crate::type_config::RaftLogId;

impl RaftNode {
    /// The value that is stored for a group, by this process or an earlier one.
    pub(super) async fn stored_value<T>(
        &self,
        id: RaftGroupId,
        key: Vec<u8>,
        decode: impl FnOnce(Bytes) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, OpenGroupError> {
        let notes = self
            .storage
            .group(RaftGroupId::METADATA)
            .map_err(|source| OpenGroupError::Storage { group: id, source })?;
        let unreadable = |reason: String| OpenGroupError::Recovery { group: id, reason };
        let row = read_row(&notes, key)
            .await
            .map_err(|error| unreadable(error.to_string()))?;
        let stored = row.map(decode).transpose();
        stored.map_err(|error| unreadable(error.to_string()))
    }

    /// Stores or deletes a value durably.
    pub(super) async fn store_durably(&self, key: Vec<u8>, value: Option<Bytes>) -> io::Result<()> {
        let row = match value {
            Some(value) => Row::Put { key, value },
            None => Row::Delete { key },
        };
        let notes = self
            .storage
            .group(RaftGroupId::METADATA)
            .map_err(io::Error::other)?;
        let (done, durable) = completion();
        notes.write_rows(None, vec![row], Some(done));
        wait(durable).await
    }

    /// Stores a row without waiting for it. It becomes durable soon. If a crash loses it, the node learns the fact
    /// again.
    pub(super) fn note(&self, row: Row) {
        match self.storage.group(RaftGroupId::METADATA) {
            Ok(notes) => notes.write_rows(None, vec![row], Some(Box::new(|_| ()))),
            Err(error) => {
                tracing::warn!(%error, "cannot store information about other nodes")
            }
        }
    }

    /// Stores the state of the broker's deletion clock for the next start.
    pub fn note_deletion_clock(&self, value: Bytes) {
        let key = DELETION_CLOCK.to_vec();
        self.note(Row::Put { key, value });
    }

    pub fn stored_deletion_clock(&self) -> BoxFuture<'_, Result<Option<Bytes>, OpenGroupError>> {
        Box::pin(self.stored_value(RaftGroupId::METADATA, DELETION_CLOCK.to_vec(), Ok))
    }

    /// Called before a replica is emptied. `by` is the log ID of the membership that no longer contains it. See
    /// [`Exclusion`](crate::group::Exclusion).
    pub(super) async fn store_exclusion(&self, id: RaftGroupId, by: RaftLogId) -> io::Result<()> {
        self.store_durably(exclusion_key(id), Some(encode_log_id(&by)))
            .await
    }

    pub(super) async fn stored_exclusion(
        &self,
        id: RaftGroupId,
    ) -> Result<Option<RaftLogId>, OpenGroupError> {
        self.stored_value(id, exclusion_key(id), decode_log_id)
            .await
    }

    /// Ends the exclusion of a replica when its log contains a newer membership.
    pub(super) async fn end_exclusion(&self, replica: &Replica) {
        let group = replica.group();
        if !group.exclusion.holds() || !group.exclusion.end_by(&group.effective_membership()) {
            return;
        }
        let now = self.groups.get(group.id);
        if !now.is_some_and(|now| Arc::ptr_eq(&now.group().exclusion, &group.exclusion)) {
            // The stored row may belong to a later exclusion of the replica.
            return;
        }
        // If the row cannot be deleted, the next start detects that the exclusion has ended.
        if let Err(error) = self.store_durably(exclusion_key(group.id), None).await {
            tracing::warn!(group = %group.id, %error, "cannot delete an exclusion that has ended");
        }
    }
}
