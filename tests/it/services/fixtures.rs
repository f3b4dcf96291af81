//! Services for the tests of `flotilla-services`.

use std::sync::Arc;
use std::time::Duration;

use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_services::{
    BoxError, Broker, Config, Context, InstanceId, Message, Service, ServiceType, async_trait,
};
use parking_lot::Mutex;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// A service whose `start` is a closure.
pub(crate) struct Scripted<F>(pub(crate) &'static str, pub(crate) F);

#[async_trait]
impl<F: Fn(&Context) + Send + Sync + 'static> Service for Scripted<F> {
    fn service_type(&self) -> &str {
        self.0
    }

    async fn start(&self, context: &Context) -> Result<(), BoxError> {
        self.1(context);
        Ok(())
    }
}

/// The messages that handlers have got.
#[derive(Clone, Default)]
pub(crate) struct Seen(pub(crate) Arc<Mutex<Vec<Message>>>);

impl Seen {
    /// Records the messages of the type `note`.
    pub(crate) fn notes(&self) -> impl Fn(&Context) + use<> {
        let seen = self.clone();
        move |context| {
            let seen = seen.clone();
            context.handle("note", move |message| {
                seen.0.lock().push(message);
                async { Ok(()) }
            });
        }
    }

    pub(crate) fn texts(&self) -> Vec<String> {
        self.0
            .lock()
            .iter()
            .map(|message| text(&message.payload))
            .collect()
    }

    pub(crate) async fn wait_for(&self, payload: &str) {
        until(payload, TIMEOUT, async || {
            self.texts()
                .iter()
                .any(|text| text == payload)
                .then_some(())
        })
        .await;
    }
}

pub(crate) fn text(payload: &[u8]) -> String {
    String::from_utf8(payload.to_vec()).unwrap()
}

pub(crate) fn kind(name: &str) -> ServiceType {
    ServiceType::parse(name).unwrap()
}

pub(crate) fn id(name: &str) -> InstanceId {
    InstanceId::parse(name).unwrap()
}

pub(crate) fn message(to: &str, message_type: &str, payload: impl Into<String>) -> Message {
    Message::new(kind(to), message_type, payload.into())
}

/// Settings with short pauses.
pub(crate) fn config(cluster: &Cluster) -> Config {
    let mut config = Config::default();
    config.cluster = Some(cluster.client_config());
    config.backoff_min = Duration::from_millis(10);
    config
}

pub(crate) async fn started(config: Config, service: impl Service) -> Broker {
    let broker = Broker::new(config).unwrap();
    broker.register_service(service).unwrap();
    broker.start().await.unwrap();
    broker
}
