//! Share consumers of librdkafka that accept, release and reject the messages of a queue. Some batches are slow or late, and
//! some consumers are killed while they hold one.

use anyhow::Context;
use flotilla_checker::history::{
    ClientKind, Delivery, Lease, Offset, Receive, Settle, SettleAction, SettleOutcome,
};
use flotilla_client::{PartitionIndex, WorkName};
use rand::RngExt;
use rand::rngs::StdRng;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Workload;
use super::context::{LoadedTopic, WorkloadContext};
use super::kafka::{NEEDS_PYTHON, Program, RETRY_DELAY};
use super::queues::{ATTEMPTS_MAX, LEASE, is_poison, nanos, start_queue};
use crate::payload::decode;
use crate::recorder::ProcessLog;

const CONSUMERS: u32 = 4;
const ROLE: &str = "share";

struct Consumer {
    topic: LoadedTopic,
    queue: WorkName,
    log: ProcessLog,
    rng: StdRng,
}

#[derive(Deserialize)]
struct AcquiredRecord {
    partition: u32,
    offset: u64,
    key: String,
    value: String,
    attempt: u32,
}

pub(super) async fn start(
    context: &WorkloadContext,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    let topic = context.topic(Workload::ShareGroups.name())?;
    let queue = start_queue(Workload::ShareGroups, context, processes).await?;
    for _ in 0..CONSUMERS {
        let program = Program::start(context, &topic, ROLE, queue.as_str()).await;
        let program = program.context(NEEDS_PYTHON)?;
        let log = context.process(ClientKind::Kafka);
        let consumer = Consumer {
            topic: topic.clone(),
            queue: queue.clone(),
            rng: context.rng(&log),
            log,
        };
        let context = context.clone();
        processes.spawn(async move {
            let running = Box::pin(consumer.run(&context, program));
            context.stop().run_until_cancelled(running).await;
        });
    }
    Ok(())
}

impl Consumer {
    /// Runs one process after the other.
    async fn run(mut self, context: &WorkloadContext, first: Program) {
        self.work(first).await;
        while !context.stop().is_cancelled() {
            sleep(RETRY_DELAY).await;
            // This fails while no node can be reached.
            let started = Program::start(context, &self.topic, ROLE, self.queue.as_str()).await;
            if let Ok(program) = started {
                self.work(program).await;
            }
        }
    }

    /// Returns when the process has failed or is killed.
    async fn work(&mut self, mut program: Program) {
        while let Some(leases) = self.receive(&mut program).await {
            match self.rng.random_range(0..200) {
                0 => return,
                // The acknowledgements race with the expiry, and with the next lease.
                1 => sleep(LEASE.mul_f64(self.rng.random_range(0.9..1.2))).await,
                2..8 => sleep(LEASE / 2).await,
                _ => {}
            }
            self.acknowledge(&mut program, leases).await;
        }
    }

    async fn receive(&mut self, program: &mut Program) -> Option<Vec<Lease>> {
        let pending = self.log.begin(Receive {});
        match program.ask::<Vec<AcquiredRecord>>(Value::Null).await {
            Ok(records) => {
                let leases: Vec<_> = records
                    .into_iter()
                    .map(|record| self.lease(record))
                    .collect();
                pending.ok(leases.clone());
                Some(leases)
            }
            Err(error) => {
                pending.unknown(&error.to_string());
                None
            }
        }
    }

    async fn acknowledge(&mut self, program: &mut Program, leases: Vec<Lease>) {
        let actions: Vec<_> = leases.iter().map(|lease| self.decide(lease)).collect();
        let mut calls = Vec::new();
        for (lease, &action) in leases.into_iter().zip(&actions) {
            let receipt = lease.receipt;
            calls.push((action, self.log.begin(Settle { receipt, action })));
        }
        let errors: Vec<Option<String>> = match program.ask(json!(actions)).await {
            Ok(errors) => errors,
            Err(error) => vec![Some(error.to_string()); calls.len()],
        };
        for ((action, call), error) in calls.into_iter().zip(errors) {
            match error {
                // An error is about a partition, and its valid acknowledgements are applied anyway.
                Some(error) => call.unknown(&error),
                None if action == SettleAction::Release => call.ok(SettleOutcome::Settled),
                // Kafka's protocol does not tell which call has finished the message.
                None => call.ok(SettleOutcome::AlreadyFinished),
            }
        }
    }

    fn decide(&mut self, lease: &Lease) -> SettleAction {
        if is_poison(lease.message.value) {
            SettleAction::Reject
        } else if self.rng.random_ratio(1, 10) {
            SettleAction::Release
        } else {
            SettleAction::Accept
        }
    }

    fn lease(&mut self, record: AcquiredRecord) -> Lease {
        Lease {
            message: Delivery {
                subscription: self.queue.to_string(),
                partition: self.topic.partition(PartitionIndex::new(record.partition)),
                offset: Offset::new(record.offset),
                value: decode(record.value.as_bytes()),
                attempt: record.attempt,
            },
            key: Some(record.key),
            // Kafka's protocol has no receipts.
            receipt: self.log.next_value().to_string(),
            duration: nanos(LEASE),
            is_last_attempt: record.attempt >= ATTEMPTS_MAX,
        }
    }
}
