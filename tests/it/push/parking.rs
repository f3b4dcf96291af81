//! Work that has stopped two nodes is parked before it is given to a third. Work that panics starts again.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_client::{JobName, NodeId, TopicName};
use flotilla_harness::phase::phase;
use flotilla_protocol::v1;
use flotilla_protocol::v1::jobs_client::JobsClient;
use flotilla_worker::{Assignment, Configured, Supervisor, Tasks, Work};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::push::delivery::{TIMEOUT, start_cluster};
use crate::support::raw_api::RawNode;
use crate::support::topics::{create, name};

/// Tells the test what it is asked to do.
struct Observed(mpsc::Sender<String>);

impl Work for Observed {
    type Config = u32;

    async fn run(self: Arc<Self>, assignment: Assignment<u32>) {
        self.0.send("runs".to_owned()).await.unwrap();
        assignment.stop.cancelled().await;
    }

    fn progress_topic(_: &u32) -> Option<TopicName> {
        Some(name("progress"))
    }

    async fn show_parked(&self, _: Assignment<u32>, reason: String) {
        self.0.send(reason).await.unwrap();
        pending().await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn work_is_parked_after_two_stops_until_it_changes() {
    let cluster = start_cluster(1).await;
    let client = cluster.client().await;
    create(&client, &name("progress"), 1, 1).await;
    let job = JobName::parse("export").unwrap();
    let version = |version| Arc::new(Configured::from([(job.clone(), version)]));
    let (configure, configured) = watch::channel(version(1));
    let (sender, mut observed) = mpsc::channel(1);
    let mut next = async || timeout(TIMEOUT, observed.recv()).await.unwrap().unwrap();
    let start_node = |stop: CancellationToken| {
        let work = Arc::new(Observed(sender.clone()));
        let supervisor = Supervisor::new(work, client.clone(), NodeId::new(1), configured.clone());
        tokio::spawn(supervisor.run(stop))
    };

    phase("two nodes vanish just after their takeover");
    for _ in 0..2 {
        let node = start_node(CancellationToken::new());
        assert_eq!(next().await, "runs");
        node.abort();
        // Instead of the session timeout.
        let listed = client.jobs().list().await.unwrap();
        let owned = listed.into_iter().find(|one| one.job == job).unwrap();
        let release = v1::ReleaseJobRequest {
            job: job.to_string(),
            owner_id: owned.owner.unwrap().id.to_string(),
            token: owned.token.get(),
        };
        let mut jobs = JobsClient::new(RawNode::of(&cluster.nodes()[0]).channel());
        jobs.release_job(release).await.unwrap();
    }

    phase("the third parks the work, until its configuration changes");
    let stop = CancellationToken::new();
    let third = start_node(stop.clone());
    let reason = next().await;
    assert!(reason.starts_with("parked for 1 min"), "{reason}");
    configure.send_replace(version(2));
    assert_eq!(next().await, "runs");

    phase("a node that stops in order is not counted");
    stop.cancel();
    third.await.unwrap();
    let fourth = start_node(CancellationToken::new());
    assert_eq!(next().await, "runs");
    fourth.abort();
}

/// Reports its fencing token at each start. A task of the first start panics, and nothing waits for that task.
struct PanicsOnce {
    tokens: mpsc::Sender<u64>,
    has_panicked: AtomicBool,
}

impl Work for PanicsOnce {
    type Config = ();

    async fn run(self: Arc<Self>, assignment: Assignment<()>) {
        let token = assignment.ownership.token().get();
        self.tokens.send(token).await.unwrap();
        let mut tasks = Tasks::new();
        let has_panicked = self.has_panicked.swap(true, Ordering::Relaxed);
        tasks.spawn(async move { assert!(has_panicked, "on purpose") });
        assignment.stop.cancelled().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn work_starts_again_after_the_panic_of_a_child_task() {
    let cluster = start_cluster(1).await;
    let job = JobName::parse("export").unwrap();
    let (_configure, configured) = watch::channel(Arc::new(Configured::from([(job, ())])));
    let (tokens, mut started) = mpsc::channel(1);
    let work = Arc::new(PanicsOnce {
        tokens,
        has_panicked: AtomicBool::new(false),
    });
    let supervisor = Supervisor::new(work, cluster.client().await, NodeId::new(1), configured);
    let stop = CancellationToken::new();
    let supervising = tokio::spawn(supervisor.run(stop.clone()));

    let first = timeout(TIMEOUT, started.recv()).await.unwrap().unwrap();
    let second = timeout(TIMEOUT, started.recv()).await.unwrap().unwrap();

    assert!(second > first, "{first}, {second}");
    stop.cancel();
    supervising.await.unwrap();
}
