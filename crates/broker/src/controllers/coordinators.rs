//! Background loop on the leaders of coordinators. It ends sessions that have timed out, reassigns partitions
//! when topics are created, deleted or extended, and deletes unused groups and jobs.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flotilla_raft::Coordinator;
use flotilla_state::groups::kafka::KafkaCommand;
use flotilla_state::groups::services::ServiceCommand;
use flotilla_state::groups::{CoordinatorCommand, CoordinatorState, Group, JobCommand};
use flotilla_state::metadata::{FormatLevel, MetadataState};
use flotilla_types::{Generation, GroupId, LeaderEpoch, RaftGroupId, Timestamp, TopicId};
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use crate::api::groups::rebalance;
use crate::api::services::leases;
use crate::api::sessions::{CoordinatorEpoch, Known, Session, Sessions};
use crate::core::coordinators::coordinators_here;
use crate::core::node::Node;
use crate::limits::JOB_EXPIRY_MS;

const TICK: Duration = Duration::from_millis(250);
/// Interval at which unused groups and jobs are deleted.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);

/// A failed machine can end the sessions of hundreds of instances at the same time.
const EXPIRIES_IN_FLIGHT_MAX: usize = 128;
/// Timeout for one coordinator per round.
const KEEP_TIMEOUT: Duration = Duration::from_secs(2);

/// The input from which the partitions of a group were assigned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Basis {
    epoch: LeaderEpoch,
    membership_version: u64,
    generation: Generation,
    metadata_version: u64,
}

struct Maintenance {
    node: Arc<Node>,
    sessions: Arc<Sessions>,
    /// Groups are examined again only if their members or the metadata have changed.
    distributed: Mutex<HashMap<(RaftGroupId, GroupId), Basis>>,
    /// The leadership and the metadata version for which offsets of deleted topics were removed.
    swept: Mutex<HashMap<RaftGroupId, (LeaderEpoch, u64)>>,
}

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>, sessions: Arc<Sessions>) {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let maintenance = Maintenance {
        node: node.clone(),
        sessions,
        distributed: Mutex::default(),
        swept: Mutex::default(),
    };
    let mut expired_at = Instant::now();
    loop {
        tokio::select! {
            () = node.stop.cancelled() => return,
            _ = ticks.tick() => {}
        }
        let looks_for_idle = expired_at.elapsed() >= EXPIRY_INTERVAL;
        if looks_for_idle {
            expired_at = Instant::now();
        }
        tokio::select! {
            () = node.stop.cancelled() => return,
            () = maintenance.keep(looks_for_idle) => {}
        }
    }
}

impl Maintenance {
    async fn keep(&self, looks_for_idle: bool) {
        let mut led = coordinators_here(&self.node);
        led.retain(Coordinator::is_leader);
        let is_led = |id| led.iter().any(|coordinator| coordinator.raft_group() == id);
        self.sessions.keep_led(is_led);
        self.distributed
            .lock()
            .retain(|(coordinator, _), _| is_led(*coordinator));
        // A coordinator without a majority does not delay the others.
        let kept = led.iter().map(|coordinator| {
            let kept = self.keep_one(coordinator, looks_for_idle);
            timeout(KEEP_TIMEOUT, kept)
        });
        join_all(kept).await;
    }

    async fn keep_one(&self, coordinator: &Coordinator, looks_for_idle: bool) {
        let epoch = coordinator.leadership().epoch;
        // A newly elected leader does not know all members yet.
        if coordinator.wait_settled().await.is_err() {
            return;
        }
        self.end_silent(coordinator, epoch).await;
        self.forget_deleted_topics(coordinator, epoch).await;
        self.distribute(coordinator, epoch).await;
        if looks_for_idle {
            self.forget_idle(coordinator).await;
        }
    }

    async fn end_silent(&self, coordinator: &Coordinator, epoch: LeaderEpoch) {
        let known = coordinator.look(sessions);
        let led = CoordinatorEpoch {
            coordinator: coordinator.raft_group(),
            epoch,
        };
        let silent = self.sessions.silent(led, known, Instant::now());
        let silent: Vec<_> = silent.into_iter().collect();
        let now = self.node.now();
        for some in silent.chunks(EXPIRIES_IN_FLIGHT_MAX) {
            join_all(some.iter().map(|one| expire(coordinator, one.clone(), now))).await;
        }
    }

