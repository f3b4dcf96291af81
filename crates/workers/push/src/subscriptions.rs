//! The subscriptions of a cluster, each delivered by one of its nodes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::internal::{owner_rights, watch_owned_subscriptions};
use flotilla_client::{
    Client, ClientError, JobName, NodeId, PartitionIndex, dead_letter_topic, progress_topic,
};
use flotilla_local::LocalQueues;
use flotilla_net::OutboundClient;
use flotilla_otlp::Tracer;
use flotilla_secrets::SecretKeys;
use flotilla_selection::Decider;
use flotilla_types::WorkName;
use flotilla_worker::{Assignment, Clock, Incarnation, JournalPlace, Supervisor, Work};
use futures::future::BoxFuture;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::context::{Context, OwnedSubscription};
use crate::delivery::Delivery;
use crate::endpoint::{Recipients, Secrets};
use crate::leases::{self, Leases};
use crate::progress::Progress;
use crate::report::{self, Report};
use crate::settings::Settings;
use crate::trace::{Recording, Replies};

/// Timeout of one call that waits for a change of the configuration.
const WATCH_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before a failed delivery or watch starts again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Everything that push delivery gets from its node.
#[derive(Clone)]
pub struct PushConfig {
    pub node: NodeId,
    pub outbound: OutboundClient,
    pub clock: Clock,
    /// The time by which retention deletes records.
    pub deletion_clock: Clock,
    pub tracer: Option<Tracer>,
    /// Where files with secrets of subscriptions are.
    pub secrets_directory: PathBuf,
    /// For secrets that are stored encrypted.
    pub secret_keys: Option<SecretKeys>,
    /// Where the calls of workers arrive.
    pub queues: LocalQueues,
}

pub(crate) struct Push {
    client: Client,
    config: PushConfig,
    recording: Recording,
}

/// Delivers the messages of the subscriptions that this node owns, until `stop` is cancelled. The client has to
/// act for the node.
pub fn run(client: Client, config: PushConfig, stop: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(supervise(client, config, stop))
}

async fn supervise(client: Client, config: PushConfig, stop: CancellationToken) {
    report::describe_metrics();
    leases::describe_metrics();
    let (configured, receiver) = watch::channel(Arc::default());
    let node = config.node;
    let push = Push::new(client.clone(), config);
    let recording = push.recording.clone();
    let supervisor = Supervisor::new(Arc::new(push), client.clone(), node, receiver);
    let ended = CancellationToken::new();
    let delivering = async {
        supervisor.run(stop.clone()).await;
        ended.cancel();
    };
    tokio::join!(
        delivering,
        recording.run(ended.clone()),
        stop.run_until_cancelled(watch_subscriptions(&client, &configured)),
    );
}

