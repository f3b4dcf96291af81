//! Decodes messages with the schemas of the registry, for the filter and for delivery as JSON.
//!
//! A message that needs decoding takes this way instead of `filtering`, and is filtered here. Due messages collect while one batch
//! is in the pool of `flotilla-compute`. A message that cannot be decoded is never acknowledged: it becomes a dead letter if it is
//! the cause, and waits otherwise.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_compute::Panicked;
use flotilla_selection::{BATCH_RECORDS_MAX, Decider, Decision, Rules};
use flotilla_worker::Tasks;

use crate::backlog::{Message, Operation};
use crate::progress::{Ledger, MessagePlace};

pub(crate) struct Batches {
    decider: Decider,
    waiting: Vec<(Operation, Message)>,
    /// At most one, so that messages keep their order.
    tasks: Tasks<Batch>,
    /// The messages that wait for a schema, and why the latest of them does.
    held: BTreeSet<MessagePlace>,
    cause: String,
}

/// The result of one computation.
pub(crate) struct Batch {
    /// The rules at its start.
    pub(crate) rules: Rules,
    pub(crate) messages: Vec<(Operation, Message)>,
    /// About the first messages. The others are due again.
    pub(crate) decisions: Result<Vec<Decision>, Panicked>,
}

impl Batches {
    pub(crate) fn new(decider: Decider) -> Self {
        Self {
            decider,
            waiting: Vec::new(),
            tasks: Tasks::new(),
            held: BTreeSet::new(),
            cause: String::new(),
        }
    }

    /// Adds a busy message to the next batch.
    pub(crate) fn add(&mut self, operation: Operation, message: Message) {
        self.waiting.push((operation, message));
    }

    pub(crate) fn is_full(&self) -> bool {
        self.waiting.len() >= BATCH_RECORDS_MAX
    }

    /// Starts the next batch, unless one is running.
    pub(crate) fn start(&mut self, rules: &Rules) {
        if self.waiting.is_empty() || !self.tasks.is_empty() {
            return;
        }
        let messages = std::mem::take(&mut self.waiting);
        let decider = self.decider.clone();
        let rules = rules.clone();
        self.tasks.spawn(async move {
            let records = messages
                .iter()
                .map(|(_, message)| Arc::clone(&message.record));
            let records: Vec<_> = records.collect();
            let decisions = decider.decide_first(&rules, &records).await;
            Batch {
                rules,
                messages,
                decisions,
            }
        });
    }

    /// The next result, or `None` if no batch is running. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Batch> {
        self.tasks.join_next().await
    }

    pub(crate) fn hold(&mut self, place: MessagePlace, cause: String) {
        self.held.insert(place);
        self.cause = cause;
    }

    pub(crate) fn release(&mut self, place: MessagePlace) {
        self.held.remove(&place);
    }

    pub(crate) fn release_all(&mut self) {
        self.held.clear();
    }

    /// Releases the messages that have expired or were skipped.
    pub(crate) fn tidy(&mut self, ledger: &Ledger) {
        self.held.retain(|place| ledger.open(*place).is_some());
    }

    pub(crate) fn held_count(&self) -> usize {
        self.held.len()
    }

    /// Why messages wait for a schema, while some do.
    pub(crate) fn failure(&self) -> Option<&str> {
        (!self.held.is_empty()).then_some(&self.cause)
    }
}
