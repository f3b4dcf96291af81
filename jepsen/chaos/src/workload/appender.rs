//! Sends batches and records their outcomes. Each batch goes to one partition, in one request. The client repeats
//! the request only after an error that proves that nothing was stored.

use flotilla_checker::history::{ClientKind, Offset, Place, Produce, Produced, RecordValue};
use flotilla_client::{Client, ClientError, PartitionIndex, Publication, Published};
use rand::RngExt;
use rand::rngs::StdRng;

use super::compacted::record_for;
use super::context::{LoadedTopic, RequestTimeouts, WorkloadContext};
use super::pace::Pace;
use crate::recorder::ProcessLog;

/// On average, the client is replaced after one in this many batches.
const CRASH_ONE_IN: u32 = 500;

pub(crate) struct Appender {
    client: Client,
    log: ProcessLog,
    topic: LoadedTopic,
    timeouts: RequestTimeouts,
    keys_per_partition: Option<u64>,
}

impl Appender {
    pub(crate) fn new(
        context: &WorkloadContext,
        topic: LoadedTopic,
        timeouts: RequestTimeouts,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            client: context.client_with(timeouts)?,
            log: context.process(ClientKind::Native),
            topic,
            timeouts,
            keys_per_partition: None,
        })
    }

    /// Gives the records keys, each of which is used in only one partition.
    pub(super) const fn with_keys(mut self, per_partition: u64) -> Self {
        self.keys_per_partition = Some(per_partition);
        self
    }

    /// Sends batches at this pace, each to a random partition.
    pub(super) async fn run(mut self, context: WorkloadContext, mut pace: Pace, batch: u32) {
        let mut rng: StdRng = context.rng(&self.log);
        while pace.next().await {
            let partition = rng.random_range(0..self.topic.partitions);
            self.append(PartitionIndex::new(partition), batch).await;
            if rng.random_ratio(1, CRASH_ONE_IN)
                && let Ok(client) = context.client_with(self.timeouts)
            {
                self.client = client;
            }
        }
    }

    /// Sends a batch. Returns true if all of it is stored.
    pub(crate) async fn append(&mut self, partition: PartitionIndex, count: u32) -> bool {
        let values: Vec<_> = (0..count).map(|_| self.log.next_value()).collect();
        let publication = |value: &RecordValue| {
            let mut record = record_for(&self.topic, *value).partition(partition);
            if let Some(keys) = self.keys_per_partition {
                record = record.key(format!("key-{partition}-{}", value.counter() % keys));
            }
            Publication::new(record)
        };
        let publications = values.iter().map(publication).collect();
        let invoked_at = self.log.now();
        let name = self.topic.partition(partition);
        let keyed = |value: &RecordValue| (*value, self.topic.key_of(*value));
        let request = Produce::with_keys(name.clone(), values.iter().map(keyed));
        let whole = self.log.begin(request);
        let outcomes = self.client.publish(publications).await;
        if let Some(response) = places(&outcomes) {
            whole.ok(response);
            return true;
        }
        let first_error = outcomes.iter().find_map(|outcome| outcome.as_ref().err());
        if let Some(error) = first_error
            && outcomes.iter().all(Result::is_err)
        {
            let all_definite = outcomes
                .iter()
                .all(|outcome| outcome.as_ref().is_err_and(ClientError::is_definite));
            if all_definite {
                whole.error(error);
            } else {
                whole.unknown(&error.to_string());
            }
            return false;
        }
        // The batch was sent in parts, so each record has its own outcome.
        whole.forget();
        for (value, outcome) in values.iter().zip(&outcomes) {
            let part = Produce::with_keys(name.clone(), [keyed(value)]);
            let part = self.log.begin_at(invoked_at, part);
            part.end_with(outcome.as_ref().map(produced));
        }
        false
    }
}

fn places(outcomes: &[Result<Published, ClientError>]) -> Option<Produced> {
    let places = outcomes
        .iter()
        .map(|outcome| outcome.as_ref().ok().map(place))
        .collect::<Option<Vec<_>>>()?;
    Some(Produced { places })
}

fn produced(published: &Published) -> Produced {
    Produced {
        places: vec![place(published)],
    }
}

pub(super) const fn place(published: &Published) -> Place {
    Place {
        offset: Offset::new(published.offset.get()),
        is_duplicate: published.duplicate,
    }
}
