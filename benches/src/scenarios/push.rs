//! Measures push delivery to HTTP endpoints: latency, throughput, and the influence of an endpoint that hangs.
//!
//! The same messages go through a polling loop in Python, which is what services use without push delivery. The throughput is
//! compared with an HTTP client that sends the same requests over as many connections.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use flotilla_client::admin::{NewSubscription, SubscriptionStart};
use flotilla_client::{Client, NewTopic, ProducerRecord, Publication, TopicName, WorkName};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::{Endpoint, Reply};
use flotilla_harness::http::{HttpConnection, HttpRequest};
use flotilla_harness::phase::phase;
use futures::future::try_join_all;
use serde::Serialize;
use tokio::process::{Child, Command};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::Context;
use super::push_failures;
use crate::arguments::PushArgs;
use crate::report::{Better, Figure, Goal, Judged, Report};
use crate::summary::quantile_of_sorted;

const TIMEOUT: Duration = Duration::from_secs(300);
const CONNECTIONS: usize = 64;
const PAYLOAD_BYTES: usize = 1_024;
/// How long the endpoint takes for each message when the throughput is measured.
const ENDPOINT_TIME: Duration = Duration::from_millis(10);
const SUBSCRIPTIONS: usize = 100;

pub(super) async fn run(context: &Context, args: &PushArgs) -> Result<Report> {
    let runs = context.common.or(args.runs, 3, 1);
    let messages = context.common.or(args.messages, 20_000, 1_000);
    let mut report = context.begin("push").await?;
    let options = ClusterOptions {
        node_count: 3,
        settings: vec![("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned())],
    };
    let cluster = Cluster::start_with(options).await;
    let bench = Push {
        client: cluster.client().await,
        http_address: cluster.nodes()[0].http_address(),
        messages,
        idle_messages: context.common.or(None, 200, 20),
    };
    let (mut latency, mut polled, mut ratio, mut rates) = (vec![], vec![], vec![], vec![]);
    for run in 0..runs {
        latency.push(
            bench
                .latency(&format!("push-{run}"), Way::Subscription)
                .await?,
        );
        polled.push(bench.latency(&format!("poll-{run}"), Way::Polling).await?);
        let rate = bench.rate(&format!("rate-{run}")).await?;
        ratio.push(rate.subscription / rate.bare_client);
        rates.push(rate.subscription);
        phase(format_args!("push: run {}: {rate:?}", run + 1));
        report.detail(&rate)?;
    }
    let influence = bench.influence_of_a_hanging_endpoint(runs).await?;
    drop(cluster);
    let (failures, note) = push_failures::run(context, args).await?;
    report.figures = vec![
        Figure::new("push.latency_p50", "ms", latency).judged(Judged::Median, 10.0, 3.0),
        Figure::new("push.latency_p50_of_polling_loop", "ms", polled),
        Figure::new("push.rate", "1/s", rates),
        Figure::new("push.rate_to_bare_client", "x", ratio).judged_by(Goal {
            judged: Judged::Median,
            better: Better::Higher,
            must: 0.4,
            aim: 0.8,
        }),
        Figure::new("push.p99_beside_a_hanging_endpoint", "x", influence).judged(
            Judged::Median,
            1.2,
            1.1,
        ),
    ];
    report.figures.extend(failures);
    report.notes.push(note);
    report.notes.push(format!(
        "latency from the request to publish until the message is at the endpoint, one message at a time; throughput of one \
         subscription with {CONNECTIONS} requests in flight and messages of {PAYLOAD_BYTES} bytes to an endpoint that takes \
         {} ms, divided by that of an HTTP client with {CONNECTIONS} connections; p99 of {SUBSCRIPTIONS} subscriptions, one of \
         which has an endpoint that never answers, divided by p99 without it",
        ENDPOINT_TIME.as_millis()
    ));
    Ok(report)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    Subscription,
    Polling,
}

struct Push {
    client: Client,
    http_address: String,
    messages: usize,
    idle_messages: usize,
}

/// Messages per second.
#[derive(Debug, Serialize)]
struct Rate {
    subscription: f64,
    bare_client: f64,
}

impl Push {
    async fn create_topic(&self, name: &str) -> Result<TopicName> {
        let topic = TopicName::parse(name)?;
        let new = NewTopic::new(topic.clone()).partitions(1);
        self.client.admin().create_topic(new).await?;
        Ok(topic)
    }

    async fn subscribe(&self, name: &str, topic: &TopicName, endpoint: &Endpoint) -> Result<()> {
        let name = WorkName::parse(name)?;
        let mut new = NewSubscription::new(name, topic.clone(), endpoint.url());
        new.start = SubscriptionStart::Earliest;
        self.client.admin().create_subscription(new).await?;
        Ok(())
    }

    async fn publish(&self, topic: &TopicName, texts: &[String]) -> Result<()> {
        let records = texts
            .iter()
            .map(|text| ProducerRecord::new(topic.clone(), text.clone()));
        let publications = records.map(Publication::new).collect();
        for published in self.client.publish(publications).await {
            published?;
        }
        Ok(())
    }

    fn poll(&self, topic: &TopicName, endpoint: &Endpoint) -> Result<Child> {
        let mut command = Command::new("python3");
        command.args(["-c", include_str!("poll.py"), &self.http_address]);
        command
            .args([topic.as_str(), endpoint.url()])
            .stdin(Stdio::null());
        command
            .kill_on_drop(true)
            .spawn()
            .context("python3 does not start")
    }

    /// Median time until a single message arrives, in milliseconds.
    async fn latency(&self, name: &str, way: Way) -> Result<f64> {
        let (topic, endpoint) = (self.create_topic(name).await?, Endpoint::accepting().await);
        let _polling = match way {
            Way::Subscription => {
                self.subscribe(name, &topic, &endpoint).await?;
                None
            }
            Way::Polling => Some(self.poll(&topic, &endpoint)?),
        };
        self.publish(&topic, &["warm-up".to_owned()]).await?;
        let first = until("the first message arrives", TIMEOUT, async || {
            (endpoint.received_count() > 0).then_some(())
        });
        first.await;
        let mut published = BTreeMap::new();
        let mut ticks = interval(Duration::from_millis(50));
        for number in 0..self.idle_messages {
            ticks.tick().await;
            let text = format!("message {number}");
            published.insert(text.clone(), Instant::now());
            self.publish(&topic, &[text]).await?;
        }
        self.wait_for(&endpoint, self.idle_messages + 1).await;
        micros(&endpoint, &published, 0.5).map(|micros| micros / 1e3)
    }

    async fn wait_for(&self, endpoint: &Endpoint, count: usize) {
        until(&format!("{count} messages arrive"), TIMEOUT, async || {
            (endpoint.received_count() >= count).then_some(())
        })
        .await;
    }

    async fn rate(&self, name: &str) -> Result<Rate> {
        let topic = self.create_topic(name).await?;
        let endpoint = Endpoint::start(|_| Reply::After(ENDPOINT_TIME, 200)).await;
        let texts: Vec<_> = (0..self.messages)
            .map(|number| format!("{number:0PAYLOAD_BYTES$}"))
            .collect();
        self.publish(&topic, &texts).await?;
        self.subscribe(name, &topic, &endpoint).await?;
        self.wait_for(&endpoint, texts.len()).await;
        let subscription = arrival_rate(&endpoint)?;

        let bare = Endpoint::start(|_| Reply::After(ENDPOINT_TIME, 200)).await;
        let address = bare
            .url()
            .trim_start_matches("http://")
            .trim_end_matches("/hook")
            .to_owned();
        let connections = texts
            .chunks(texts.len().div_ceil(CONNECTIONS))
            .map(|texts| {
                let address = address.clone();
                async move {
                    let mut connection = HttpConnection::open(&address).await?;
                    for text in texts {
                        let response = connection
                            .ask(&HttpRequest::post("/hook", text.clone()))
                            .await?;
                        ensure!(response.status == 200, "the endpoint refused a message");
                    }
                    Ok(())
                }
            });
        try_join_all(connections).await?;
        Ok(Rate {
            subscription,
            bare_client: arrival_rate(&bare)?,
        })
    }

    /// The p99 latency with a hanging endpoint, divided by the one without, in each run. Each subscription has its own topic,
    /// and the topics get messages in turn. Otherwise, all latencies would depend on the same few moments.
    async fn influence_of_a_hanging_endpoint(&self, runs: usize) -> Result<Vec<f64>> {
        let endpoint = Endpoint::accepting().await;
        let mut topics = Vec::new();
        for number in 1..SUBSCRIPTIONS {
            let name = format!("one-of-many-{number}");
            let topic = self.create_topic(&name).await?;
            self.subscribe(&name, &topic, &endpoint).await?;
            self.publish(&topic, &["warm-up".to_owned()]).await?;
            topics.push(topic);
        }
        self.wait_for(&endpoint, topics.len()).await;
        let hanging = Endpoint::start(|_| Reply::Hang).await;
        let mut influence = Vec::new();
        for run in 0..runs {
            let mut order = [false, true];
            if run % 2 == 1 {
                order.reverse();
            }
            let (mut with, mut without) = (0.0, 0.0);
            for is_beside in order {
                let word = format!("{run} {is_beside}");
                if !is_beside {
                    without = self.p99(&topics, &endpoint, &word).await?;
                    continue;
                }
                let name = format!("hanging-{run}");
                let topic = self.create_topic(&name).await?;
                let texts: Vec<_> = (0..self.messages)
                    .map(|number| number.to_string())
                    .collect();
                self.publish(&topic, &texts).await?;
                let before = hanging.received_count();
                self.subscribe(&name, &topic, &hanging).await?;
                self.wait_for(&hanging, before + 1).await;
                with = self.p99(&topics, &endpoint, &word).await?;
                let admin = self.client.admin();
                admin.delete_subscription(&WorkName::parse(&name)?).await?;
            }
            phase(format_args!(
                "push: p99 {without:.0} µs without a hanging endpoint, {with:.0} µs with one"
            ));
            influence.push(with / without);
        }
        Ok(influence)
    }

    async fn p99(&self, topics: &[TopicName], endpoint: &Endpoint, word: &str) -> Result<f64> {
        let before = endpoint.received_count();
        let mut published = BTreeMap::new();
        let mut ticks = interval(Duration::from_millis(10));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let count = 10 * self.idle_messages;
        for (number, topic) in (0..count).zip(topics.iter().cycle()) {
            ticks.tick().await;
            let text = format!("{word} {number}");
            published.insert(text.clone(), Instant::now());
            self.publish(topic, &[text]).await?;
        }
        self.wait_for(endpoint, before + count).await;
        micros(endpoint, &published, 0.99)
    }
}

/// A quantile of the time from publishing until arrival.
fn micros(
    endpoint: &Endpoint,
    published: &BTreeMap<String, Instant>,
    quantile: f64,
) -> Result<f64> {
    let received = endpoint.received().into_iter();
    let latencies = received.filter_map(|request| {
        let published = published.get(&request.text())?;
        u64::try_from((request.at - *published).as_micros()).ok()
    });
    let mut latencies: Vec<_> = latencies.collect();
    latencies.sort_unstable();
    let found = quantile_of_sorted(&latencies, quantile).context("messages arrived")?;
    Ok(found as f64)
}

/// Messages per second between the first and the last one.
fn arrival_rate(endpoint: &Endpoint) -> Result<f64> {
    let received = endpoint.received();
    let first = received.iter().map(|request| request.at).min();
    let last = received.iter().map(|request| request.at).max();
    let (first, last) = first.zip(last).context("messages arrived")?;
    Ok(received.len() as f64 / (last - first).as_secs_f64())
}
