//! The nodes that own the queue one after the other, and their faults. Each runs the real delivery.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use flotilla_client::{JobConfig, JobName, NodeId};
use flotilla_local::{LocalQueues, QueueFormat};
use flotilla_net::{AllowedNetworks, OutboundClient};
use flotilla_worker::{Assignment, Clock, Work};
use parking_lot::Mutex;
use rand::RngExt;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::cluster::Cluster;
use super::history::{Event, Fault, Tenure};
use super::services::{QUEUE, connect};
use super::timeline::wait_ms;
use crate::context::OwnedSubscription;
use crate::delivery::DRAIN_TIMEOUT;
use crate::subscriptions::{Push, PushConfig};

const SESSION_TIMEOUT_MS: u64 = 2_000;

/// A queue sends no requests with it.
static OUTBOUND: LazyLock<OutboundClient> =
    LazyLock::new(|| OutboundClient::new(AllowedNetworks::default()).unwrap());

/// Where workers find the owners, including former ones.
pub(super) type Directory = Arc<Mutex<Vec<(Tenure, LocalQueues)>>>;

pub(super) struct Owners {
    pub(super) cluster: Arc<Cluster>,
    pub(super) subscription: watch::Receiver<OwnedSubscription>,
    pub(super) directory: Directory,
}

pub(super) struct Owner {
    tenure: Tenure,
    stop: CancellationToken,
    is_running: watch::Sender<bool>,
    task: AbortOnDropHandle<()>,
}

/// The cluster reaches format level 4 after the first tenure.
#[derive(Debug)]
struct Upgrade(Tenure);

impl QueueFormat for Upgrade {
    fn has_saved_leases(&self) -> bool {
        self.0 > 0
    }
}

impl Owners {
    /// Returns the last owner, when the faults have ended.
    pub(super) async fn run_with_faults(&self) -> Owner {
        let timeline = self.cluster.timeline;
        let mut random = timeline.random("owners");
        let mut owner = self.start(0).await;
        loop {
            // The short times hit an owner that is still taking over.
            let longest_ms = [150, 1_500, 4_000, 4_000][random.random_range(0..4)];
            wait_ms(random.random_range(1..longest_ms)).await;
            if !timeline.has_faults() {
                return owner;
            }
            let tenure = owner.tenure;
            match random.random_range(0..10) {
                0..3 => {
                    self.cluster.note(Event::Fault(Fault::Crash));
                    owner.kill().await;
                    wait_ms(random.random_range(1..1_000)).await;
                    owner = self.start(tenure + 1).await;
                }
                3..8 => {
                    self.cluster.note(Event::Fault(Fault::HandOver));
                    let began_ms = timeline.now_ms();
                    owner.stop.cancel();
                    owner.task.await.unwrap();
                    let took = Duration::from_millis(timeline.now_ms() - began_ms);
                    owner = self.start(tenure + u32::from(took >= DRAIN_TIMEOUT)).await;
                }
                8 => {
                    self.cluster.note(Event::Fault(Fault::Pause));
                    owner.is_running.send_replace(false);
                    wait_ms(random.random_range(1..SESSION_TIMEOUT_MS / 4)).await;
                    owner.is_running.send_replace(true);
                }
                _ => {
                    self.cluster.note(Event::Fault(Fault::Stall));
                    owner.is_running.send_replace(false);
                    wait_ms(SESSION_TIMEOUT_MS).await;
                    let stalled = std::mem::replace(&mut owner, self.start(tenure + 1).await);
                    wait_ms(random.random_range(1..1_000)).await;
                    stalled.is_running.send_replace(true);
                    wait_ms(random.random_range(1..500)).await;
                    stalled.kill().await;
                }
            }
        }
    }

    async fn start(&self, tenure: Tenure) -> Owner {
        let is_running = watch::Sender::new(true);
        let client = connect(&self.cluster, is_running.subscribe()).await;
        let job = JobConfig {
            session_timeout: Duration::from_millis(SESSION_TIMEOUT_MS),
            ..JobConfig::new(JobName::parse(QUEUE).unwrap())
        };
        let ownership = client.jobs().acquire(job).await.unwrap();
        let timeline = self.cluster.timeline;
        let clock: Clock = Arc::new(move || timeline.timestamp());
        let queues = LocalQueues::new(Arc::new(Upgrade(tenure)));
        self.directory.lock().push((tenure, queues.clone()));
        let config = PushConfig {
            node: NodeId::new(ownership.token().get()),
            outbound: OUTBOUND.clone(),
            deletion_clock: Arc::clone(&clock),
            clock,
            tracer: None,
            secrets_directory: PathBuf::new(),
            secret_keys: None,
            queues,
        };
        let stop = CancellationToken::new();
        let work = Arc::new(Push::new(client, config)).run(Assignment {
            config: self.subscription.clone(),
            ownership: Arc::new(ownership),
            stop: stop.clone(),
        });
        let task = tokio::spawn(run_unless_paused(work, is_running.subscribe()));
        Owner {
            tenure,
            stop,
            is_running,
            task: AbortOnDropHandle::new(task),
        }
    }
}

impl Owner {
    /// Panics if the delivery has panicked.
    pub(super) async fn kill(self) {
        self.is_running.send_replace(false);
        self.task.abort();
        let ended = self.task.await;
        assert!(ended.unwrap_err().is_cancelled(), "the owner has panicked");
    }
}

async fn run_unless_paused(work: impl Future<Output = ()>, mut is_running: watch::Receiver<bool>) {
    let mut work = pin!(work);
    loop {
        let may_run = *is_running.borrow_and_update();
        tokio::select! {
            biased;
            Ok(()) = is_running.changed() => {}
            () = &mut work, if may_run => return,
            else => return,
        }
    }
}
