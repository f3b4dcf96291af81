//! Writers that race for one partition. Each reads what is new, and then appends on the condition that nothing else has
//! been appended since.

use std::time::Duration;

use flotilla_checker::history::{
    AssignedBy, ClientKind, Fetch, Fetched, Offset, Produce, Produced, TailRead,
};
use flotilla_client::{Client, FetchOptions, OffsetSpec, PartitionIndex, ProducerRecord};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::appender::place;
use super::context::{LoadedTopic, RequestTimeouts, WorkloadContext};
use super::pace::Pace;
use super::{Workload, seen_record};
use crate::payload::encode;
use crate::recorder::ProcessLog;

const WRITERS: u32 = 16;
const BATCH: u32 = 2;
const PARTITION: PartitionIndex = PartitionIndex::new(0);
const RETRY_DELAY: Duration = Duration::from_millis(50);

struct Writer {
    client: Client,
    log: ProcessLog,
    topic: LoadedTopic,
    /// The offset after the last record that it has read.
    position: flotilla_client::Offset,
}

pub(super) fn start(context: &WorkloadContext, processes: &mut JoinSet<()>) -> anyhow::Result<()> {
    let topic = context.topic(Workload::Conditional.name())?;
    for number in 0..WRITERS {
        let timeouts = match number % 4 {
            0 => RequestTimeouts::Little,
            _ => RequestTimeouts::Usual,
        };
        let writer = Writer {
            client: context.client_with(timeouts)?,
            log: context.process(ClientKind::Native),
            topic: topic.clone(),
            position: flotilla_client::Offset::ZERO,
        };
        processes.spawn(writer.run(Pace::of_rate(
            context.rate(),
            WRITERS,
            BATCH,
            context.stop(),
        )));
    }
    Ok(())
}

impl Writer {
    async fn run(mut self, mut pace: Pace) {
        while pace.next().await {
            self.read().await;
            self.append().await;
        }
    }

    async fn read(&mut self) {
        let fetching = self.log.begin(Fetch {
            assigned_by: AssignedBy::Assign,
        });
        let start = OffsetSpec::Offset(self.position);
        let options = FetchOptions::new(self.topic.name.clone(), PARTITION, start);
        match self.client.fetch(options).await {
            Ok(fetched) => {
                self.position = self.position.max(fetched.next);
                let records = fetched.records.iter().map(seen_record).collect();
                fetching.ok(Fetched::of(self.topic.partition(PARTITION), records));
            }
            Err(error) => {
                fetching.error(&error);
                sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn append(&mut self) {
        let values: Vec<_> = (0..BATCH).map(|_| self.log.next_value()).collect();
        let record = |value| ProducerRecord::new(self.topic.name.clone(), encode(value));
        let records: Vec<_> = values.iter().copied().map(record).collect();
        let partition = self.topic.partition(PARTITION);
        let expected = Offset::new(self.position.get());
        let invoked_at = self.log.now();
        let pending = self
            .log
            .begin(Produce::new(partition.clone(), values).expecting(expected));
        match self.client.append_at(self.position, records).await {
            Ok(published) => pending.ok(Produced {
                places: published.iter().map(place).collect(),
            }),
            Err(error) => match error.actual_end().filter(|_| error.is_definite()) {
                Some(end) => {
                    pending.failed(Produce::CONFLICT);
                    // A conflict is also a read of the end.
                    let reading = self.log.begin_at(invoked_at, TailRead { partition });
                    reading.ok(Offset::new(end.get()));
                }
                None => pending.error(&error),
            },
        }
    }
}