async fn watch_subscriptions(
    client: &Client,
    configured: &watch::Sender<Arc<BTreeMap<JobName, OwnedSubscription>>>,
) {
    let mut version = 0;
    loop {
        match watch_owned_subscriptions(&client.admin(), version, WATCH_TIMEOUT).await {
            Ok((latest, _)) if latest == version => {}
            Ok((latest, subscriptions)) => {
                version = latest;
                let subscriptions = subscriptions.into_iter();
                let jobs = subscriptions
                    .map(|subscription| (job_name(&subscription.work.name), subscription));
                configured.send_replace(Arc::new(jobs.collect()));
            }
            Err(error) => {
                tracing::debug!(%error, "cannot watch the subscriptions: trying again");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// The job and the progress topic of a subscription have the same name.
fn job_name(name: &WorkName) -> JobName {
    JobName::parse(progress_topic(name).as_str())
        .expect("invariant: jobs and topics have the same rules for names")
}

impl Push {
    pub(crate) fn new(client: Client, config: PushConfig) -> Self {
        let recording = Recording::new(&client, config.node)
            .expect("invariant: the settings of the producer are valid");
        Self {
            client,
            config,
            recording,
        }
    }

    async fn deliver(&self, assignment: &Assignment<OwnedSubscription>) -> Result<(), ClientError> {
        let owned = assignment.config.borrow().clone();
        let subscription = &owned.work;
        let name = subscription.name.clone();
        let owner = assignment.ownership.producer_owner();
        let place = JournalPlace {
            topic: progress_topic(&name),
            partition: PartitionIndex::new(0),
            incarnation: Incarnation(subscription.created_at),
        };
        let mut progress =
            Progress::take_over(self.client.clone(), place, owner, subscription).await?;
        if owned.details.has_unique_ids {
            progress
                .begin_unique_ids(&self.client, &subscription.topic)
                .await?;
        }
        if !owned.details.delivery.is_queue() {
            progress.replace_leases(BTreeMap::new());
        }
        let leases = owned.details.delivery.is_queue().then(|| {
            let calls = self.config.queues.open(name.clone());
            let ownership = Arc::clone(&assignment.ownership);
            let queue = (&name, subscription.created_at);
            Leases::take_over(self.config.node, ownership, calls, queue, progress.ledger())
        });
        let client = match owner_rights(&owned.owner).principal.clone() {
            Some(owner) => self.client.on_behalf_of(owner),
            None => self.client.clone(),
        };
        let context = Context {
            node_client: self.client.clone(),
            decider: Decider::new(&client, &owned.work.topic),
            client,
            access: assignment.config.clone(),
            former_ids: progress.ledger().former_ids.clone(),
            outbound: self.config.outbound.clone(),
            tracer: self.config.tracer.clone(),
            clock: Arc::clone(&self.config.clock),
            deletion_clock: Arc::clone(&self.config.deletion_clock),
            subscription: name.clone(),
            topic: subscription.topic.clone(),
            dead_letters: dead_letter_topic(&name),
        };
        let secrets = Secrets {
            subscription: name.clone(),
            directory: self.config.secrets_directory.clone(),
            keys: self.config.secret_keys.clone(),
        };
        let report = Report::new(
            Arc::clone(&assignment.ownership),
            self.config.node,
            name,
            Arc::clone(&self.config.clock),
        );
        let (states, state_questions) = mpsc::channel(1);
        let recorder = self.recording.recorder(subscription.name.clone());
        let replies = Replies {
            ownership: Arc::clone(&assignment.ownership),
            node_client: context.node_client.clone(),
            client: context.client.clone(),
            decider: context.decider.clone(),
            clock: Arc::clone(&context.clock),
            recorder: recorder.clone(),
            states,
        };
        let recipients = Recipients::new(secrets, context.outbound.clone());
        let settings = Settings::new(owned, assignment.config.clone(), recipients);
        let delivery = Delivery::new(
            context,
            settings,
            progress,
            leases,
            report,
            recorder,
            state_questions,
        )?;
        tokio::select! {
            delivered = delivery.run(assignment.stop.clone()) => delivered,
            () = replies.run() => Ok(()),
        }
    }
}

impl Work for Push {
    type Config = OwnedSubscription;

    fn progress_topic(subscription: &OwnedSubscription) -> Option<flotilla_client::TopicName> {
        crate::parked::may_stop_nodes(subscription).then(|| progress_topic(&subscription.work.name))
    }

    fn extra_stops(subscription: &OwnedSubscription) -> u32 {
        crate::parked::extra_stops(subscription)
    }

    async fn show_parked(&self, assignment: Assignment<OwnedSubscription>, reason: String) {
        let (node, clock) = (self.config.node, &self.config.clock);
        crate::parked::report(&assignment.ownership, node, clock, &reason).await;
    }

    async fn run(self: Arc<Self>, assignment: Assignment<OwnedSubscription>) {
        while !assignment.stop.is_cancelled() {
            let delivered = Box::pin(self.deliver(&assignment));
            if let Err(error) = delivered.await {
                let subscription = assignment.config.borrow().work.name.clone();
                tracing::warn!(%subscription, %error, "delivery starts again");
                assignment
                    .stop
                    .run_until_cancelled(tokio::time::sleep(RETRY_DELAY))
                    .await;
            }
        }
    }
}
