//! Loads the schemas of some records, and then decodes and filters them in one computation.

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::internal::compute_share;
use flotilla_client::{Client, ConsumerRecord};
use flotilla_codec::{Decoder, Schemas};
use flotilla_compute::{Panicked, Share, is_abandoned};
use tokio::time::Instant;

use super::{Decision, Rules};
use crate::backlog::payload_bytes;
use crate::filtering::selects;

/// A computation has at most this many records. It ends early after so much JSON or time.
pub(super) const BATCH_RECORDS_MAX: usize = 256;
const BATCH_JSON_BYTES: usize = 4 << 20;
const BATCH_TIME: Duration = Duration::from_millis(50);

/// Works with the rights and in the share of the subscription's owner. Clones share the schemas.
#[derive(Clone)]
pub(crate) struct Decider {
    decoder: Decoder,
    share: Share,
}

impl Decider {
    pub(crate) fn new(client: &Client) -> Self {
        Self {
            decoder: Decoder::new(client.clone()),
            share: compute_share(client),
        }
    }

    /// The decisions about the first records. There is at least one, unless there are no records.
    pub(crate) async fn decide_first(
        &self,
        rules: &Rules,
        records: &[Arc<ConsumerRecord>],
    ) -> Result<Vec<Decision>, Panicked> {
        if let (Some(filter), Some(first)) = (&rules.filter, records.first())
            && !rules.decodes(first)
        {
            return Ok(vec![match selects(&self.share, filter, first).await {
                Ok(true) => Decision::Selected { decoded: None },
                Ok(false) => Decision::Unselected { error: None },
                Err(error) => Decision::OverBudget(error),
            }]);
        }
        let records = records[..records.len().min(BATCH_RECORDS_MAX)].to_vec();
        let keys: Vec<_> = records
            .iter()
            .flat_map(|record| rules.schemas(record))
            .collect();
        let schemas = self.decoder.load(keys).await;
        let rules = rules.clone();
        flotilla_compute::run(&self.share, move || decide(&records, &rules, &schemas)).await
    }
}

fn decide(records: &[Arc<ConsumerRecord>], rules: &Rules, schemas: &Schemas) -> Vec<Decision> {
    let started = Instant::now();
    let mut json_bytes = 0;
    let mut decisions = Vec::with_capacity(records.len());
    for record in records {
        let decision = Decision::of(record, rules, schemas);
        if let Decision::Selected {
            decoded: Some(decoded),
        } = &decision
        {
            json_bytes += payload_bytes(decoded);
        }
        decisions.push(decision);
        if json_bytes >= BATCH_JSON_BYTES || started.elapsed() >= BATCH_TIME || is_abandoned() {
            break;
        }
    }
    decisions
}
