//! The clients of a run. All of them run on one machine that never fails.

mod conditional;
mod groups;
mod jobs;
mod pipelined;
pub(crate) mod producers;
mod readers;
pub(crate) mod transactions;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use flotilla_checker::history::TopicPartition;
use flotilla_state::groups::CoordinatorCommand;
use flotilla_types::{Offset, RaftGroupId, Timestamp, TopicId};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{sleep, timeout};

use crate::calls::{Request, Response};
use crate::network::{CLIENTS, Host, Network};
use crate::node::{PARTITIONS, SHARED};
use crate::record::{Process, Record};

const CALL_TIMEOUT: Duration = Duration::from_millis(1_500);
const PROBE_INTERVAL_MS: u64 = 100;

/// Context of a client. Forks share everything except the random generator.
pub(crate) struct ClientContext {
    network: Network,
    record: Record,
    nodes: u64,
    /// Nodes of another cluster refuse the requests, because they do not have this topic.
    topic: Option<TopicId>,
    is_over: Arc<AtomicBool>,
    seeds: Arc<AtomicU64>,
    rng: StdRng,
}

impl ClientContext {
    pub(crate) fn new(
        network: Network,
        record: Record,
        nodes: u64,
        topic: Option<TopicId>,
        seed: u64,
    ) -> Self {
        Self {
            network,
            record,
            nodes,
            topic,
            is_over: Arc::default(),
            seeds: Arc::new(AtomicU64::new(seed)),
            rng: StdRng::seed_from_u64(seed),
        }
    }

    /// Creates the context of another client.
    pub(crate) fn fork(&self) -> Self {
        let seed = self.seeds.fetch_add(1, Ordering::Relaxed) + 1;
        Self {
            network: self.network.clone(),
            record: self.record.clone(),
            nodes: self.nodes,
            topic: self.topic,
            is_over: Arc::clone(&self.is_over),
            seeds: Arc::clone(&self.seeds),
            rng: StdRng::seed_from_u64(seed),
        }
    }

    /// Tells all clients to stop after their current operation.
    pub(crate) fn end(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    pub(crate) const fn topic(&self) -> Option<TopicId> {
        self.topic
    }

    fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    fn process(&self) -> Process {
        self.record.process()
    }

    fn anyone(&mut self) -> Host {
        Host(self.rng.random_range(1..=self.nodes))
    }

    async fn pause(&mut self, ms_max: u64) {
        let pause = self.rng.random_range(1..=ms_max);
        // Simulated time.
        sleep(Duration::from_millis(pause)).await;
    }

    /// Sends a request to a node. Returns `None` if it does not respond in time.
    async fn ask(&self, node: Host, request: Request) -> Option<Response> {
        self.ask_within(CALL_TIMEOUT, node, request).await
    }

    async fn ask_within(&self, limit: Duration, node: Host, request: Request) -> Option<Response> {
        let call = self.network.call(CLIENTS, node, self.topic, request);
        timeout(limit, call).await.ok()
    }
}

/// The node that a client assumes to be the leader.
struct Guess(Host);

impl Guess {
    fn new(field: &mut ClientContext) -> Self {
        Self(field.anyone())
    }

    /// Chooses another node after a failed request: usually the reported leader, if any.
    fn correct(&mut self, field: &mut ClientContext, leader: Option<flotilla_types::NodeId>) {
        self.0 = match leader {
            Some(leader) if field.rng.random_bool(0.8) => Host(leader.get()),
            _ => field.anyone(),
        };
    }
}

/// A constant time, because no client depends on the clock of the coordinator.
fn now() -> Timestamp {
    Timestamp::from_millis(0)
}

async fn coordinate(
    field: &mut ClientContext,
    guess: &mut Guess,
    command: CoordinatorCommand,
) -> Option<Response> {
    let response = field.ask(guess.0, Request::Coordinate(command)).await;
    match &response {
        Some(Response::Refused { leader, .. }) => guess.correct(field, *leader),
        Some(Response::Coordinated(_)) => {}
        _ => guess.correct(field, None),
    }
    response
}

/// The name of a partition in the history.
pub(crate) fn named(group: RaftGroupId) -> TopicPartition {
    TopicPartition::new("sim", group.get())
}

fn some_partition(field: &mut ClientContext) -> RaftGroupId {
    PARTITIONS[field.rng.random_range(0..PARTITIONS.len())]
}

/// Starts all clients in the current runtime.
pub(crate) fn start(field: &ClientContext) {
    for group in PARTITIONS {
        for _ in 0..2 {
            tokio::spawn(producers::idempotent(field.fork(), group));
        }
        tokio::spawn(readers::follow(field.fork(), group));
        tokio::spawn(readers::tails(field.fork(), group));
    }
    for group in SHARED {
        tokio::spawn(pipelined::send(field.fork(), group));
    }
    tokio::spawn(producers::plain(field.fork()));
    tokio::spawn(producers::identified(field.fork()));
    groups::start(field);
    for number in 0..2 {
        tokio::spawn(jobs::contend(field.fork(), number));
    }
    tokio::spawn(jobs::end_silent(field.fork()));
}

/// Returns the end of a log, as reported by a confirmed leader. Retries until one responds.
pub(crate) async fn end_of(mut field: ClientContext, group: RaftGroupId) -> Offset {
    loop {
        let node = field.anyone();
        if let Some(Response::Tail(offset)) = field.ask(node, Request::Tail(group)).await {
            return offset;
        }
        field.pause(PROBE_INTERVAL_MS).await;
    }
}

/// Waits until the coordinator has a confirmed leader.
pub(crate) async fn wait_coordinated(mut field: ClientContext) {
    loop {
        let node = field.anyone();
        if let Some(Response::Coordination(_)) = field.ask(node, Request::Coordination).await {
            return;
        }
        field.pause(PROBE_INTERVAL_MS).await;
    }
}
