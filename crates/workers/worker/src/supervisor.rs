//! Acquires jobs, runs their work and releases them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{Client, ClientError, JobConfig, JobName, JobOwnership, NodeId};
use flotilla_types::internal_names::{job_owner_name, job_owner_node};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::parking::run_guarded;
use crate::rank::rank;
use crate::tasks::{Tasks, catch_panics};
use crate::work::{Assignment, Work};

/// Interval between checks for free jobs.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// Delay before a node takes a free job, for each node ranked ahead of it.
const WAIT_PER_RANK: Duration = Duration::from_millis(750);
/// Session timeout of an owner.
const SESSION_TIMEOUT: Duration = Duration::from_secs(6);
/// Timeout for calls to the coordinators. One without a leader must not delay the jobs of others.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of jobs that are acquired at the same time.
const ACQUIRED_MAX: usize = 256;
/// Interval between updates of the list of cluster nodes.
const NODES_INTERVAL: Duration = Duration::from_secs(30);
/// A job is returned to its first-ranked node only after that node has been alive for this long.
const STABLE_AFTER: Duration = Duration::from_secs(180);
/// Minimum interval between two jobs that a node returns.
const RETURN_INTERVAL: Duration = Duration::from_secs(10);

/// Configurations by job.
pub type Configured<C> = BTreeMap<JobName, C>;

/// Runs this node's share of one kind of work.
pub struct Supervisor<W: Work> {
    work: Arc<W>,
    client: Client,
    node: NodeId,
    configured: watch::Receiver<Arc<Configured<W::Config>>>,
    running: BTreeMap<JobName, Running<W::Config>>,
    tasks: Tasks<JobName>,
    /// When this node first saw the job without an owner.
    free_since: BTreeMap<JobName, Instant>,
    /// The other node that has last owned each job. It has failed or stopped if the job is free, so nobody waits for it.
    last_owners: BTreeMap<JobName, Option<NodeId>>,
    nodes: Nodes,
}

struct Running<C> {
    config: watch::Sender<C>,
    stop: CancellationToken,
}

/// The live nodes, and since when each has been continuously alive.
#[derive(Default)]
struct Nodes {
    alive_since: BTreeMap<NodeId, Instant>,
    looked_at: Option<Instant>,
    returned_at: Option<Instant>,
}

impl<W: Work> Supervisor<W> {
    pub fn new(
        work: Arc<W>,
        client: Client,
        node: NodeId,
        configured: watch::Receiver<Arc<Configured<W::Config>>>,
    ) -> Self {
        Self {
            work,
            client,
            node,
            configured,
            running: BTreeMap::new(),
            tasks: Tasks::new(),
            free_since: BTreeMap::new(),
            last_owners: BTreeMap::new(),
            nodes: Nodes::default(),
        }
    }