    async fn forget_idle(&self, coordinator: &Coordinator) {
        // The commands also set the clock of the coordinator, so they cannot have the deletion time.
        if !self
            .node
            .deletion_clock
            .lag(self.node.now_at_least())
            .is_zero()
        {
            return;
        }
        let now = self.node.now();
        // The topics that keep a restored group are still hidden.
        let is_restoring = self.node.state().unfinished_restore().is_some();
        if !is_restoring && coordinator.look(has_empty_group) {
            propose(coordinator, &self.groups_expiry(coordinator, now)).await;
        }
        if coordinator.look(has_free_job) {
            let idle_ms = JOB_EXPIRY_MS;
            let command = JobCommand::ExpireJobs { now, idle_ms };
            propose(coordinator, &CoordinatorCommand::Job(command)).await;
        }
    }

    /// An idle group is deleted, but not before the records that its offsets refer to.
    fn groups_expiry(&self, coordinator: &Coordinator, now: Timestamp) -> CoordinatorCommand {
        let metadata = self.node.state();
        let idle_ms = self.node.config.group_expiry_ms;
        let kept = |group: &Group| keeps_records(&metadata, group, now);
        let kept = coordinator.look(|state| {
            let groups = state.groups();
            let kept = groups.filter(|(_, group)| group.members().is_empty() && kept(group));
            kept.map(|(id, _)| id.clone()).collect()
        });
        if metadata.format_level() < FormatLevel::new(1) && !Vec::is_empty(&kept) {
            // Older nodes delete all expired groups regardless. This command only keeps groups longer.
            return CoordinatorCommand::ExpireGroups {
                now,
                idle_ms: u64::MAX,
                kept: Vec::new(),
            };
        }
        CoordinatorCommand::ExpireGroups { now, idle_ms, kept }
    }

    async fn forget_deleted_topics(&self, coordinator: &Coordinator, epoch: LeaderEpoch) {
        let metadata = self.node.state();
        let (led, now) = (coordinator.raft_group(), (epoch, metadata.version()));
        if self.swept.lock().get(&led) == Some(&now) {
            return;
        }
        let deleted = coordinator.look(|state| deleted_topics(state, &metadata));
        if deleted.is_empty() {
            self.swept.lock().insert(led, now);
            return;
        }
        // The next round checks whether it succeeded.
        let topics = deleted.into_iter().collect();
        propose(coordinator, &CoordinatorCommand::ForgetTopics { topics }).await;
    }

    async fn distribute(&self, coordinator: &Coordinator, epoch: LeaderEpoch) {
        for id in self.sessions.take_with_new_callers(coordinator) {
            self.distributed
                .lock()
                .remove(&(coordinator.raft_group(), id));
        }
        for (id, basis) in self.not_distributed(coordinator, epoch) {
            if rebalance(&self.node, &self.sessions, coordinator, &id, None).await {
                let group = (coordinator.raft_group(), id);
                self.distributed.lock().insert(group, basis);
            }
        }
    }

    fn not_distributed(
        &self,
        coordinator: &Coordinator,
        epoch: LeaderEpoch,
    ) -> Vec<(GroupId, Basis)> {
        let metadata_version = self.node.state().version();
        let led = coordinator.raft_group();
        let mut distributed = self.distributed.lock();
        coordinator.look(|state| {
            distributed.retain(|(coordinator, id), _| {
                let mut group = state.group(id).into_iter();
                *coordinator != led || group.any(|group| !group.members().is_empty())
            });
            let groups = state.groups();
            let populated = groups.filter(|(_, group)| !group.members().is_empty());
            let bases = populated.map(|(id, group)| {
                let basis = Basis {
                    epoch,
                    membership_version: group.membership_version(),
                    generation: group.generation(),
                    metadata_version,
                };
                (id.clone(), basis)
            });
            let is_due =
                |(id, basis): &(GroupId, Basis)| distributed.get(&(led, id.clone())) != Some(basis);
            bases.filter(is_due).collect()
        })
    }
}

/// Returns whether the command was applied. If not, it is repeated in the next round.
async fn propose(coordinator: &Coordinator, command: &CoordinatorCommand) -> bool {
    let proposed = coordinator.propose(command).await;
    if let Err(error) = &proposed {
        tracing::debug!(group = %coordinator.raft_group(), %error, "cannot update a coordinator; retrying");
    }
    proposed.is_ok()
}

fn sessions(state: &CoordinatorState) -> Vec<Known> {
    let members = state.groups().flat_map(|(group, known)| {
        known.members().iter().map(|(member, known)| {
            let session = Session::Member {
                group: group.clone(),
                member: member.clone(),
                joined: known.joined,
            };
            (session, known.session_timeout_ms)
        })
    });
    let owners = state.jobs().jobs().filter_map(|(job, known)| {
        let owner = known.owner.as_ref()?;
        let session = Session::Owner {
            job: job.clone(),
            acquired: owner.acquired,
        };
        Some((session, owner.session_timeout_ms))
    });
    let rebalances = state
        .groups()
        .flat_map(|(id, group)| rebalance_timeouts(id, group));
    let known = members
        .chain(owners)
        .chain(rebalances)
        .chain(leases(state.services()));
    known
        .map(|(session, timeout_ms)| (session, Duration::from_millis(timeout_ms.into())))
        .collect()
}

