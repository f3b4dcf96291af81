//! Producers: idempotent ones, producers with message IDs, and producers with neither.

use flotilla_batch::BatchProducer;
use flotilla_checker::history::{
    Offset, Place, Produce, Produced, ProducerEpoch as Epoch, ProducerId as Id, ProducerStamp,
    RecordValue, SentRecord, Sequence as Number,
};
use flotilla_state::partition::IdentifiedRecord;
use flotilla_types::{MessageId, ProducerEpoch, ProducerId, RaftGroupId, Sequence};
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::{ClientContext, Guess, named, some_partition};
use crate::calls::{Request, Response};
use crate::record::{Process, batch, key_of, produce};

const DELAY_MS: u64 = 60;
const RECORDS_MAX: usize = 4;
/// Maximum number of attempts to send a batch.
const ATTEMPTS: u32 = 12;
const AGAIN_ONE_IN: u32 = 6;
/// Deduplication window of message IDs, longer than any difference between clocks. Milliseconds.
pub(crate) const WINDOW_MS: u32 = 3 * 3_600_000;

fn some_values(field: &mut ClientContext, process: &mut Process) -> Vec<RecordValue> {
    let count = field.rng.random_range(1..=RECORDS_MAX);
    (0..count).map(|_| process.next_value()).collect()
}

pub(super) fn places(appended: &flotilla_raft::Appended) -> Produced {
    let count = appended.end_offset.get() - appended.base_offset.get();
    let produced = Produced::from(
        Offset::new(appended.base_offset.get()),
        usize::try_from(count).unwrap_or(usize::MAX),
    );
    if appended.duplicate {
        produced.again()
    } else {
        produced
    }
}

/// Sends one batch at a time, and retries it until its result is known. If a batch fails, a new producer continues.
pub(super) async fn idempotent(mut field: ClientContext, group: RaftGroupId) {
    while !field.is_over() {
        let mut process = field.process();
        let id = u64::from(process.number().get()) + 1;
        let mut guess = Guess::new(&mut field);
        let mut sequence = 0;
        loop {
            field.pause(DELAY_MS).await;
            if field.is_over() {
                return;
            }
            let values = some_values(&mut field, &mut process);
            let producer = BatchProducer {
                id: ProducerId::new(id),
                epoch: ProducerEpoch::new(0),
                base_sequence: Sequence::new(sequence),
            };
            if !send_until_acknowledged(&mut field, &mut guess, &process, group, producer, &values)
                .await
            {
                break;
            }
            sequence += u32::try_from(values.len()).unwrap_or(u32::MAX);
        }
    }
}

/// Sends a batch until it is acknowledged. Returns false if it failed or its result is unknown.
async fn send_until_acknowledged(
    field: &mut ClientContext,
    guess: &mut Guess,
    process: &Process,
    group: RaftGroupId,
    producer: BatchProducer,
    values: &[RecordValue],
) -> bool {
    let stamp = ProducerStamp {
        id: Id::new(producer.id.get()),
        epoch: Epoch::new(producer.epoch.get().into()),
        base_sequence: Number::new(producer.base_sequence.get().into()),
    };
    let request = produce(group, values).stamped(stamp);
    let pending = process.begin(request);
    let mut is_known_unsent = true;
    for _ in 0..ATTEMPTS {
        let request = Request::Append(group, batch(group, values, Some(producer)));
        match field.ask(guess.0, request).await {
            Some(Response::Appended(appended)) => {
                pending.ok(places(&appended));
                return true;
            }
            Some(Response::Refused { leader, .. }) => {
                guess.correct(field, leader);
                field.pause(100).await;
            }
            Some(Response::Rejected(rejection)) => {
                let reason = rejection.to_string();
                if is_known_unsent {
                    pending.failed(&reason)
                } else {
                    pending.unknown(&reason)
                }
                return false;
            }
            Some(_) | None => {
                is_known_unsent = false;
                guess.correct(field, None);
            }
        }
    }
    if is_known_unsent {
        pending.failed("nobody took it")
    } else {
        pending.unknown("gave up")
    }
    false
}

/// Sends each record once, without retries.
pub(super) async fn plain(mut field: ClientContext) {
    let mut process = field.process();
    let mut guess = Guess::new(&mut field);
    while !field.is_over() {
        field.pause(DELAY_MS).await;
        let group = some_partition(&mut field);
        let values = some_values(&mut field, &mut process);
        let pending = process.begin(produce(group, &values));
        match field
            .ask(guess.0, Request::Append(group, batch(group, &values, None)))
            .await
        {
            Some(Response::Appended(appended)) => pending.ok(places(&appended)),
            Some(Response::Refused { reason, leader }) => {
                pending.failed(&reason);
                guess.correct(&mut field, leader);
            }
            Some(Response::Rejected(rejection)) => pending.failed(&rejection.to_string()),
            Some(_) | None => pending.unknown("no answer"),
        }
    }
}

/// Sends records with message IDs, and retries each one until it is known to be stored.
pub(super) async fn identified(mut field: ClientContext) {
    let mut process = field.process();
    let mut sent = Vec::new();
    while !field.is_over() {
        field.pause(DELAY_MS).await;
        // Sometimes resend an old record, like a client that missed the acknowledgement.
        let old = field.rng.random_ratio(1, AGAIN_ONE_IN);
        let (group, value) = match sent.choose(&mut field.rng) {
            Some(old_one) if old => *old_one,
            _ => (some_partition(&mut field), process.next_value()),
        };
        sent.push((group, value));
        let name = format!("id-{value}");
        let Ok(id) = MessageId::of(&name) else { return };
        let request = Produce {
            partition: named(group),
            records: vec![SentRecord {
                value,
                message_id: Some(name),
                key: key_of(group, value),
            }],
            producer: None,
            guard: None,
            expected_offset: None,
        };
        let pending = process.begin(request);
        match send_identified(&mut field, group, value, id).await {
            Some(place) => pending.ok(Produced {
                places: vec![place],
            }),
            None => pending.unknown("gave up"),
        }
    }
}

async fn send_identified(
    field: &mut ClientContext,
    group: RaftGroupId,
    value: RecordValue,
    id: MessageId,
) -> Option<Place> {
    let mut guess = Guess::new(field);
    let ids = vec![IdentifiedRecord { position: 0, id }];
    // Some records are resent although they are known to be stored.
    let mut again = field.rng.random_bool(0.2);
    for _ in 0..ATTEMPTS {
        let batch = batch(group, &[value], None);
        let request = Request::AppendIdentified(group, batch, WINDOW_MS, ids.clone());
        let place = match field.ask(guess.0, request).await {
            Some(Response::Appended(appended)) => Place {
                offset: Offset::new(appended.base_offset.get()),
                is_duplicate: false,
            },
            Some(Response::Known(known)) => Place {
                offset: Offset::new(known.first()?.offset.get()),
                is_duplicate: true,
            },
            Some(Response::Refused { leader, .. }) => {
                guess.correct(field, leader);
                field.pause(100).await;
                continue;
            }
            Some(_) | None => {
                guess.correct(field, None);
                continue;
            }
        };
        if !std::mem::take(&mut again) {
            return Some(place);
        }
    }
    None
}
