//! Writes messages to the dead-letter topic: those that the endpoint has rejected permanently, and those that are
//! about to expire.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_client::admin::DeliveryStepKind;
use flotilla_client::{
    Client, ClientError, ErrorCode, FetchedRecords, Offset, PartitionIndex, Publication, Published,
    TopicName,
};
use flotilla_types::limits::RECORD_BYTES_MAX;
use tokio::time::sleep;

use super::{Delivery, PAUSE};
use crate::backlog::messages::Message;
use crate::dead_letters::dead_letter;
use crate::endpoint::recipient::{Ended, Verdict};
use crate::expiry::marks::{expiring, expiring_by_timestamp, needs_mark};
use crate::progress::ledger::{Event, MessagePlace, OpenMessage, Origin, Source, SourceProgress};
use crate::reading::refetches::fetch_again;
use crate::throttle::window::Health;
use crate::topic::lag::Measured;
use crate::topic::survey::{Survey, TimestampsOfExpiry};

/// Number of partitions in a report whose records can be deleted.
const REPORTED_MAX: usize = 1_000;
/// Expiring messages are not read while more dead letters than this are being written.
const LETTERS_MAX: usize = 100;

/// A dead letter that is being written.
pub(super) struct Letter {
    place: MessagePlace,
    number: u64,
    publication: Publication,
    message: Message,
    reason: String,
    /// How often the topic has refused it.
    refusals: u32,
    stored: Option<Published>,
}

/// Messages before `end`, read because they expire soon.
pub(super) struct Expiring {
    source: Source,
    start: Offset,
    end: Offset,
    fetched: Result<FetchedRecords, ClientError>,
}

impl Delivery {
    /// Writes a dead letter. The message is done only after the dead letter is stored.
    pub(super) fn write_letter(
        &mut self,
        place: MessagePlace,
        open: OpenMessage,
        message: &Message,
        ended: &Ended,
    ) {
        let (topic, now) = (&self.tools.dead_letters, (self.tools.clock)());
        let record = &message.record;
        let letter = dead_letter::write(topic, (record, message.redrives), open, ended, now);
        // The id prevents a duplicate dead letter if a successor repeats the last attempt.
        let id = format!(
            "{:?}/{}/{}/{}/{}",
            place.source.origin,
            place.source.partition,
            place.offset,
            record.timestamp.as_millis(),
            open.first_attempt_ms
        );
        let letter = Letter {
            place,
            number: self.begin(place),
            publication: Publication::new(letter).message_id(&id),
            message: message.clone(),
            reason: ended.reason(),
            refusals: 0,
            stored: None,
        };
        let client = self.tools.node_client.clone();
        self.letters.spawn(send(client, letter));
    }

    pub(super) fn on_letter(&mut self, mut letter: Letter, written: Result<(), ClientError>) {
        let (place, number) = (letter.place, letter.number);
        match written {
            Ok(()) => {
                self.report.note_dead_letter();
                self.record_letter(letter);
                if self.end(place, number) {
                    self.finish(place);
                }
                self.save_expiring();
            }
            Err(_) if self.busy.get(&place) != Some(&number) => {}
            Err(error) => {
                let topic = &self.tools.dead_letters;
                self.report
                    .note_failure(format!("cannot write to {topic}: {error}"));
                let (client, topic) = (self.tools.node_client.clone(), topic.clone());
                // A schema of the topic is not a matter of size.
                let code = error.code();
                let is_refused = code.concerns_a_record() && code != ErrorCode::RecordInvalid;
                if is_refused {
                    letter.refusals += 1;
                    dead_letter::shorten(&mut letter.publication, letter.refusals);
                }
                let raises_limit = is_refused && letter.refusals == 1;
                self.letters.spawn(async move {
                    if raises_limit {
                        raise_limit(&client, &topic).await;
                    }
                    sleep(PAUSE).await;
                    send(client, letter).await
                });
            }
        }
    }

    fn record_letter(&self, letter: Letter) {
        if let Some(stored) = letter.stored {
            let kind = DeliveryStepKind::DeadLetter {
                partition: stored.partition,
                offset: stored.offset,
                reason: letter.reason,
            };
            let message = (letter.place, letter.message.record.as_ref());
            self.recorder.note(message, (self.tools.clock)(), kind);
        }
    }

    /// Records the end offsets of the partitions at regular intervals.
    pub(super) fn mark(&mut self, measured: &Measured) {
        let kept = self.surveyed.as_ref().and_then(Survey::kept);
        if !kept.is_some_and(|kept| needs_mark(&self.ledger.marks, kept, measured.at)) {
            return;
        }
        // Partitions without a leader were not measured. Their latest known ends are still valid.
        let mut ends = BTreeMap::new();
        if let Some((_, earlier)) = self.ledger.marks.last_key_value() {
            ends.clone_from(earlier);
            ends.retain(|partition, _| !measured.high_watermarks.contains_key(partition));
        }
        ends.extend(self.arrivals.missing_in(&measured.high_watermarks));
        ends.extend(&measured.ends);
        if !ends.is_empty() {
            self.change(Event::Mark(measured.at.as_millis(), ends));
        }
    }

    /// The timestamps of expiring messages, if there are unfinished messages from before the first mark.
    pub(super) fn timestamps_of_expiry(&self) -> Option<TimestampsOfExpiry> {
        let kept = self.surveyed.as_ref()?.kept()?;
        let (_, ends) = self.ledger.marks.first_key_value()?;
        self.first_expiring(ends)?;
        expiring_by_timestamp(&self.ledger.marks, kept, (self.tools.clock)())
    }

