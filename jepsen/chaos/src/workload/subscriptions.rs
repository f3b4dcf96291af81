//! A subscription that delivers the messages of a topic to an endpoint. The endpoint must accept every message, or
//! the message must become a dead letter. A second subscription has a filter, for `accounting`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_checker::history::{Action, ClientKind, DeliveryOwner, FencingToken};
use flotilla_client::admin::{NewSubscription, SubscriptionStart};
use flotilla_client::{Client, TopicName, WorkName, progress_topic};
use flotilla_harness::endpoint::{Handler, Reaction, Reply, Request, serve};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::Workload;
use super::appender::Appender;
use super::context::{RequestTimeouts, WorkloadContext};
use super::endpoint::DeliveryHandler;
use super::pace::Pace;
use crate::accounting;

pub(crate) const SUBSCRIPTION: &str = "hook";
pub(crate) const FILTERING_SUBSCRIPTION: &str = "sieve";
/// Maximum number of deliveries that a new owner repeats: the outcomes that the previous one may not have stored yet, as
/// limited by `UNSAVED_MAX` in `flotilla-worker`, and its requests in flight.
pub(crate) const REPEATED_MAX: usize = 256 + IN_FLIGHT_MAX;
const IN_FLIGHT_MAX: usize = 16;
const PRODUCERS: u32 = 2;
const BATCH: u32 = 5;
/// Shorter than the time in which another node takes over, so that no change is missed.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn start(
    context: &WorkloadContext,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    let topic = context.topic(Workload::Subscriptions.name())?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/hook", listener.local_addr()?);
    let handler = DeliveryHandler {
        subscription: SUBSCRIPTION,
        seed: context.seed(),
        log: context.process(ClientKind::Http),
    };
    // Messages are delivered until the end of the final reads.
    context.spawn_server(serve(listener, Arc::new(handler)));
    create(&context.setup_client()?, topic.name.clone(), &url).await?;
    create_filtering(context, topic.name.clone()).await?;
    processes.spawn(observe_owner(
        context.clone(),
        WorkName::parse(SUBSCRIPTION)?,
    ));
    for _ in 0..PRODUCERS {
        let appender = Appender::new(context, topic.clone(), RequestTimeouts::Usual)?;
        let pace = Pace::of_rate(context.rate(), PRODUCERS, BATCH, context.stop());
        processes.spawn(appender.run(context.clone(), pace, BATCH));
    }
    Ok(())
}

async fn create(client: &Client, topic: TopicName, url: &str) -> anyhow::Result<()> {
    let mut subscription = NewSubscription::new(WorkName::parse(SUBSCRIPTION)?, topic, url);
    subscription.start = SubscriptionStart::Earliest;
    let config = BTreeMap::from([
        ("max_attempts", "4".to_owned()),
        ("backoff_min_ms", "100".to_owned()),
        ("backoff_max_ms", "1000".to_owned()),
        ("max_in_flight", IN_FLIGHT_MAX.to_string()),
        // Longer than a node can be paused without losing the subscription to another one. Otherwise, it would repeat
        // accepted deliveries.
        ("attempt_timeout_ms", "10000".to_owned()),
    ]);
    let config = config.into_iter();
    subscription
        .config
        .extend(config.map(|(key, value)| (key.to_owned(), value)));
    client.admin().create_subscription(subscription).await?;
    Ok(())
}

async fn create_filtering(context: &WorkloadContext, topic: TopicName) -> anyhow::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/", listener.local_addr()?);
    context.spawn_server(serve(listener, Arc::new(AcceptingHandler)));
    let name = WorkName::parse(FILTERING_SUBSCRIPTION)?;
    let mut subscription = NewSubscription::new(name, topic, &url);
    subscription.start = SubscriptionStart::Earliest;
    let config = [
        ("filter", accounting::FILTER),
        ("backoff_max_ms", "1000"),
        ("backoff_min_ms", "100"),
    ];
    subscription
        .config
        .extend(config.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let admin = context.setup_client()?.admin();
    admin.create_subscription(subscription).await?;
    Ok(())
}

#[derive(Debug)]
struct AcceptingHandler;

impl Handler for AcceptingHandler {
    const BODY_BYTES_MAX: usize = 1 << 20;

    fn handle(&self, _: Request) -> Reaction {
        Reaction::new(Reply::Status(200))
    }
}

/// Records which nodes deliver the messages of a subscription.
pub(super) async fn observe_owner(context: WorkloadContext, name: WorkName) {
    let log = context.process(ClientKind::Harness);
    let job = progress_topic(&name);
    let mut pace = Pace::every(LOOK_INTERVAL, context.stop());
    while pace.next().await {
        // The addresses of the nodes can change.
        let Ok(client) = context.client() else {
            continue;
        };
        let jobs = client.jobs().list().await.unwrap_or_default();
        let owned = jobs
            .iter()
            .find(|found| found.job.as_str() == job.as_str() && found.owner.is_some());
        if let Some(owned) = owned {
            log.event(Action::DeliveryOwner(DeliveryOwner {
                subscription: name.to_string(),
                token: FencingToken::new(owned.token.get()),
            }));
        }
    }
}
