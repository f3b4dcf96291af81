//! Measures push delivery through failures: a redrive whose node is killed, and an endpoint that returns after an outage.

use std::time::Duration;

use anyhow::Result;
use flotilla_client::admin::{
    NewSubscription, RedriveOptions, SubscriptionRequest, SubscriptionStart,
};
use flotilla_client::{
    Client, NewTopic, OffsetSpec, ProducerRecord, Publication, TopicName, WorkName,
};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Reply};
use flotilla_harness::phase::phase;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::Context;
use crate::arguments::PushArgs;
use crate::report::{Figure, Judged};

const TIMEOUT: Duration = Duration::from_secs(300);
/// Messages per second before, during and after the outage.
const RATE: usize = 100;
const USUAL: Duration = Duration::from_secs(30);
/// Rates are measured over this time.
const SPAN: Duration = Duration::from_secs(5);

/// Returns the figures, and a note about them.
pub(super) async fn run(context: &Context, args: &PushArgs) -> Result<(Vec<Figure>, String)> {
    let outage_s = context.common.or(args.outage, 600, 15);
    let dead_letters = context.common.or(args.dead_letters, 10_000, 500);
    let mut failures = Failures::start().await;
    let outage = failures.outage(Duration::from_secs(outage_s)).await?;
    let redrive_s = failures.redrive(dead_letters).await?;
    let figure = |name, unit, sample, must, aim| {
        Figure::new(name, unit, vec![sample]).judged(Judged::Median, must, aim)
    };
    let figures = vec![
        figure("push.rate_after_outage", "x", outage.rate, 1.6, 1.6),
        figure(
            "push.caught_up_after_outage",
            "x",
            outage.caught_up_after,
            2.0,
            2.0,
        ),
        figure("push.redrive_with_kill", "s", redrive_s, 30.0, 5.0),
    ];
    let note = format!(
        "endpoint that returns after {outage_s} s: its highest rate of requests divided by the one before, and the time to \
         catch up divided by the outage; redrive of {dead_letters} dead letters whose node is killed half way"
    );
    Ok((figures, note))
}

/// The consequences of an outage.
#[derive(Clone, Copy, Debug)]
struct Outage {
    /// Highest rate of requests after the outage, divided by the one before.
    rate: f64,
    /// Time until the endpoint has caught up, divided by the duration of the outage.
    caught_up_after: f64,
}

struct Failures {
    cluster: Cluster,
    client: Client,
}

impl Failures {
    async fn start() -> Self {
        let options = ClusterOptions {
            node_count: 3,
            settings: vec![("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned())],
        };
        let cluster = Cluster::start_with(options).await;
        let client = cluster.client().await;
        Self { cluster, client }
    }

    async fn subscribe(
        &self,
        name: &WorkName,
        endpoint: &Endpoint,
        attempts: u32,
    ) -> Result<TopicName> {
        let topic = TopicName::parse(name.as_str())?;
        let admin = self.client.admin();
        admin
            .create_topic(NewTopic::new(topic.clone()).partitions(1))
            .await?;
        let mut new = NewSubscription::new(name.clone(), topic.clone(), endpoint.url());
        new.start = SubscriptionStart::Earliest;
        new.config
            .insert("max_attempts".to_owned(), attempts.to_string());
        admin.create_subscription(new).await?;
        Ok(topic)
    }

    async fn lag(&self, name: &WorkName) -> Option<u64> {
        let described = self.client.admin().describe_subscription(name).await;
        Some(described.ok()?.state?.lag_messages)
    }

    /// Seconds for a redrive of `count` dead letters. The node that delivers is killed after half of them.
    async fn redrive(&mut self, count: usize) -> Result<f64> {
        let (name, endpoint) = (
            WorkName::parse("redriven")?,
            Endpoint::start(|_| Reply::With(500, "x-kb-disposition", "dead-letter".to_owned()))
                .await,
        );
        let topic = self.subscribe(&name, &endpoint, 1).await?;
        publish(&self.client, &topic, count).await?;
        let letters = TopicName::parse("redriven_errors")?;
        let admin = self.client.admin();
        until("all are dead letters", TIMEOUT, async || {
            let ends = admin
                .list_offsets(&letters, &[], OffsetSpec::Latest)
                .await
                .ok()?;
            let end = ends.first()?.offset.as_ref().ok()?.get();
            (end >= count as u64).then_some(())
        })
        .await;
        endpoint.decide(|_| Reply::Status(200));
        let node = until("a node delivers", TIMEOUT, async || {
            Some(admin.describe_subscription(&name).await.ok()?.state?.node)
        })
        .await;
        let started = Instant::now();
        let redrive = SubscriptionRequest::Redrive(RedriveOptions::default());
        admin.request_subscription(&name, &redrive).await?;
        let arrived = async |wanted: usize| {
            until(
                &format!("{wanted} are delivered again"),
                TIMEOUT,
                async || (endpoint.accepted().len() >= wanted).then_some(()),
            )
            .await;
        };
        arrived(count / 2).await;
        self.cluster.node_mut(node).kill();
        phase(format_args!("push: node {node} was killed"));
        arrived(count).await;
        Ok(started.elapsed().as_secs_f64())
    }

    async fn outage(&self, duration: Duration) -> Result<Outage> {
        let (name, endpoint) = (WorkName::parse("outage")?, Endpoint::accepting().await);
        let topic = self.subscribe(&name, &endpoint, 1_000).await?;
        let publishing = tokio::spawn(publish_steadily(self.client.clone(), topic));
        let usual_count = RATE * USUAL.as_secs() as usize;
        until("the usual rate is known", TIMEOUT, async || {
            (endpoint.received_count() >= usual_count).then_some(())
        })
        .await;
        let down_at = Instant::now();
        endpoint.decide(|_| Reply::Status(503));
        // This is the outage.
        tokio::time::sleep(duration).await;
        endpoint.decide(|_| Reply::Status(200));
        let back_at = Instant::now();
        until("it has caught up", TIMEOUT + 4 * duration, async || {
            let lag = self.lag(&name).await?;
            (lag < RATE as u64).then_some(())
        })
        .await;
        let caught_up_after = back_at.elapsed();
        // The end of the limit is measured, too.
        let total = endpoint.received_count() + 2 * RATE * SPAN.as_secs() as usize;
        until("the usual rate is back", TIMEOUT, async || {
            (endpoint.received_count() >= total).then_some(())
        })
        .await;
        publishing.abort();
        let before = endpoint.highest_rate(..down_at, SPAN);
        let after = endpoint.highest_rate(back_at.., SPAN);
        phase(format_args!(
            "push: {before:.0} per second before the outage, up to {after:.0} after it"
        ));
        Ok(Outage {
            rate: after / before,
            caught_up_after: caught_up_after.as_secs_f64() / duration.as_secs_f64(),
        })
    }
}

async fn publish(client: &Client, topic: &TopicName, count: usize) -> Result<()> {
    let records = (0..count).map(|number| ProducerRecord::new(topic.clone(), number.to_string()));
    for published in client
        .publish(records.map(Publication::new).collect())
        .await
    {
        published?;
    }
    Ok(())
}

async fn publish_steadily(client: Client, topic: TopicName) -> Result<()> {
    let mut ticks = interval(Duration::from_millis(100));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    loop {
        ticks.tick().await;
        publish(&client, &topic, RATE / 10).await?;
    }
}
