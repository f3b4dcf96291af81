//! Producers without idempotence that send on a gRPC stream without waiting for responses, as clients in other languages do.
//!
//! After an error, a producer waits for all responses and sends the refused records again, in order. It does not send a
//! record again that may be stored. Each partition has a producer on every node, so one reaches the leader directly.

use std::collections::VecDeque;
use std::time::Duration;

use flotilla_checker::history::{ClientKind, Offset, Produce, Produced, RecordValue};
use flotilla_client::{ApiError, PartitionIndex, endpoint};
use flotilla_protocol::v1;
use flotilla_protocol::v1::produce_client::ProduceClient;
use flotilla_protocol::v1::produce_request::Payload;
use futures::channel::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::Workload;
use super::context::{LoadedTopic, WorkloadContext};
use super::pace::Pace;
use crate::payload::encode;
use crate::recorder::{Pending, ProcessLog};

/// The time between two records. Several must be sent while the lease of a leader has expired.
const PERIOD: Duration = Duration::from_millis(80);
const IN_FLIGHT_MAX: usize = 64;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT_MS: u32 = 2_500;
/// After this time without a response, the producer gives up the stream.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) fn start(context: &WorkloadContext, processes: &mut JoinSet<()>) -> anyhow::Result<()> {
    let topic = context.topic(Workload::Pipelined.name())?;
    for partition in topic.indexes() {
        for seat in 0..context.client_addresses().len() {
            let producer = PipelinedProducer {
                log: context.process(ClientKind::Pipelined),
                topic: topic.clone(),
                partition,
                waiting: VecDeque::new(),
                in_flight: VecDeque::new(),
            };
            processes.spawn(producer.run(context.clone(), seat));
        }
    }
    Ok(())
}

struct PipelinedProducer {
    log: ProcessLog,
    topic: LoadedTopic,
    partition: PartitionIndex,
    /// The records to send next, oldest first.
    waiting: VecDeque<RecordValue>,
    in_flight: VecDeque<Sent>,
}

struct Sent {
    value: RecordValue,
    deadline: Instant,
    pending: Pending<Produce>,
}

impl PipelinedProducer {
    async fn run(mut self, context: WorkloadContext, seat: usize) {
        let mut pace = Pace::every(PERIOD, context.stop());
        while pace.next().await {
            // The node in this seat can be replaced.
            let Some(address) = context.client_addresses().into_iter().nth(seat) else {
                continue;
            };
            if let Err(error) = self.send_to(&address, &mut pace).await {
                for sent in self.in_flight.drain(..) {
                    sent.pending.unknown(&error.to_string());
                }
            }
        }
    }

    /// Sends on one stream until the run stops or the stream fails.
    async fn send_to(&mut self, address: &str, pace: &mut Pace) -> anyhow::Result<()> {
        let mut client = ProduceClient::new(endpoint(address, CONNECT_TIMEOUT)?.connect_lazy());
        let (mut requests, outgoing) = mpsc::channel(IN_FLIGHT_MAX);
        let opened = timeout(RESPONSE_TIMEOUT, client.produce_stream(outgoing)).await;
        let mut responses = opened??.into_inner();
        let (mut is_running, mut has_failed) = (true, false);
        while is_running || !self.in_flight.is_empty() {
            has_failed &= !self.in_flight.is_empty();
            let may_send = is_running && !has_failed && self.in_flight.len() < IN_FLIGHT_MAX;
            let deadline = self.in_flight.front().map(|oldest| oldest.deadline);
            tokio::select! {
                response = responses.message() => {
                    let response = response?.ok_or_else(|| anyhow::anyhow!("the stream has ended"))?;
                    has_failed |= !self.on_response(response)?;
                }
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                    anyhow::bail!("no response within {RESPONSE_TIMEOUT:?}");
                }
                more = pace.next(), if may_send => {
                    is_running = more;
                    if more && self.waiting.is_empty() {
                        self.waiting.push_back(self.log.next_value());
                    }
                    while let Some(value) = self.waiting.pop_front_if(|_| more) {
                        requests.try_send(self.begin(value))?;
                    }
                }
            }
        }
        Ok(())
    }

    fn begin(&mut self, value: RecordValue) -> v1::ProduceRequest {
        let record = v1::Record {
            value: Some(encode(value).into()),
            ..v1::Record::default()
        };
        let request = v1::ProduceRequest {
            correlation_id: value.counter(),
            topic: self.topic.name.to_string(),
            partition: Some(self.partition.get()),
            timeout_ms: REQUEST_TIMEOUT_MS,
            after_previous: Some(!self.in_flight.is_empty()),
            payload: Some(Payload::Records(v1::PlainRecords {
                records: vec![record],
            })),
            ..v1::ProduceRequest::default()
        };
        let operation = Produce::new(self.topic.partition(self.partition), [value]);
        self.in_flight.push_back(Sent {
            value,
            deadline: Instant::now() + RESPONSE_TIMEOUT,
            pending: self.log.begin(operation),
        });
        request
    }

    /// Returns whether the record is stored.
    fn on_response(&mut self, response: v1::ProduceResponse) -> anyhow::Result<bool> {
        let is_meant = |sent: &mut Sent| sent.value.counter() == response.correlation_id;
        let Some(sent) = self.in_flight.pop_front_if(is_meant) else {
            anyhow::bail!("the response is not for the oldest request");
        };
        let Some(error) = response.error.map(ApiError::from) else {
            sent.pending
                .ok(Produced::from(Offset::new(response.base_offset), 1));
            return Ok(true);
        };
        if error.code.is_definite() {
            self.waiting.push_back(sent.value);
        }
        sent.pending.error(&error.into());
        Ok(false)
    }
}
