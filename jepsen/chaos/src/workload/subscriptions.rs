//! A subscription that delivers the messages of a topic to an endpoint. The endpoint must accept every message, or
//! the message must become a dead letter.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_checker::history::{Action, ClientKind, DeliveryOwner, FencingToken};
use flotilla_client::admin::{NewSubscription, SubscriptionStart};
use flotilla_client::{Client, TopicName, WorkName, progress_topic};
use flotilla_harness::endpoint::serve;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::Workload;
use super::appender::Appender;
use super::context::{RequestTimeouts, WorkloadContext};
use super::endpoint::DeliveryHandler;
use super::pace::Pace;
use crate::recorder::ProcessLog;

pub(crate) const SUBSCRIPTION: &str = "hook";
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
    let observer = OwnerObserver {
        log: context.process(ClientKind::Harness),
        known: None,
    };
    processes.spawn(observer.run(context.clone()));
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

/// Records which nodes deliver the messages.
struct OwnerObserver {
    log: ProcessLog,
    known: Option<FencingToken>,
}

impl OwnerObserver {
    async fn run(mut self, context: WorkloadContext) {
        let mut pace = Pace::every(LOOK_INTERVAL, context.stop());
        while pace.next().await {
            // The addresses of the nodes can change.
            if let Ok(client) = context.client() {
                self.look(&client).await;
            }
        }
    }

    async fn look(&mut self, client: &Client) {
        let Ok(name) = WorkName::parse(SUBSCRIPTION) else {
            return;
        };
        let job = progress_topic(&name);
        let jobs = client.jobs().list().await.unwrap_or_default();
        let mut owned = jobs
            .iter()
            .filter(|found| found.job.as_str() == job.as_str() && found.owner.is_some());
        let token = owned
            .next()
            .map(|found| FencingToken::new(found.token.get()));
        if let Some(token) = token
            && self.known != Some(token)
        {
            self.known = Some(token);
            let subscription = SUBSCRIPTION.to_owned();
            let owner = DeliveryOwner {
                subscription,
                token,
            };
            self.log.event(Action::DeliveryOwner(owner));
        }
    }
}
