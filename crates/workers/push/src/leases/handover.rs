//! Carries leases to the next owner of a queue, so that neither a restart nor a crash repeats a long job.
//!
//! The ledger has the leases, but not their messages. The next owner reads these again before it offers any message or takes
//! a call. If that takes long, only the leases of unread messages go on waiting.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::Timestamp;
use tokio::time::{Instant, timeout_at};

use super::holdings::Holdings;
use super::lease::Lease;
use super::leased_records::{LeasedRecords, RecordReader};
use super::receipt::Receipt;
use super::terms::Terms;
use crate::backlog::{Backlog, Message};
use crate::context::Context;
use crate::progress::{Grant, LeaseState, Ledger, MessagePlace};
use crate::reading::Reading;

/// How long all calls wait for the messages.
const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Inherited {
    /// The leases that are not adopted yet.
    places: BTreeSet<MessagePlace>,
    reader: Option<RecordReader>,
    /// Set while all calls wait. No lease starts meanwhile, because it could not be renewed.
    awaited_until: Option<Instant>,
    found: LeasedRecords,
}

impl Inherited {
    pub(super) fn new(ledger: &Ledger) -> Self {
        Self {
            places: ledger.leases.keys().copied().collect(),
            reader: None,
            awaited_until: (!ledger.leases.is_empty()).then(|| Instant::now() + TIMEOUT),
            found: Vec::new(),
        }
    }

    pub(super) fn is_awaited(&self) -> bool {
        self.awaited_until.is_some()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.places.is_empty()
    }

    pub(super) fn is_unread(&self, receipt: Receipt, ledger: &Ledger) -> bool {
        self.places.contains(&receipt.place)
            && ledger
                .leases
                .get(&receipt.place)
                .is_some_and(|lease| lease.nonce == receipt.nonce)
    }

    /// Starts to read the messages, unless that has begun.
    pub(super) fn start(&mut self, context: &Arc<Context>) {
        if self.reader.is_none() && !self.places.is_empty() {
            self.reader = Some(RecordReader::new(Arc::clone(context), &self.places));
        }
    }

    /// `None` if nothing is being read. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<LeasedRecords> {
        let Some(deadline) = self.awaited_until else {
            return self.reader.as_mut()?.next().await;
        };
        let reading = async {
            let Some(reader) = &mut self.reader else {
                return pending::<()>().await;
            };
            while let Some(records) = reader.next().await {
                self.found.extend(records);
            }
        };
        // Later calls return the rest.
        let _ = timeout_at(deadline, reading).await;
        self.awaited_until = None;
        Some(std::mem::take(&mut self.found))
    }

    pub(super) fn on_read(
        &mut self,
        records: LeasedRecords,
        holdings: &mut Holdings,
        reading: &Reading,
        backlog: &mut Backlog,
        terms: Terms,
    ) {
        for (place, record) in records {
            if let Some(record) = record {
                let message = reading.message(record, place.source.origin);
                self.adopt(place, &message, holdings, reading, backlog, terms);
            }
            self.places.remove(&place);
        }
        self.places
            .retain(|place| backlog.ledger().leases.contains_key(place));
        if self.places.is_empty() {
            self.reader = None;
            let mut saved = backlog.ledger().leases.clone();
            saved.retain(|&place, lease| {
                terms.can_save
                    && holdings.knows(Receipt {
                        place,
                        nonce: lease.nonce,
                    })
            });
            backlog.progress_mut().replace_leases(saved);
        }
    }

    /// Continues the lease of a message, and returns whether it has one. The lease starts again, because nobody could renew it.
    pub(super) fn adopt(
        &mut self,
        place: MessagePlace,
        message: &Message,
        holdings: &mut Holdings,
        reading: &Reading,
        backlog: &mut Backlog,
        terms: Terms,
    ) -> bool {
        if !self.places.remove(&place) || backlog.pending_letter(place).is_some() {
            return false;
        }
        let ledger = backlog.ledger();
        let Some((handed, open)) = ledger.leases.get(&place).cloned().zip(ledger.open(place))
        else {
            return false;
        };
        let unknown = Grant {
            attempt: open.sent_count() + 1,
            ..Grant::default()
        };
        let (state, grant) = handed.details.unwrap_or((LeaseState::Held, unknown));
        backlog.restore_leased(place, message.clone());
        let operation = backlog.begin_lease(place);
        if state == LeaseState::Expired {
            backlog.end(operation);
            reading.requeue(place, open.due_ms, backlog);
            backlog.evict_if_full(place);
        }
        let lease = Lease {
            operation,
            message: message.clone(),
            grant,
            state,
            nonce: handed.nonce,
            worker: handed.worker.into(),
            leased_at: Timestamp::from_millis(handed.leased_ms),
            expires: terms.expiry(),
        };
        holdings.insert(lease, backlog, terms);
        true
    }
}

/// Saves all leases in an orderly move.
pub(super) fn save_all(holdings: &Holdings, backlog: &mut Backlog, terms: Terms) {
    let mut saved = backlog.ledger().leases.clone();
    let held = holdings.held().iter();
    saved.extend(held.map(|lease| (lease.place(), lease.handed(lease.state, terms))));
    backlog.progress_mut().replace_leases(saved);
}
