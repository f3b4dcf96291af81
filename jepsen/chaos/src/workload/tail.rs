//! Reads the end of the log while others append. Each read must include all records that were acknowledged before.

use std::time::Duration;

use flotilla_checker::history::{ClientKind, Offset, TailRead};
use flotilla_client::{Client, OffsetSpec, PartitionIndex};
use tokio::task::JoinSet;

use super::Workload;
use super::appender::Appender;
use super::context::{LoadedTopic, RequestTimeouts, WorkloadContext};
use super::pace::Pace;
use crate::recorder::ProcessLog;

const PRODUCERS: u32 = 2;
const BATCH: u32 = 10;
const PERIOD: Duration = Duration::from_millis(100);

pub(super) fn start(context: &WorkloadContext, processes: &mut JoinSet<()>) -> anyhow::Result<()> {
    let topic = context.topic(Workload::Tail.name())?;
    for _ in 0..PRODUCERS {
        let pace = Pace::of_rate(context.rate(), PRODUCERS, BATCH, context.stop());
        let appender = Appender::new(context, topic.clone(), RequestTimeouts::Usual)?;
        processes.spawn(appender.run(context.clone(), pace, BATCH));
    }
    for seat in 0..context.client_addresses().len() {
        for index in topic.indexes() {
            processes.spawn(read_tails(context.clone(), topic.clone(), index, seat));
        }
    }
    Ok(())
}

/// Sends all requests to the node in this seat. A leader that is disconnected from the other nodes must detect that it
/// may no longer be the leader.
async fn read_tails(
    context: WorkloadContext,
    topic: LoadedTopic,
    index: PartitionIndex,
    seat: usize,
) {
    let log = context.process(ClientKind::Native);
    let mut pace = Pace::every(PERIOD, context.stop());
    let mut through: Option<(String, Client)> = None;
    while pace.next().await {
        let addresses = context.client_addresses();
        let Some(address) = addresses.get(seat) else {
            continue;
        };
        through = through.filter(|(known, _)| known == address);
        if through.is_none() {
            let client = context.client_of(address).ok();
            through = client.map(|client| (address.clone(), client));
        }
        if let Some((_, client)) = &through {
            read_tail(client, &log, &topic, index).await;
        }
    }
}

async fn read_tail(client: &Client, log: &ProcessLog, topic: &LoadedTopic, index: PartitionIndex) {
    let partition = topic.partition(index);
    let reading = log.begin(TailRead { partition });
    let admin = client.admin();
    let response = admin
        .list_offsets(&topic.name, &[index], OffsetSpec::Latest)
        .await;
    let mut offsets = match response {
        Ok(offsets) => offsets.into_iter(),
        Err(error) => return reading.error(&error),
    };
    match offsets.next().map(|found| found.offset) {
        Some(offset) => {
            let offset = offset.as_ref().map(|offset| Offset::new(offset.get()));
            reading.end_with(offset);
        }
        None => reading.failed("the partition is missing from the answer"),
    }
}
