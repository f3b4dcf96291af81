//! Applies the conditions of a search on a background thread, for a limited time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_client::ConsumerRecord;
use flotilla_codec::Schemas;
use flotilla_compute::{Place, Share, is_abandoned};
use tokio::sync::Mutex;

use super::conditions::{Conditions, FoundRecordBody, Verdict};
use crate::problem::Problem;
use crate::routes::records::decoding::{DecodedRecord, RecordDecoder};

/// A request fails when its conditions have taken this long.
const SELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Uses one thread at a time, however many partitions are searched.
pub(super) struct Selector {
    work: Arc<Mutex<Work>>,
    decoder: Option<RecordDecoder>,
    share: Share,
}

struct Work {
    conditions: Conditions,
    spent: Duration,
    /// The thread can outlive its request by a moment, and counts as a search until it ends.
    _place: Place,
}

#[derive(Default)]
pub(super) struct Selection {
    pub(super) hits: Vec<Hit>,
    /// Offsets, with the reasons.
    pub(super) undecided: Vec<(u64, String)>,
    /// The time that it took to select them.
    pub(super) spent: Duration,
}

pub(super) struct Hit {
    pub(super) offset: u64,
    pub(super) timestamp_ms: i64,
    pub(super) bytes: usize,
    pub(super) body: FoundRecordBody,
}

impl Selector {
    pub(super) fn new(
        conditions: Conditions,
        decoder: Option<RecordDecoder>,
        place: Place,
        share: Share,
    ) -> Self {
        let work = Work {
            conditions,
            spent: Duration::ZERO,
            _place: place,
        };
        Self {
            work: Arc::new(Mutex::new(work)),
            decoder,
            share,
        }
    }

    /// The first `count_max` records that meet the conditions.
    pub(super) async fn select(
        &self,
        mut records: Vec<ConsumerRecord>,
        count_max: usize,
    ) -> Result<Selection, Problem> {
        let mut selection = Selection::default();
        while !records.is_empty() && selection.hits.len() < count_max {
            // Scans take turns, so that they do not all read the same schema.
            let mut work = Arc::clone(&self.work).lock_owned().await;
            let began = Instant::now();
            let (schemas, rest) = match &self.decoder {
                Some(decoder) => {
                    let (schemas, count) = decoder.load(&records).await;
                    (Some(schemas), records.split_off(count))
                }
                None => (None, Vec::new()),
            };
            if !rest.is_empty() {
                // Each of these records can name another schema.
                work.spent += began.elapsed();
                selection.spent += began.elapsed();
            }
            let round = std::mem::replace(&mut records, rest);
            let selected = flotilla_compute::run(&self.share, move || {
                work.select(round, schemas.as_ref(), count_max, &mut selection)?;
                Ok::<_, Problem>(selection)
            });
            selection = selected.await??;
        }
        Ok(selection)
    }
}

impl Work {
    fn select(
        &mut self,
        records: Vec<ConsumerRecord>,
        schemas: Option<&Schemas>,
        count_max: usize,
        selection: &mut Selection,
    ) -> Result<(), Problem> {
        let began = Instant::now();
        for record in records {
            if selection.hits.len() == count_max || is_abandoned() {
                break;
            }
            if self.spent + began.elapsed() > SELECTION_TIMEOUT {
                return Err(too_slow());
            }
            let offset = record.offset.get();
            let timestamp_ms = record.timestamp.as_millis();
            let decoded = match schemas {
                Some(schemas) => DecodedRecord::new(record, schemas),
                None => DecodedRecord::plain(record),
            };
            match self.conditions.judge(&decoded)? {
                Verdict::Match => {
                    let (body, bytes) = FoundRecordBody::new(decoded);
                    selection.hits.push(Hit {
                        offset,
                        timestamp_ms,
                        bytes,
                        body,
                    });
                }
                Verdict::Undecided(reason) => selection.undecided.push((offset, reason)),
                Verdict::NoMatch => {}
            }
        }
        let spent = began.elapsed();
        self.spent += spent;
        selection.spent += spent;
        Ok(())
    }
}

fn too_slow() -> Problem {
    Problem::invalid(format!(
        "the conditions have taken more than {} s in one request: simplify the filter, or search one partition at a time",
        SELECTION_TIMEOUT.as_secs()
    ))
}
