//! Records with message IDs over HTTP. After an unclear response, the client sends the same record again through
//! another node. Some records are sent again although they were stored. Every response must contain the position of
//! the first record.

use std::time::Duration;

use flotilla_checker::history::{ClientKind, Offset, Place, Produce, Produced, RecordValue};
use flotilla_harness::http::{HttpError, HttpRequest, HttpResponse, ask_once};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::Value;
use tokio::task::JoinSet;

use super::Workload;
use super::context::{LoadedTopic, WorkloadContext};
use super::pace::Pace;
use crate::payload::encode;
use crate::recorder::{Pending, ProcessLog};

const PROCESSES: u32 = 2;
const TRIES_MAX: u32 = 5;
const TIMEOUT: Duration = Duration::from_secs(3);
/// On average, one in this many records is sent again although it is stored.
const AGAIN_ONE_IN: u32 = 10;

pub(super) fn start(context: &WorkloadContext, processes: &mut JoinSet<()>) -> anyhow::Result<()> {
    let topic = context.topic(Workload::Http.name())?;
    for _ in 0..PROCESSES {
        let log = context.process(ClientKind::Http);
        let publisher = Publisher {
            context: context.clone(),
            topic: topic.clone(),
            rng: context.rng(&log),
            log,
        };
        let pace = Pace::of_rate(context.rate(), PROCESSES, 1, context.stop());
        processes.spawn(publisher.run(pace));
    }
    Ok(())
}

struct Publisher {
    context: WorkloadContext,
    topic: LoadedTopic,
    log: ProcessLog,
    rng: StdRng,
}

impl Publisher {
    async fn run(mut self, mut pace: Pace) {
        while pace.next().await {
            let value = self.log.next_value();
            let partition = self.rng.random_range(0..self.topic.partitions);
            let addresses = self.context.http_addresses();
            let first_node = self.rng.random_range(0..addresses.len());
            let send_again = self.rng.random_ratio(1, AGAIN_ONE_IN);
            for (attempt, node) in (0..TRIES_MAX).zip(first_node..) {
                let address = &addresses[node % addresses.len()];
                let is_stored = self.publish(address, value, partition).await;
                if is_stored && !(send_again && attempt == 0) {
                    break;
                }
            }
        }
    }

    /// Publishes the record. Returns true if it is known to be stored.
    async fn publish(&self, address: &str, value: RecordValue, partition: u32) -> bool {
        let id = format!("id-{value}");
        let name = self
            .topic
            .partition(flotilla_client::PartitionIndex::new(partition));
        let mut request = Produce::new(name, [value]);
        request.records[0].message_id = Some(id.clone());
        let path = format!("/publish/{}", self.topic.name);
        let http = HttpRequest::post(path, encode(value))
            .header("Idempotency-Key", id)
            .header("Flotilla-Partition", partition.to_string())
            .header("Content-Type", "application/octet-stream");
        let pending = self.log.begin(request);
        match ask_once(address, None, http, TIMEOUT).await {
            Ok(response) => settle(pending, &response),
            Err(HttpError::NotConnected(error)) => {
                pending.failed(&error.to_string());
                false
            }
            Err(HttpError::Broken(error)) => {
                pending.unknown(&error.to_string());
                false
            }
        }
    }
}

/// Records the outcome. It is unknown if the response contains neither the position of the record nor a definite
/// error.
fn settle(pending: Pending<Produce>, response: &HttpResponse) -> bool {
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    if response.status == 200
        && let Some(offset) = body["offset"].as_u64()
    {
        let place = Place {
            offset: Offset::new(offset),
            is_duplicate: body["duplicate"].as_bool().unwrap_or_default(),
        };
        pending.ok(Produced {
            places: vec![place],
        });
        return true;
    }
    let reason = format!("{}: {}", response.status, body["code"]);
    if body["definite"].as_bool() == Some(true) {
        pending.failed(&reason);
    } else {
        pending.unknown(&reason);
    }
    false
}

#[cfg(test)]
mod tests {
    use flotilla_checker::history::{Outcome, TopicPartition};

    use super::*;
    use crate::recorder::Recorder;

    fn outcome_of(status: u16, body: &str) -> Outcome<()> {
        let recorder = Recorder::new();
        let mut log = recorder.process(ClientKind::Http);
        let value = log.next_value();
        let request = Produce::new(TopicPartition::new("http", 0), [value]);
        let response = HttpResponse {
            status,
            headers: Vec::new(),
            body: body.as_bytes().to_vec(),
        };
        settle(log.begin(request), &response);
        let history = recorder.history();
        history.operations()[0].action.outcome().unwrap()
    }

    #[test]
    fn unclear_response_leaves_the_outcome_unknown() {
        assert!(
            outcome_of(200, r#"{"offset":3,"duplicate":true}"#)
                .ok()
                .is_some()
        );
        assert!(outcome_of(503, r#"{"definite":true}"#).is_failed());
        assert!(outcome_of(503, r#"{"definite":false}"#).is_unknown());
        assert!(outcome_of(400, "not JSON").is_unknown());
        assert!(outcome_of(200, "{}").is_unknown());
    }
}