    /// Reads messages that are about to expire, even while the subscription is paused.
    pub(super) fn save_expiring(&mut self) {
        let Some(survey) = &self.surveyed else {
            return;
        };
        if !self.expiring.is_empty() || self.letters.len() > LETTERS_MAX {
            return;
        }
        let now = (self.tools.clock)();
        let kept = survey.kept();
        let marked = kept.and_then(|kept| expiring(&self.ledger.marks, kept, now));
        let first = marked
            .and_then(|ends| self.first_expiring(ends))
            .or_else(|| self.first_expiring(&survey.expiring))
            .or_else(|| self.first_expiring(&survey.forced))
            .or_else(|| {
                // They would not be delivered before they are deleted.
                let is_stuck = self.is_paused() || self.window.is_open();
                is_stuck.then(|| self.first_expiring(&survey.surplus))?
            });
        if let Some((source, start, end)) = first {
            let (client, topic) = (self.tools.client.clone(), self.subscription.topic.clone());
            self.expiring.spawn(async move {
                let fetched = fetch_again(&client, topic, source.partition, start).await;
                Expiring {
                    source,
                    start,
                    end,
                    fetched,
                }
            });
        }
    }

    /// The offsets before which records can be deleted because of their size: all messages before them are finished.
    pub(super) fn saved_before(&self) -> BTreeMap<PartitionIndex, Offset> {
        let surplus = self.surveyed.iter().flat_map(|survey| &survey.surplus);
        let saved = surplus.map(|(partition, end)| {
            let source = Source {
                origin: Origin::Topic,
                partition: *partition,
            };
            let progress = self.ledger.progress(source);
            let first = progress.map_or(Offset::new(0), SourceProgress::first_unfinished);
            let saved = first.min(*end);
            (saved < *end, *partition, saved)
        });
        let mut saved: Vec<_> = saved.collect();
        // The others follow when these are deleted.
        saved.sort_unstable();
        let reported = saved.into_iter().take(REPORTED_MAX);
        reported
            .map(|(_, partition, saved)| (partition, saved))
            .collect()
    }

    /// Finds a partition with unfinished messages before its offset in `ends`. Returns the first of them and this
    /// offset.
    fn first_expiring(
        &self,
        ends: &BTreeMap<PartitionIndex, Offset>,
    ) -> Option<(Source, Offset, Offset)> {
        let mut ends = ends.iter();
        // One without a leader must not hold up the others.
        ends.find_map(|(partition, end)| {
            if !self.readable.contains(partition) {
                return None;
            }
            let source = Source {
                origin: Origin::Topic,
                partition: *partition,
            };
            Some((source, self.first_idle(source, *end)?, *end))
        })
    }

    /// The first message before `end` that is neither finished nor being sent.
    fn first_idle(&self, source: Source, end: Offset) -> Option<Offset> {
        let progress = self.ledger.progress(source).into_iter();
        let open = progress.flat_map(|progress| progress.open.range(..end));
        let mut idle = open.map(|(offset, _)| *offset).filter(|offset| {
            let offset = *offset;
            !self.busy.contains_key(&MessagePlace { source, offset })
        });
        let next = self.ledger.next(source);
        idle.next()
            .or_else(|| Some(next).filter(|next| *next < end))
    }

    pub(super) fn on_expiring(&mut self, expiring: Expiring) {
        let Expiring {
            source,
            start,
            end,
            fetched,
        } = expiring;
        let fetched = match fetched {
            // The partition was rewound in the meantime.
            _ if start > self.ledger.next(source) => return,
            Ok(fetched) => fetched,
            Err(error) => {
                return self
                    .report
                    .note_failure(format!("cannot read the topic: {error}"));
            }
        };
        let ended = Ended {
            verdict: Verdict::DeadLetter,
            health: Health::Refuses,
            status: None,
            detail: "expired: the message was about to outlive the retention of its topic"
                .to_owned(),
        };
        self.drop_gone(source, &fetched);
        let first = fetched.records.first();
        let gone_to = first.map_or(fetched.next, |record| record.offset);
        let gone_to = gone_to
            .max(fetched.log_start)
            .min(end.max(fetched.log_start));
        if gone_to > self.ledger.next(source) {
            // Otherwise, a partition without records would be looked at for ever.
            self.reader.stop(source);
            self.skip_to(source, gone_to);
        }
        for record in fetched.records {
            let place = MessagePlace {
                source,
                offset: record.offset,
            };
            if place.offset >= end {
                break;
            }
            if place.offset >= self.ledger.next(source) {
                // Prevents the reader from returning the message again.
                self.reader.stop(source);
                self.skip_to(source, place.offset);
                self.ledger.read(place);
            }
            if let Some(open) = self.ledger.open(place)
                && !self.busy.contains_key(&place)
            {
                let message = Message {
                    record: Arc::new(record),
                    redrives: 0,
                };
                if self.keeps_expiring(place, &message) {
                    self.write_letter(place, open, &message, &ended);
                }
            }
        }
        self.read_on(source);
    }
}

/// The limit of the source may have been raised since the dead-letter topic was created.
async fn raise_limit(client: &Client, topic: &TopicName) {
    let set = [("max_record_bytes".to_owned(), RECORD_BYTES_MAX.to_string())];
    let admin = client.admin();
    if let Err(error) = admin.alter_topic(topic, set.into(), Vec::new()).await {
        tracing::warn!(%topic, %error, "cannot raise the size limit of a dead-letter topic");
    }
}

async fn send(client: Client, mut letter: Letter) -> (Letter, Result<(), ClientError>) {
    let written = client.publish(vec![letter.publication.clone()]).await.pop();
    let written = written.transpose().map(|stored| letter.stored = stored);
    (letter, written)
}
