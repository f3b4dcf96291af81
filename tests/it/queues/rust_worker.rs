//! The worker of the Rust client.

use std::future::pending;
use std::time::Duration;

use flotilla_client::{ClientError, ErrorCode, HandlerError, Queue, QueueJob, WorkerOptions};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::worker::{Worker, publish_jobs};
use crate::push::delivery::{QUICK, TIMEOUT, wait_for_state, work};
use crate::support::interfaces::value;
use crate::support::topics::{create, name};

/// Ends a handler. The handler panics if this is dropped.
type Reply = oneshot::Sender<Result<(), HandlerError>>;

/// A worker whose handlers wait for the test.
struct ControlledWorker {
    started: mpsc::Receiver<(QueueJob, Reply)>,
    stop: CancellationToken,
    task: JoinHandle<Result<(), ClientError>>,
}

impl ControlledWorker {
    fn start(queue: Queue, options: WorkerOptions) -> Self {
        let (sender, started) = mpsc::channel(8);
        let handler = move |job: QueueJob| {
            let (reply, result) = oneshot::channel();
            sender.try_send((job, reply)).unwrap();
            async move { result.await.expect("on purpose") }
        };
        let stop = CancellationToken::new();
        let stopped = stop.clone().cancelled_owned();
        let task = tokio::spawn(async move { queue.work(&options, stopped, handler).await });
        Self {
            started,
            stop,
            task,
        }
    }

    async fn next(&mut self, attempt: u32) -> (String, Reply) {
        let (job, reply) = timeout(TIMEOUT, self.started.recv())
            .await
            .unwrap()
            .unwrap();
        assert_eq!(job.attempt, attempt, "{job:?}");
        (value(&job.record), reply)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_renews_only_what_it_runs_and_stops_gracefully() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a", "b", "c"]).await;
    let other = Worker::of_new_queue(&client, "work", &[("attempt_timeout_ms", "2s")]).await;
    let mut options = WorkerOptions::default();
    options.concurrency = 2;
    options.grace = Duration::from_secs(1);
    let mut worker = ControlledWorker::start(other.queue.clone(), options);
    let (_, finishing) = worker.next(1).await;
    let (unfinished, _hanging) = worker.next(1).await;

    until("both jobs have outlived a lease", TIMEOUT, async || {
        let leases = other.queue.describe().await.unwrap().leases;
        assert_eq!(leases.len(), 2);
        leases
            .iter()
            .all(|lease| lease.expires_at.as_millis() - lease.leased_at.as_millis() > 4_000)
            .then_some(())
    })
    .await;

    phase("one job finishes within the grace period, and the other keeps its attempt");
    worker.stop.cancel();
    finishing.send(Ok(())).unwrap();
    timeout(TIMEOUT, worker.task)
        .await
        .unwrap()
        .unwrap()
        .unwrap();
    other.expect([(unfinished.as_str(), 1), ("c", 1)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn handler_that_fails_panics_or_hangs_loses_no_job() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    create(&client, &name("jobs"), 1, 1).await;
    publish_jobs(&client, &["a"]).await;
    let queue = Worker::of_new_queue(&client, "work", &QUICK).await.queue;
    let mut options = WorkerOptions::default();
    options.timeout = Duration::from_secs(2);
    let mut worker = ControlledWorker::start(queue.clone(), options.clone());

    for (attempt, error) in [
        (1, HandlerError::Defer(Duration::ZERO)),
        (1, "boom".into()),
        (
            2,
            HandlerError::RetryAfter(Duration::ZERO, "later".to_owned()),
        ),
    ] {
        worker.next(attempt).await.1.send(Err(error)).unwrap();
    }
    drop(worker.next(3).await);
    let _hanging = worker.next(4).await;
    let rejection = HandlerError::Reject("bad job".to_owned());
    worker.next(5).await.1.send(Err(rejection)).unwrap();
    let state = wait_for_state(&client, "work", "done", |state| state.dead_lettered == 1).await;
    let attempts = format!("{:?}", state.last_attempts);
    for reason in [
        "boom",
        "later",
        "on purpose",
        "timed out after 2 s",
        "bad job",
    ] {
        assert!(attempts.contains(reason), "{reason}: {attempts}");
    }

    phase("errors that a retry cannot solve end the worker");
    client
        .admin()
        .delete_subscription(&work("work"))
        .await
        .unwrap();
    let ended = timeout(TIMEOUT, worker.task).await.unwrap().unwrap();
    assert_eq!(ended.unwrap_err().code(), ErrorCode::UnknownSubscription);
    options.concurrency = 0;
    let refused = queue.work(&options, pending::<()>(), |_| pending()).await;
    assert_eq!(refused.unwrap_err().code(), ErrorCode::InvalidArgument);
}