/// The timeouts of a rebalance of Kafka's clients, in milliseconds.
fn rebalance_timeouts(id: &GroupId, group: &Group) -> impl Iterator<Item = (Session, u32)> {
    let phase = group.phase_limit().map(|(step, timeout_ms)| {
        (
            Session::Phase {
                group: id.clone(),
                step,
            },
            timeout_ms,
        )
    });
    let revocations = group.members().iter().filter_map(|(member, known)| {
        let consumer = known.consumer().filter(|it| !it.revoking.is_empty())?;
        let session = Session::Revocation {
            group: id.clone(),
            member: member.clone(),
            joined: known.joined,
            epoch: consumer.epoch,
        };
        Some((session, known.kafka.as_ref()?.rebalance_timeout_ms))
    });
    revocations.chain(phase)
}

/// The command that ends a session that has timed out.
async fn expire(coordinator: &Coordinator, silent: Session, now: Timestamp) {
    if propose(coordinator, &expiry(silent.clone(), now)).await {
        log_expiry(&silent);
    }
}

fn log_expiry(silent: &Session) {
    match silent {
        Session::Member { group, member, .. } => {
            tracing::info!(%group, %member, "a consumer group member has timed out");
        }
        Session::Revocation { group, member, .. } => {
            tracing::info!(%group, %member, "a consumer group member has not released its partitions within max.poll.interval.ms");
        }
        // Every new group waits for further members in this way.
        Session::Phase { group, .. } => {
            tracing::debug!(%group, "a rebalance continues with the members that have answered");
        }
        Session::Instance { service, id, .. } => {
            tracing::info!(%service, instance = id, "the lease of an instance of a service has ended");
        }
        Session::Owner { job, .. } => tracing::info!(%job, "a job owner has timed out"),
    }
}

fn expiry(silent: Session, now: Timestamp) -> CoordinatorCommand {
    match silent {
        Session::Member {
            group,
            member,
            joined,
        } => CoordinatorCommand::Expire {
            group,
            member,
            joined,
            now,
        },
        Session::Revocation {
            group,
            member,
            joined,
            ..
        } => CoordinatorCommand::Expire {
            group,
            member,
            joined,
            now,
        },
        Session::Phase { group, step } => {
            let command = KafkaCommand::EndPhase { step };
            CoordinatorCommand::Kafka {
                group,
                command,
                now,
            }
        }
        Session::Instance {
            service,
            id,
            registered,
        } => {
            let command = ServiceCommand::Expire { id, registered };
            CoordinatorCommand::Service {
                service,
                command,
                now,
            }
        }
        Session::Owner { job, acquired } => {
            CoordinatorCommand::Job(JobCommand::ExpireOwner { job, acquired, now })
        }
    }
}

/// Whether a topic that the group has read still contains records from the time when the group was last active.
fn keeps_records(metadata: &MetadataState, group: &Group, now: Timestamp) -> bool {
    let topics: BTreeSet<_> = group.offsets().keys().map(|of| of.topic).collect();
    let mut topics = topics.into_iter().filter_map(|id| metadata.topic(id));
    topics.any(|topic| {
        let retention_ms = topic.config.retention_ms();
        retention_ms.is_none_or(|retention_ms| group.active_at() > now.minus_millis(retention_ms))
    })
}

fn has_free_job(state: &CoordinatorState) -> bool {
    let mut jobs = state.jobs().jobs();
    jobs.any(|(_, job)| job.owner.is_none())
}

fn has_empty_group(state: &CoordinatorState) -> bool {
    let mut groups = state.groups();
    groups.any(|(_, group)| group.members().is_empty())
}

fn deleted_topics(state: &CoordinatorState, metadata: &MetadataState) -> BTreeSet<TopicId> {
    let groups = state.groups();
    let topics = groups.flat_map(|(_, group)| {
        let committed = group.offsets().keys();
        let assigned = group.members().values().flat_map(|member| {
            let held = member.held.keys().chain(member.revoked.keys());
            held.chain(&member.awaited)
        });
        let partitions = committed.chain(assigned).copied();
        partitions
            .chain(group.unstable_partitions())
            .map(|partition| partition.topic)
    });
    let topics: BTreeSet<TopicId> = topics.collect();
    topics
        .into_iter()
        .filter(|topic| metadata.was_deleted(*topic))
        .collect()
}
