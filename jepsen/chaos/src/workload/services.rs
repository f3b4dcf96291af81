//! Messages for a service whose instances crash, stop and start. The inbox is checked like every topic, and an instance must
//! handle each of its messages.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_checker::history::{ClientKind, Offset, Place, Produce, Produced, RecordValue};
use flotilla_client::{ClientConfig, PartitionIndex, ServiceType};
use flotilla_protocol::limits::INBOX_PARTITIONS;
use flotilla_protocol::services::inbox_topic;
use flotilla_services::{BoxError, Broker, Config, Context, Message, Service, async_trait};
use flotilla_types::partition_of_key;
use futures::FutureExt;
use parking_lot::Mutex;
use rand::RngExt;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::Workload;
use super::context::{LoadedTopic, WorkloadContext};
use super::pace::Pace;
use crate::payload::{decode, encode};

const SENDERS: u32 = 4;
const INSTANCES: u32 = 2;
const KEYS: u32 = 20;
const MESSAGE_TYPE: &str = "value";

struct Receiving(Arc<Mutex<HashSet<RecordValue>>>);

#[async_trait]
impl Service for Receiving {
    fn service_type(&self) -> &str {
        Workload::Services.name()
    }

    async fn start(&self, context: &Context) -> Result<(), BoxError> {
        let handled = Arc::clone(&self.0);
        let handler = move |message: Message| {
            let handled = Arc::clone(&handled);
            async move {
                // Most crashes find messages in progress, and some of those take longer than a commit.
                let millis = if rand::random_ratio(1, 50) {
                    500
                } else {
                    rand::random_range(0..10)
                };
                sleep(Duration::from_millis(millis)).await;
                handled.lock().extend(decode(&message.payload));
                Ok(())
            }
        };
        context.handle(MESSAGE_TYPE, handler.clone());
        // The final phase appends records without headers to every topic.
        context.handle("", handler);
        Ok(())
    }
}

pub(crate) fn service() -> anyhow::Result<ServiceType> {
    Ok(ServiceType::parse(Workload::Services.name())?)
}

pub(crate) fn is_handled(context: &WorkloadContext, value: RecordValue) -> bool {
    context.handled.lock().contains(&value)
}

pub(crate) async fn start_instance(context: &WorkloadContext) -> anyhow::Result<Broker> {
    let mut config = Config::default();
    config.cluster = Some(ClientConfig {
        deadline: Duration::from_secs(5),
        ..ClientConfig::new(context.client_addresses())
    });
    (config.lease, config.stop_timeout) = (Duration::from_secs(3), Duration::from_secs(1));
    let broker = Broker::new(config)?;
    broker.register_service(Receiving(Arc::clone(&context.handled)))?;
    broker.start().await?;
    Ok(broker)
}

pub(super) async fn start(
    context: &WorkloadContext,
    processes: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    start_instance(context).await?.stop().await?;
    let topic = LoadedTopic {
        name: inbox_topic(&service()?),
        partitions: INBOX_PARTITIONS,
        is_compacted: false,
    };
    // Longer than the maximum clock jump.
    let window = BTreeMap::from([("deduplication_window_ms".to_owned(), "86400000".to_owned())]);
    context
        .setup_client()?
        .admin()
        .alter_topic(&topic.name, window, Vec::new())
        .await?;
    context.add_topic(topic.clone());
    for _ in 0..INSTANCES {
        processes.spawn(
            context
                .stop()
                .clone()
                .run_until_cancelled_owned(churn_instances(context.clone()))
                .map(drop),
        );
    }
    for _ in 0..SENDERS {
        processes.spawn(send(context.clone(), service()?, topic.clone()));
    }
    Ok(())
}

async fn churn_instances(context: WorkloadContext) {
    let mut rng = context.rng(&context.process(ClientKind::Harness));
    loop {
        let started = start_instance(&context).await;
        sleep(Duration::from_millis(if started.is_ok() {
            rng.random_range(2_000..15_000)
        } else {
            500
        }))
        .await;
        // Otherwise it crashes.
        if let Ok(broker) = started
            && rng.random_bool(0.5)
        {
            let _ = broker.stop().await;
        }
    }
}

async fn send(context: WorkloadContext, service: ServiceType, topic: LoadedTopic) {
    let mut log = context.process(ClientKind::Native);
    let (mut rng, mut pace) = (
        context.rng(&log),
        Pace::of_rate(context.rate(), SENDERS, 1, context.stop()),
    );
    let Ok(client) = context.client() else { return };
    while pace.next().await {
        let (value, key) = (log.next_value(), rng.random_range(0..KEYS).to_string());
        let partition =
            PartitionIndex::new(1 + partition_of_key(key.as_bytes(), INBOX_PARTITIONS - 1).get());
        let mut request = Produce::new(topic.partition(partition), [value]);
        request.records[0].message_id = Some(value.to_string());
        let pending = log.begin(request);
        let message = Message::new(service.clone(), MESSAGE_TYPE, encode(value))
            .key(key)
            .id(value.to_string());
        let stored = client.service_messages().send(message).await;
        let place = |stored: &flotilla_client::Published| Place {
            offset: Offset::new(stored.offset.get()),
            is_duplicate: stored.duplicate,
        };
        pending.end_with(stored.as_ref().map(|stored| Produced {
            places: vec![place(stored)],
        }));
    }
}
