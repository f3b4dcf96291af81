//! Loads the schemas of some records, and then decodes and filters them in one computation.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::internal::compute_share;
use flotilla_client::{Client, ConsumerRecord, TopicName};
use flotilla_codec::{Decoder, Part, SchemaKey, Schemas};
use flotilla_compute::{Panicked, Share, is_abandoned};
use flotilla_types::SchemaId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::evaluation::evaluate;
use crate::key_subject::{KeySubject, KeySubjectLookup};
use crate::{Decision, Rules};

/// A computation has at most this many records. It ends early after so much JSON or time.
pub const BATCH_RECORDS_MAX: usize = 256;
const BATCH_JSON_BYTES: usize = 4 << 20;
const BATCH_TIME: Duration = Duration::from_millis(50);
const RECENT_SCHEMAS_MAX: usize = 16;

/// Works with the rights and in the share of its client. Clones share the schemas.
#[derive(Clone)]
pub struct Decider {
    decoder: Decoder,
    share: Share,
    key_subject: Arc<KeySubjectLookup>,
    recent_schemas: Arc<Mutex<VecDeque<SchemaId>>>,
}

impl Decider {
    /// For the records of this topic, and for their dead letters.
    pub fn new(client: &Client, topic: &TopicName) -> Self {
        Self {
            decoder: Decoder::new(client.clone()),
            share: compute_share(client),
            key_subject: Arc::new(KeySubjectLookup::new(client.admin(), topic)),
            recent_schemas: Arc::default(),
        }
    }

    /// The decisions about the first records. There is at least one, unless there are no records.
    pub async fn decide_first(
        &self,
        rules: &Rules,
        records: &[Arc<ConsumerRecord>],
    ) -> Result<Vec<Decision>, Panicked> {
        if let (Some(filter), Some(first)) = (&rules.filter, records.first())
            && !rules.decodes(first)
        {
            return Ok(vec![evaluate(&self.share, filter, first).await.into()]);
        }
        let records = records[..records.len().min(BATCH_RECORDS_MAX)].to_vec();
        let needed = |record: &ConsumerRecord| Part::ALL.map(|part| rules.schema_of(record, part));
        let needed: Vec<_> = records.iter().map(|record| needed(record)).collect();
        let keys: Vec<_> = needed.iter().flatten().flatten().copied().collect();
        let schemas = self.decoder.load(keys).await;
        self.note_schemas(needed.iter().filter_map(|[_, value]| *value), &schemas);
        let key_subject = if needed.iter().any(|[key, _]| key.is_some()) {
            self.key_subject.get().await
        } else {
            KeySubject::Absent
        };
        let rules = rules.clone();
        let decide = move || decide(&records, &rules, &schemas, &key_subject);
        flotilla_compute::run(&self.share, decide).await
    }

    /// The schemas of the values that were decoded last.
    pub fn recent_schemas(&self) -> Vec<SchemaId> {
        self.recent_schemas.lock().iter().copied().collect()
    }

    fn note_schemas(&self, keys: impl Iterator<Item = SchemaKey>, schemas: &Schemas) {
        let mut recent = self.recent_schemas.lock();
        for id in keys.filter_map(|key| schemas.id_of(key)) {
            if !recent.contains(&id) {
                recent.push_front(id);
                recent.truncate(RECENT_SCHEMAS_MAX);
            }
        }
    }
}

fn decide(
    records: &[Arc<ConsumerRecord>],
    rules: &Rules,
    schemas: &Schemas,
    key_subject: &KeySubject,
) -> Vec<Decision> {
    let started = Instant::now();
    let mut json_bytes = 0;
    let mut decisions = Vec::with_capacity(records.len());
    for record in records {
        let decision = Decision::of(record, rules, schemas, key_subject);
        if let Decision::Selected {
            decoded: Some(decoded),
            ..
        } = &decision
        {
            let parts = decoded.key.iter().chain(&decoded.value);
            json_bytes += parts.map(|json| json.len()).sum::<usize>();
        }
        decisions.push(decision);
        if json_bytes >= BATCH_JSON_BYTES || started.elapsed() >= BATCH_TIME || is_abandoned() {
            break;
        }
    }
    decisions
}
