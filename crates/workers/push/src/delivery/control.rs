//! Applies configuration changes, rewinds and redrives.

use std::collections::BTreeMap;

use flotilla_client::{ClientError, Offset, PartitionIndex};

use super::Delivery;
use crate::progress::ledger::{Event, Origin, Source};
use crate::progress::letters::Ranges;
use crate::requests::prepare::{self as requests, Redriven, Topics};

impl Delivery {
    /// Returns false if the subscription was recreated under the same name. The new one has its own progress.
    pub(super) fn on_configured(&mut self) -> bool {
        let subscription = self.config.borrow_and_update().clone();
        if subscription.created_at != self.subscription.created_at {
            return false;
        }
        let is_other_order = subscription.config.ordering != self.subscription.config.ordering;
        self.window.set_max(subscription.config.max_in_flight);
        self.subscription = subscription;
        self.settle_pause();
        self.read_config();
        self.take_requests();
        self.answer_requests();
        if is_other_order && self.surveyed.is_some() {
            self.resume();
        }
        true
    }

    /// Starts new requests, and removes completed ones from the list.
    pub(super) fn take_requests(&mut self) {
        let running = self.ledger.redrive.as_ref().map(|redrive| redrive.number);
        let is_idle = running.is_none() && self.preparing.is_empty() && self.surveyed.is_some();
        let requests = self.subscription.requests.iter();
        let mut carried_out = None;
        for (number, request) in requests.filter(|(_, request)| !request.only_asks()) {
            if *number > self.ledger.last_request {
                if is_idle {
                    let (number, request) = (*number, request.clone());
                    let (topics, redriven) = (self.topics(), self.redriven());
                    self.preparing
                        .spawn(requests::prepare(topics, (number, request), redriven));
                }
                break;
            }
            if running != Some(*number) && self.journal.saved() >= self.completed {
                carried_out = carried_out.or(Some(*number));
            }
        }
        if let Some(number) = carried_out {
            self.remove_request(number);
        }
    }

    /// Removes a request from the list in the metadata, unless another change is in progress. Then it is removed later.
    pub(super) fn remove_request(&mut self, number: u64) {
        if !self.metadata_changes.is_empty() {
            return;
        }
        let (client, name) = (
            self.tools.node_client.clone(),
            self.subscription.name.clone(),
        );
        self.metadata_changes.spawn(async move {
            let admin = client.admin();
            let finished = admin.finish_subscription_request(&name, number).await;
            if let Err(error) = finished {
                tracing::debug!(subscription = %name, number, %error, "the request stays listed for now");
            }
        });
    }

    pub(super) fn topics(&self) -> Topics {
        Topics {
            client: self.tools.node_client.clone(),
            source: self.subscription.topic.clone(),
            dead_letters: self.tools.dead_letters.clone(),
        }
    }

    /// The progress of earlier redrives.
    pub(super) fn redriven(&self) -> Redriven {
        Redriven {
            topic: self.ledger.topics.get(&Origin::DeadLetters).copied(),
            letters: self.ledger.letters.clone(),
        }
    }

    pub(super) fn on_prepared(&mut self, event: Result<Event, ClientError>) {
        match event {
            Ok(Event::Rewind {
                number,
                origin,
                offsets,
            }) => {
                let partitions: Vec<_> = offsets.keys().copied().collect();
                for partition in partitions {
                    self.reader.stop(Source { origin, partition });
                }
                self.rewind(number, origin, offsets);
            }
            Ok(event) => self.change(event),
            Err(error) => {
                self.report
                    .note_failure(format!("cannot carry out a request: {error}"));
            }
        }
        self.read_all();
    }

    /// Moves back to these offsets. Ignores offsets that have not been reached yet.
    pub(super) fn rewind(
        &mut self,
        number: u64,
        origin: Origin,
        mut offsets: BTreeMap<PartitionIndex, Offset>,
    ) {
        offsets.retain(|partition, offset| {
            let partition = *partition;
            *offset < self.ledger.next(Source { origin, partition })
        });
        for (partition, offset) in &offsets {
            let partition = *partition;
            self.forget_from(Source { origin, partition }, *offset);
        }
        self.change(Event::Rewind {
            number,
            origin,
            offsets,
        });
    }

    /// The dead letters of a partition that the redrive delivers.
    pub(super) fn redriven_offsets(&self, partition: PartitionIndex) -> Option<&Ranges> {
        self.ledger.redrive.as_ref()?.offsets(partition)
    }

    /// Whether the redrive delivers a dead letter that was read.
    pub(super) fn is_redriven(&mut self, source: Source, offset: Offset) -> bool {
        let offsets = self.redriven_offsets(source.partition);
        let end = offsets.and_then(Ranges::end).unwrap_or(Offset::new(0));
        let is_redriven = offsets.is_some_and(|offsets| offsets.contains(offset));
        if offset.advance(1) >= end {
            self.reader.stop(source);
            self.skip_to(source, offset.min(end));
        }
        is_redriven
    }

    /// Skips dead letters before `start`, which are past their retention.
    pub(super) fn pass_expired_letters(&mut self, partition: PartitionIndex, start: Offset) {
        let origin = Origin::DeadLetters;
        let source = Source { origin, partition };
        let (offsets, next) = (self.redriven_offsets(partition), self.ledger.next(source));
        if offsets.is_some_and(|offsets| offsets.count_in(next..start) > 0) {
            self.reader.stop(source);
            self.skip_to(source, start);
        }
    }

    pub(super) fn finish_redrive(&mut self) {
        let is_done = |(done, total)| done == total;
        if self.ledger.redriven().is_some_and(is_done) {
            self.reader.stop_all(Origin::DeadLetters);
            self.change(Event::EndRedrive);
        }
    }
}
