//! The damage of a replica that has too few peers to be rebuilt. It ends when the damaged entries are purged.

use std::collections::BTreeSet;

use flotilla_types::{LogIndex, Timestamp};
use futures::future::BoxFuture;

use super::source::Source;
use super::{AppendError, Partition};
use crate::positions::{ReadError, damaged, first_unpurged};

impl Partition {
    /// The last entry that is known to be damaged.
    pub fn damaged_entry(&self) -> Option<LogIndex> {
        if !self.cell.serves_with_damage() {
            return None;
        }
        self.group.log.last_damaged()
    }

    /// Whether the records have left this entry, so that all replicas purge it.
    pub fn has_released(&self, index: LogIndex) -> bool {
        self.cell.purge_point() >= Some(index) || first_unpurged(&self.group.log) > index
    }

    /// Closes the open interval if it has this entry, so that its records can be offloaded.
    pub async fn close_interval_with(
        &self,
        index: LogIndex,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        if self
            .cell
            .with_state(|state| state.is_in_open_interval(index))
        {
            self.close_interval_from(1, now).await?;
        }
        Ok(())
    }

    /// Reads the records of this entry and of all others that are known to be damaged, from whatever copy has them.
    pub fn read_copies_of(&self, index: LogIndex) -> BoxFuture<'_, Result<(), ReadError>> {
        Box::pin(async move {
            let log = &self.group.log;
            let places: BTreeSet<_> = log.damaged_places().into_iter().chain([index]).collect();
            for index in places
                .into_iter()
                .filter(|place| *place >= first_unpurged(log))
            {
                let Some(entries) = damaged::damage_at(log, &self.cell, index).await? else {
                    continue;
                };
                for offsets in damaged::offsets_around(log, &self.cell, entries).await? {
                    let mut source = Source::new(log, &self.cell, offsets);
                    while !source.next().await?.is_empty() {}
                }
            }
            Ok(())
        })
    }

    /// Waits until this replica has applied the entry, or has stopped.
    pub async fn wait_applied(&self, index: LogIndex) {
        let mut published = self.cell.watch();
        let _ = published.wait_for(|now| now.applied >= Some(index)).await;
    }
}
