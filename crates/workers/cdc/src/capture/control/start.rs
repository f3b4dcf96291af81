//! Carries out a change of the offset, or `slot.adopt`, when a capture starts.
//!
//! A failure at any point repeats all of it, before a record has been written.

use flotilla_cdc_config::CopyMode;
use flotilla_client::admin::{ConnectorDescription, ConnectorOffset, OffsetChange};
use flotilla_postgres::{Lsn, quote_literal};

use super::identity::Identities;
use super::update;
use crate::capture::new_tables::full_copy_event;
use crate::capture::opening::{Adoption, SlotOpener};
use crate::capture::progress_log::ProgressLog;
use crate::capture::proof::TableProof;
use crate::error::CaptureError;
use crate::lifecycle::SlotCheck;
use crate::progress::WrittenPart;

/// Opens the slot. Tables get their replica identity before that, because one without a key cannot be published until then.
pub(in crate::capture) async fn open_slot(
    opener: &mut SlotOpener<'_>,
    connector: &ConnectorDescription,
    change: Option<OffsetChange>,
    progress: &mut ProgressLog,
    tables: &mut TableProof,
) -> Result<Identities, CaptureError> {
    let client = opener.partitions.client.clone();
    let slot = SlotCheck {
        client: &client,
        session: opener.session,
        settings: opener.settings,
        connector: &connector.name,
        is_first_slot: !progress.current().own_slot().is_own,
    };
    let start = Start::prepare(slot, change, progress).await?;
    let mut identities = Identities::new();
    identities.set(opener.session, opener.settings).await?;
    opener.starts_again = start.reset();
    Box::pin(opener.open(connector, progress, tables, start.adoption())).await?;
    start.finish(progress).await?;
    Ok(identities)
}

/// The steps before and after the opening of the slot.
struct Start<'a> {
    slot: SlotCheck<'a>,
    /// It may have been carried out by a capture that could not mark it as finished.
    change: Option<OffsetChange>,
    kind: Kind,
}

enum Kind {
    Continue,
    Reset(u64),
    Adopt(Option<ConnectorOffset>),
}

impl<'a> Start<'a> {
    /// Checks a slot that is to be adopted. It may have changed since its offset was accepted.
    async fn prepare(
        slot: SlotCheck<'a>,
        change: Option<OffsetChange>,
        progress: &mut ProgressLog,
    ) -> Result<Self, CaptureError> {
        let current = progress.current();
        let is_new = |change: &&OffsetChange| change.number > current.control.last_offset_change;
        let new = change.as_ref().filter(is_new);
        let kind = match (new, new.and_then(|change| change.offset.clone())) {
            (_, Some(offset)) => Kind::Adopt(Some(offset)),
            _ if slot.settings.lifecycle.adopts_slot && current.slot == 0 => Kind::Adopt(None),
            (Some(change), None) => Kind::Reset(change.number),
            (None, None) => Kind::Continue,
        };
        let start = Self { slot, change, kind };
        if let Kind::Adopt(offset) = &start.kind {
            // Otherwise two connectors could both find that the slot belongs to nobody.
            if !start.lock("pg_try_advisory_lock").await? {
                let name = &start.slot.settings.slot;
                let reason = format!("another connector is taking over replication slot {name}");
                return Err(CaptureError::Transient(reason));
            }
            start.slot.run(offset.as_ref()).await?;
            let copies = offset.is_none() && start.slot.settings.copy != CopyMode::Never;
            update(progress, |control| control.owes_copy = copies);
        }
        Ok(start)
    }

    fn adoption(&self) -> Option<Adoption> {
        let Kind::Adopt(offset) = &self.kind else {
            return None;
        };
        Some(Adoption {
            offset: offset.as_ref().map(|offset| Lsn::new(offset.lsn)),
            request: 0,
        })
    }

    /// The number of a request to start as a new connector would.
    fn reset(&self) -> Option<u64> {
        match self.kind {
            Kind::Reset(number) => Some(number),
            Kind::Continue | Kind::Adopt(_) => None,
        }
    }

    /// After the slot has been opened.
    async fn finish(self, progress: &mut ProgressLog) -> Result<(), CaptureError> {
        if progress.current().control.owes_copy {
            let copied = Vec::from_iter(progress.current().copied.iter().cloned());
            if self.reset().is_none() {
                progress.apply(full_copy_event(self.slot.settings, copied, 0));
            }
            update(progress, |control| control.owes_copy = false);
        }
        if let (Some(change), Kind::Reset(_) | Kind::Adopt(_)) = (&self.change, &self.kind) {
            let slot = progress.current().slot;
            let part = change.offset.as_ref().and_then(|offset| offset.transaction);
            update(progress, |control| {
                control.last_offset_change = change.number;
                control.written = part.map(|part| WrittenPart {
                    slot,
                    transaction: part.id,
                    lsn: part.lsn,
                    changes: part.changes,
                });
            });
        }
        progress.save_all().await?;
        if matches!(self.kind, Kind::Adopt(_)) {
            self.lock("pg_advisory_unlock").await?;
        }
        if let Some(change) = &self.change {
            let (admin, name) = (self.slot.client.admin(), self.slot.connector);
            admin.finish_connector_request(name, change.number).await?;
        }
        Ok(())
    }

    /// Calls a function with the advisory lock of the slot. After an error, the end of the session releases it.
    async fn lock(&self, function: &str) -> Result<bool, CaptureError> {
        let key = quote_literal(&format!("flotilla slot {}", self.slot.settings.slot));
        let query = format!("SELECT {function}(hashtextextended({key}, 0))");
        let row = self.slot.session.row(&query).await?;
        Ok(row.is_some_and(|row| row.is_true(0)))
    }
}
