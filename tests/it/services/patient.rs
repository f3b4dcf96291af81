//! Instances whose health the tests control.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use flotilla_client::{
    Client, GroupConfig, GroupConsumer, Inbox, NewInstance, Registration, Subscription,
};
use flotilla_services::{BoxError, Context, Message, Service, async_trait};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::services::fixtures::{Seen, id, kind};

/// The service `profile`. Its health check and its handlers fail while it is ill. `who` replies with the id of the instance.
#[derive(Clone, Default)]
pub(super) struct Patient {
    is_ill: Arc<AtomicBool>,
    /// When the first check of this illness has failed.
    pub(super) reported_at: Arc<Mutex<Option<Instant>>>,
    /// Number of calls of its handlers.
    pub(super) attempts: Arc<AtomicUsize>,
    /// The messages of the type `note` that it has handled.
    pub(super) seen: Seen,
}

impl Patient {
    pub(super) fn fall_ill(&self) {
        *self.reported_at.lock() = None;
        self.is_ill.store(true, Ordering::SeqCst);
    }

    pub(super) fn recover(&self) {
        self.is_ill.store(false, Ordering::SeqCst);
    }

    fn attempt(&self) -> Result<(), BoxError> {
        self.attempts.fetch_add(1, Ordering::SeqCst);
        self.use_database()
    }

    fn use_database(&self) -> Result<(), BoxError> {
        if self.is_ill.load(Ordering::SeqCst) {
            return Err("no database".into());
        }
        Ok(())
    }
}

#[async_trait]
impl Service for Patient {
    fn service_type(&self) -> &str {
        "profile"
    }

    async fn start(&self, context: &Context) -> Result<(), BoxError> {
        let patient = self.clone();
        context.handle("note", move |message: Message| {
            let attempted = patient.attempt();
            std::future::ready(attempted.map(|()| patient.seen.0.lock().push(message)))
        });
        let (patient, instance) = (self.clone(), context.instance_id().to_string());
        context.handle("who", move |_| {
            std::future::ready(patient.attempt().map(|()| instance.clone()))
        });
        Ok(())
    }

    async fn health(&self) -> Result<(), BoxError> {
        self.use_database().inspect_err(|_| {
            self.reported_at.lock().get_or_insert_with(Instant::now);
        })
    }
}

/// An instance that stays in the group of its inbox whatever its health, as those of the first libraries do.
pub(super) struct Stayer {
    pub(super) registration: Registration,
    pub(super) inbox: Inbox,
    pub(super) group: GroupConsumer,
}

impl Stayer {
    pub(super) async fn join(client: &Client, service: &str, name: &str) -> Self {
        let instance = NewInstance::new(kind(service), "1.0.0").id(id(name));
        let registration = client.services().register(instance).await.unwrap();
        let messages = client.service_messages();
        let inbox = messages
            .open_inbox(&kind(service), &id(name))
            .await
            .unwrap();
        let topics = Subscription::Topics(vec![inbox.topic.clone()]);
        let config = GroupConfig {
            client_name: name.to_owned(),
            ..GroupConfig::new(inbox.group.clone(), topics)
        };
        Self {
            registration,
            inbox,
            group: client.group_consumer(config).unwrap(),
        }
    }

    /// The number of partitions that it holds, after it has released the revoked ones.
    pub(super) async fn partitions(&mut self) -> usize {
        self.group.poll(0).await.unwrap();
        self.group.assignment().len()
    }
}
