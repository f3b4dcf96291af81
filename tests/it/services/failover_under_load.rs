//! Measures for how long calls fail when one of two instances turns unhealthy under load. `make bench-failover` runs it.

#![allow(clippy::print_stdout, reason = "the figures are its output")]

use std::collections::HashSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flotilla_client::Client;
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_services::Broker;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::services::fixtures::{TIMEOUT, config, id, kind, message, started};
use crate::services::patient::{Patient, Stayer};

const ROUNDS: usize = 10;
/// Of each kind: through the cluster, and direct.
const CALLERS: usize = 8;
const HEALTHY_TIME: Duration = Duration::from_secs(1);
const ILL_TIME: Duration = Duration::from_secs(3);
/// No call may fail later than this after the first failed check.
const FAILOVER_MAX: Duration = Duration::from_secs(1);

/// Calls and messages, each sent as soon as the one before has ended.
#[derive(Default)]
struct Load {
    calls: AtomicUsize,
    messages: AtomicUsize,
    /// When the failed calls have ended.
    failures: Mutex<Vec<Instant>>,
    slowest_call: Mutex<Duration>,
    stop: CancellationToken,
}

/// With 5 nodes, the leaders of some groups have no replica of the registry of their service.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes 2 minutes: make bench-failover"]
async fn no_call_fails_a_second_after_a_report() {
    for nodes in [3, 5] {
        let cluster = Cluster::start(nodes).await;
        println!("{nodes} nodes");
        measure_library(&cluster).await;
        measure_nodes(&cluster.client().await).await;
    }
}

async fn measure_library(cluster: &Cluster) {
    let (patients, mut instances) = ([Patient::default(), Patient::default()], Vec::new());
    for (patient, name) in patients.iter().zip(["one", "two"]) {
        let mut settings = config(cluster);
        // Every message that the illness hits could become a dead letter.
        (settings.instance_id, settings.max_attempts) = (Some(id(name)), 1);
        (
            settings.server.grpc_port,
            settings.server.accepts_direct_calls,
        ) = (Some(0), true);
        instances.push(started(settings, patient.clone()).await);
    }
    let (caller, load) = (Broker::new(config(cluster)).unwrap(), Load::default());
    let rounds = async {
        let mut lags = Vec::new();
        for round in 0..ROUNDS {
            lags.push(run_round(&caller, &load, &patients[round % 2]).await);
        }
        load.stop.cancel();
        lags
    };
    let (mut lags, ()) = tokio::join!(rounds, load.run(&caller));
    let sent = load.messages.load(Ordering::Relaxed);
    let messages = caller.client().unwrap().service_messages();
    let status = until("the inbox is read", TIMEOUT, async || {
        let status = messages.inbox_status(&kind("profile")).await.ok()??;
        (status.waiting == 0).then_some(status)
    })
    .await;
    let handled: HashSet<_> = patients.iter().flat_map(|one| one.seen.texts()).collect();
    lags.sort();
    println!(
        "  the library: {} of {} calls failed in {ROUNDS} illnesses; the last one ended {:?} after the report (median {:?}); \
         the slowest call took {:?}; {} of {sent} messages were handled, and {} are dead letters",
        load.failures.lock().len(),
        load.calls.load(Ordering::Relaxed),
        lags[ROUNDS - 1],
        lags[ROUNDS / 2],
        load.slowest_call.lock(),
        handled.len(),
        status.dead_letters,
    );
    assert!(lags[ROUNDS - 1] <= FAILOVER_MAX);
    assert_eq!((handled.len(), status.dead_letters), (sent, 0));
}

/// Returns the time from the report to the end of the last failed call.
async fn run_round(caller: &Broker, load: &Load, patient: &Patient) -> Duration {
    for name in ["one", "two"] {
        until("both instances get calls", TIMEOUT, async || {
            let reply = caller.call(message("profile", "who", "")).await.ok()?;
            (reply == name).then_some(())
        })
        .await;
    }
    // The load runs for a fixed time in each state.
    sleep(HEALTHY_TIME).await;
    patient.fall_ill();
    let reported_at = until("it is checked", TIMEOUT, async || {
        *patient.reported_at.lock()
    })
    .await;
    // Late failures are what is measured, so no condition can end this.
    sleep(ILL_TIME).await;
    patient.recover();
    let last = load.failures.lock().last().copied();
    last.map_or(Duration::ZERO, |at| {
        at.saturating_duration_since(reported_at)
    })
}

/// For instances that stay in their group, only the nodes end the failures, by moving the partitions.
async fn measure_nodes(client: &Client) {
    let mut slowest = Duration::ZERO;
    for round in 0..ROUNDS {
        let service = format!("service-{round}");
        let mut well = Stayer::join(client, &service, "well").await;
        let mut ill = Stayer::join(client, &service, "ill").await;
        until("both have partitions", TIMEOUT, async || {
            (well.partitions().await.min(ill.partitions().await) > 0).then_some(())
        })
        .await;
        let reported_at = Instant::now();
        ill.registration
            .report_health(Err("no database".to_owned()));
        until("it has lost its partitions", TIMEOUT, async || {
            (ill.partitions().await == 0).then_some(())
        })
        .await;
        slowest = slowest.max(reported_at.elapsed());
    }
    println!(
        "  a client that stays in its group: it lost its partitions at most {slowest:?} after the report"
    );
    assert!(slowest <= FAILOVER_MAX);
}

impl Load {
    async fn run(&self, caller: &Broker) {
        let through_cluster = (0..CALLERS).map(|_| {
            self.repeat(async move || caller.call(message("profile", "who", "")).await.is_ok())
        });
        let direct = (0..CALLERS).map(|_| {
            self.repeat(async move || {
                caller
                    .call_direct(message("profile", "who", ""))
                    .await
                    .is_ok()
            })
        });
        let sending = async {
            while !self.stop.is_cancelled() {
                let number = self.messages.fetch_add(1, Ordering::Relaxed).to_string();
                let note = message("profile", "note", &number).key(&number);
                caller.send_message(note).await.unwrap();
            }
        };
        tokio::join!(join_all(through_cluster), join_all(direct), sending);
    }

    async fn repeat(&self, call: impl AsyncFn() -> bool) {
        while !self.stop.is_cancelled() {
            let began = Instant::now();
            if !call().await {
                self.failures.lock().push(Instant::now());
                // A call can fail without waiting, and the other callers run in this task.
                tokio::task::yield_now().await;
            }
            self.calls.fetch_add(1, Ordering::Relaxed);
            let mut slowest = self.slowest_call.lock();
            *slowest = began.elapsed().max(*slowest);
        }
    }
}
