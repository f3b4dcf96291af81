//! Readers of committed records, which follow the partitions while transactions are open.

use std::time::Duration;

use anyhow::Context;
use flotilla_checker::history::{ClientKind, CommittedRead, CommittedRecords, Offset};
use flotilla_client::{Client, FetchOptions, OffsetSpec, PartitionIndex};
use tokio::task::JoinSet;

use crate::workload::context::{LoadedTopic, WorkloadContext};
use crate::workload::kafka::{NEEDS_PYTHON, Program};
use crate::workload::pace::Pace;
use crate::workload::seen_record;

const PERIOD: Duration = Duration::from_millis(20);
const WAIT: Duration = Duration::from_millis(300);

pub(super) fn start(
    context: &WorkloadContext,
    topic: &LoadedTopic,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    for index in topic.indexes() {
        processes.spawn(follow(
            context.clone(),
            context.client()?,
            topic.clone(),
            index,
        ));
    }
    Ok(())
}

async fn follow(
    context: WorkloadContext,
    client: Client,
    topic: LoadedTopic,
    index: PartitionIndex,
) {
    let log = context.process(ClientKind::Native);
    let mut pace = Pace::every(PERIOD, context.stop());
    let mut position = flotilla_client::Offset::ZERO;
    while pace.next().await {
        let reading = log.begin(CommittedRead {
            partition: topic.partition(index),
            final_of: None,
        });
        let start = OffsetSpec::Offset(position);
        let mut options = FetchOptions::new(topic.name.clone(), index, start);
        options.wait = WAIT;
        match client.fetch(options).await {
            Ok(fetched) => {
                reading.ok(CommittedRecords {
                    start: Offset::new(position.get()),
                    next: Offset::new(fetched.next.get()),
                    end: Offset::new(fetched.high_watermark.get()),
                    records: fetched.records.iter().map(seen_record).collect(),
                });
                position = fetched.next;
            }
            Err(error) => reading.error(&error),
        }
    }
}

/// One consumer of librdkafka, whose default is `read_committed`.
pub(super) async fn start_librdkafka(
    context: &WorkloadContext,
    topic: &LoadedTopic,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    let program = Program::start(context, topic, "consume", "classic").await;
    let program = program.context(NEEDS_PYTHON)?;
    processes.spawn(consume(context.clone(), topic.clone(), program));
    Ok(())
}

/// The consumer is never replaced. If it ends, the run notices that its work does not continue.
async fn consume(context: WorkloadContext, topic: LoadedTopic, mut program: Program) {
    let log = context.process(ClientKind::Kafka);
    while !context.stop().is_cancelled() {
        let invoked_at = log.now();
        let Ok(fetched) = program.poll(&topic).await else {
            return;
        };
        for (partition, records) in fetched.records {
            let (Some(first), Some(last)) = (records.first(), records.last()) else {
                continue;
            };
            let (start, next) = (first.offset, last.offset.next());
            let request = CommittedRead {
                partition,
                final_of: None,
            };
            log.begin_at(invoked_at, request).ok(CommittedRecords {
                start,
                next,
                end: next,
                records,
            });
        }
    }
}