    /// Runs until `stop` is cancelled. Returns after all work has ended and its jobs are released.
    pub async fn run(mut self, stop: CancellationToken) {
        let mut ticks = tokio::time::interval(LOOK_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                Ok(()) = self.configured.changed() => self.follow_configuration(),
                Some(job) = self.tasks.join_next() => drop(self.running.remove(&job)),
                _ = ticks.tick() => {
                    let look = self.look();
                    if let Some(Err(error)) = stop.run_until_cancelled(look).await {
                        tracing::debug!(%error, "cannot look for work: trying again");
                    }
                }
            }
        }
        for running in self.running.values() {
            running.stop.cancel();
        }
        while self.tasks.join_next().await.is_some() {}
    }

    /// Passes configuration changes to running work, and stops work that is no longer configured.
    fn follow_configuration(&mut self) {
        let configured = self.configured.borrow_and_update().clone();
        for (job, running) in &self.running {
            match configured.get(job) {
                Some(config) => {
                    running.config.send_if_modified(|known| {
                        let is_news = known != config;
                        *known = config.clone();
                        is_news
                    });
                }
                None => running.stop.cancel(),
            }
        }
    }

    /// Acquires free jobs after the delay for this node's rank.
    async fn look(&mut self) -> Result<(), ClientError> {
        let configured = self.configured.borrow().clone();
        if configured.is_empty() {
            return Ok(());
        }
        self.look_at_nodes().await?;
        self.return_work();
        let idle = configured
            .keys()
            .filter(|job| !self.running.contains_key(*job));
        let idle: BTreeSet<_> = idle.cloned().collect();
        if idle.is_empty() {
            return Ok(());
        }
        let owned = self.owned().await;
        let now = Instant::now();
        self.free_since
            .retain(|job, _| idle.contains(job) && !owned.contains_key(job));
        let mut free = Vec::new();
        for job in idle.iter().filter(|job| !owned.contains_key(*job)) {
            let free_since = *self.free_since.entry(job.clone()).or_insert(now);
            if now.duration_since(free_since) >= self.delay_for(job) {
                free.push(job);
            }
        }
        self.last_owners.extend(owned);
        self.last_owners.retain(|job, _| idle.contains(job));
        for jobs in free.chunks(ACQUIRED_MAX) {
            let mut acquiring = Tasks::new();
            for job in jobs {
                acquiring.spawn(acquire(self.client.clone(), self.node, (*job).clone()));
            }
            while let Some(acquired) = acquiring.join_next().await {
                if let (job, Some(ownership)) = acquired {
                    self.start(&job, &configured[&job], ownership);
                }
            }
        }
        Ok(())
    }

    /// How long this node leaves a free job to the nodes that are ranked ahead of it.
    fn delay_for(&self, job: &JobName) -> Duration {
        let last_owner = self.last_owners.get(job).copied().flatten();
        let alive = self.nodes.alive_since.keys().copied();
        let candidates: Vec<_> = alive.filter(|node| Some(*node) != last_owner).collect();
        let rank = u32::try_from(rank(job, self.node, &candidates)).unwrap_or(u32::MAX);
        WAIT_PER_RANK.saturating_mul(rank)
    }

    /// The jobs that have an owner, and its node. If they are unknown, none: acquiring one that is owned changes nothing.
    async fn owned(&self) -> BTreeMap<JobName, Option<NodeId>> {
        match timeout(COORDINATOR_TIMEOUT, self.client.jobs().list_owned()).await {
            Ok(Ok(owned)) => {
                let owners = owned
                    .into_iter()
                    .filter_map(|job| Some((job.job, job_owner_node(&job.owner?.client_name))));
                return owners.collect();
            }
            Ok(Err(error)) => tracing::debug!(%error, "it is unknown which jobs are free"),
            Err(_) => tracing::debug!("the list of jobs takes too long"),
        }
        BTreeMap::new()
    }

    fn start(&mut self, job: &JobName, config: &W::Config, ownership: JobOwnership) {
        tracing::info!(%job, token = %ownership.token(), "this node takes over");
        self.free_since.remove(job);
        self.last_owners.remove(job);
        let (sender, receiver) = watch::channel(config.clone());
        let stop = CancellationToken::new();
        let ownership = Arc::new(ownership);
        let assignment = Assignment {
            config: receiver,
            ownership: Arc::clone(&ownership),
            stop: stop.clone(),
        };
        let (work, job_name) = (Arc::clone(&self.work), job.clone());
        let client = self.client.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                ended = catch_panics(Box::pin(run_guarded(work, client, assignment))) => {
                    if ended.is_err() {
                        tracing::error!(job = %job_name, "work starts again after a panic");
                    }
                }
                () = ownership.lost() => {
                    tracing::warn!(job = %job_name, "another node may have taken over: this one stops");
                }
            }
            // The work has ended, so this is the last reference to the ownership.
            if let Some(ownership) = Arc::into_inner(ownership)
                && let Err(error) = ownership.release().await
            {
                tracing::debug!(job = %job_name, %error, "the job is free after its session timeout");
            }
            job_name
        });
        let running = Running {
            config: sender,
            stop,
        };
        self.running.insert(job.clone(), running);
    }

    async fn look_at_nodes(&mut self) -> Result<(), ClientError> {
        let now = Instant::now();
        if self
            .nodes
            .looked_at
            .is_some_and(|at| now.duration_since(at) < NODES_INTERVAL)
        {
            return Ok(());
        }
        let cluster = self.client.admin().describe_cluster().await?;
        let alive = cluster
            .nodes
            .iter()
            .filter(|node| node.alive || node.id == self.node);
        let alive: BTreeSet<_> = alive.map(|node| node.id).collect();
        self.nodes
            .alive_since
            .retain(|node, _| alive.contains(node));
        for node in alive {
            self.nodes.alive_since.entry(node).or_insert(now);
        }
        self.nodes.looked_at = Some(now);
        Ok(())
    }

    /// Returns one job to its first-ranked node, if that node is stable.
    fn return_work(&mut self) {
        let now = Instant::now();
        let is_early = |at: Instant| now.duration_since(at) < RETURN_INTERVAL;
        if self.nodes.returned_at.is_some_and(is_early) {
            return;
        }
        let stable = self.nodes.alive_since.iter();
        let stable = stable.filter(|(node, since)| {
            **node == self.node || now.duration_since(**since) >= STABLE_AFTER
        });
        let stable: Vec<_> = stable.map(|(node, _)| *node).collect();
        let running = self
            .running
            .iter()
            .filter(|(_, running)| !running.stop.is_cancelled());
        let mut foreign = running.filter(|(job, _)| rank(job, self.node, &stable) > 0);
        if let Some((job, running)) = foreign.next() {
            tracing::info!(%job, "returning work to the node that it is meant for");
            running.stop.cancel();
            self.nodes.returned_at = Some(now);
        }
    }
}

/// `None` if another node owns the job, or if its coordinator does not respond in time.
async fn acquire(client: Client, node: NodeId, job: JobName) -> (JobName, Option<JobOwnership>) {
    let wanted = JobConfig {
        client_name: job_owner_name(node),
        session_timeout: SESSION_TIMEOUT,
        ..JobConfig::new(job.clone())
    };
    let jobs = client.jobs();
    match timeout(
        COORDINATOR_TIMEOUT,
        jobs.acquire_within(wanted, Duration::ZERO),
    )
    .await
    {
        Ok(Ok(ownership)) => return (job, ownership),
        Ok(Err(error)) => tracing::debug!(%job, %error, "cannot take a job: trying again"),
        Err(_) => tracing::debug!(%job, "cannot take a job in time: trying again"),
    }
    (job, None)
}
