//! Measures how late scheduled messages are published, and what happens when a node is killed meanwhile.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use flotilla_client::{
    Client, ConsumerConfig, NewTopic, NodeId, OffsetSpec, ProducerRecord, Publication, Timestamp,
    TopicName,
};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::phase::phase;
use futures::{StreamExt, TryStreamExt};
use tokio::time::timeout;

use super::Context;
use crate::arguments::ScheduledArgs;
use crate::report::{Figure, Judged, Report};
use crate::summary::quantile_of_sorted;

const CONCURRENT: usize = 512;
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn run(context: &Context, args: &ScheduledArgs) -> Result<Report> {
    let messages = context.common.or(args.messages, 100_000, 2_000);
    let time = Duration::from_secs(context.common.or(args.seconds, 600, 10));
    let mut report = context.begin("scheduled").await?;
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let topic = TopicName::parse("reminders")?;
    let new = NewTopic::new(topic.clone()).partitions(4);
    let new = new.config("scheduled_delay_min_ms", "0");
    client.admin().create_topic(new).await?;

    // The first message is due when all of them are scheduled.
    let lead = Duration::from_secs(messages as u64 / 2_000 + 15);
    let due = schedule(&client, &topic, messages, lead, time).await?;
    phase(format_args!("scheduled: {messages} messages are waiting"));
    let mut consumer = client.consumer(ConsumerConfig::default())?;
    consumer.assign_topic(&topic, OffsetSpec::Earliest).await?;
    let (mut calm, mut disturbed) = (Vec::new(), Vec::new());
    let mut arrived = BTreeMap::new();
    let mut is_killed = false;
    while arrived.len() < due.len() {
        let records = timeout(SILENCE_TIMEOUT, consumer.poll(10_000)).await;
        for record in records.context("messages are missing")?? {
            let value = record.value.as_deref().unwrap_or_default();
            let number: usize = std::str::from_utf8(value)?.parse()?;
            *arrived.entry(number).or_insert(0_u32) += 1;
            let late_ms = record.timestamp.as_millis() - due[&number].as_millis();
            ensure!(
                late_ms >= 0,
                "message {number} was published {} ms early",
                -late_ms
            );
            let late_ms = u64::try_from(late_ms)?;
            if is_killed { &mut disturbed } else { &mut calm }.push(late_ms);
        }
        if !is_killed && arrived.len() > messages / 2 {
            is_killed = true;
            cluster.node_mut(NodeId::new(2)).kill();
            phase("scheduled: node 2 is killed");
        }
    }
    let repeated = arrived.values().filter(|count| **count > 1).count();
    ensure!(
        repeated == 0,
        "{repeated} messages were published more than once"
    );
    let p99 = |mut late: Vec<u64>| {
        late.sort_unstable();
        quantile_of_sorted(&late, 0.99).map(|late_ms| late_ms as f64 / 1e3)
    };
    report.figures = vec![
        Figure::new(
            "scheduled.delay_p99",
            "s",
            vec![p99(calm).context("messages came")?],
        )
        .judged(Judged::Median, 0.5, 0.1),
        Figure::new(
            "scheduled.delay_p99_after_kill",
            "s",
            vec![p99(disturbed).context("messages came")?],
        )
        .judged(Judged::Median, 15.0, 5.0),
    ];
    report.notes.push(format!(
        "{messages} messages that are due within {} s; one of three nodes is killed after half of them; each message was published \
         exactly once, and none before it was due",
        time.as_secs()
    ));
    Ok(report)
}

/// Schedules messages that are due at regular intervals within `time`, and returns when each one is due.
async fn schedule(
    client: &Client,
    topic: &TopicName,
    messages: usize,
    lead: Duration,
    time: Duration,
) -> Result<BTreeMap<usize, Timestamp>> {
    let start = (client_clock()).as_millis() + i64::try_from(lead.as_millis())?;
    let scheduled = (0..messages).map(|number| {
        let offset_ms = time.as_millis() * number as u128 / messages as u128;
        let at = Timestamp::from_millis(start + offset_ms as i64);
        let message = ProducerRecord::new(topic.clone(), number.to_string());
        async move {
            let scheduled = client.publish_at(Publication::new(message), at).await?;
            anyhow::Ok((number, scheduled.message.due))
        }
    });
    let scheduled = futures::stream::iter(scheduled).buffer_unordered(CONCURRENT);
    scheduled.try_collect().await
}

#[expect(
    clippy::disallowed_methods,
    reason = "messages are due by the clock of the nodes"
)]
fn client_clock() -> Timestamp {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    Timestamp::from_millis(since.map_or(0, |elapsed| elapsed.as_millis() as i64))
}
