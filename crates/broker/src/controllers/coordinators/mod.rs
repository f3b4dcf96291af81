//! Background loop on the leaders of coordinators. It ends sessions that have timed out, reassigns partitions
//! when topics are created, deleted or extended. It looks only at the groups that are in use, and leaves
//! the others to [`expiry`].

mod expiry;
mod suspects;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use flotilla_raft::Coordinator;
use flotilla_state::groups::kafka::KafkaCommand;
use flotilla_state::groups::services::ServiceCommand;
use flotilla_state::groups::{CoordinatorCommand, CoordinatorState, Group, JobCommand};
use flotilla_state::metadata::MetadataState;
use flotilla_types::{Generation, GroupId, LeaderEpoch, RaftGroupId, Timestamp, TopicId};
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use self::suspects::Suspects;
use crate::api::groups::rebalance;
use crate::api::services::leases;
use crate::api::sessions::{CoordinatorEpoch, Known, Session, Sessions};
use crate::core::coordinators::coordinators_here;
use crate::core::node::Node;

const TICK: Duration = Duration::from_millis(250);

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
    suspects: Mutex<Suspects>,
}

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>, sessions: Arc<Sessions>) {
    node.spawn_loop(expiry::run(node.clone()));
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let maintenance = Maintenance {
        node: node.clone(),
        sessions,
        distributed: Mutex::default(),
        swept: Mutex::default(),
        suspects: Mutex::default(),
    };
    loop {
        tokio::select! {
            () = node.stop.cancelled() => return,
            _ = ticks.tick() => {}
        }
        tokio::select! {
            () = node.stop.cancelled() => return,
            () = maintenance.keep() => {}
        }
    }
}

impl Maintenance {
    async fn keep(&self) {
        let raft = &self.node.raft;
        self.suspects
            .lock()
            .observe(&raft.known_peers(), &raft.connected_peers(), Instant::now());
        let mut led = coordinators_here(&self.node);
        led.retain(Coordinator::is_leader);
        let is_led = |id| led.iter().any(|coordinator| coordinator.raft_group() == id);
        self.sessions.keep_led(is_led);
        self.distributed
            .lock()
            .retain(|(coordinator, _), _| is_led(*coordinator));
        // A coordinator without a majority does not delay the others.
        let kept = led.iter().map(|coordinator| {
            let kept = self.keep_one(coordinator);
            timeout(KEEP_TIMEOUT, kept)
        });
        join_all(kept).await;
    }

    async fn keep_one(&self, coordinator: &Coordinator) {
        let epoch = coordinator.leadership().epoch;
        // A newly elected leader does not know all members yet.
        if coordinator.wait_settled().await.is_err() {
            return;
        }
        self.end_silent(coordinator, epoch).await;
        self.forget_deleted_topics(coordinator, epoch).await;
        self.distribute(coordinator, epoch).await;
    }

    async fn end_silent(&self, coordinator: &Coordinator, epoch: LeaderEpoch) {
        let metadata = self.node.state();
        let known = coordinator.look(|state| {
            let mut known = sessions(state);
            self.suspects.lock().shorten(&mut known, state, &metadata);
            known
        });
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

    /// Idle groups lose these offsets in the next sweep of [`expiry`].
    async fn forget_deleted_topics(&self, coordinator: &Coordinator, epoch: LeaderEpoch) {
        let metadata = self.node.state();
        let (led, now) = (coordinator.raft_group(), (epoch, metadata.version()));
        if self.swept.lock().get(&led) == Some(&now) {
            return;
        }
        let deleted = coordinator.look(|state| deleted_topics(state.groups_in_use(), &metadata));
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
            let groups = state.groups_in_use();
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
    let members = state.groups_in_use().flat_map(|(group, known)| {
        known.members().iter().map(|(member, known)| {
            let session = Session::Member {
                group: group.clone(),
                member: member.clone(),
                joined: known.joined,
            };
            (session, known.session_timeout_ms)
        })
    });
    let owners = state.jobs().owned().filter_map(|(job, known)| {
        let owner = known.owner.as_ref()?;
        let session = Session::Owner {
            job: job.clone(),
            acquired: owner.acquired,
        };
        Some((session, owner.session_timeout_ms))
    });
    let rebalances = state
        .groups_in_use()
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
    if propose(coordinator, &end_command(silent.clone(), now)).await {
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

fn end_command(silent: Session, now: Timestamp) -> CoordinatorCommand {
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

/// The deleted topics that these groups still refer to.
fn deleted_topics<'a>(
    groups: impl Iterator<Item = (&'a GroupId, &'a Group)>,
    metadata: &MetadataState,
) -> BTreeSet<TopicId> {
    let topics = groups.flat_map(|(_, group)| {
        let assigned = group.members().values().flat_map(|member| {
            let held = member.held.keys().chain(member.revoked.keys());
            held.chain(&member.awaited)
        });
        assigned
            .copied()
            .chain(group.unstable_partitions())
            .map(|partition| partition.topic)
            .chain(group.topics())
    });
    topics
        .filter(|topic| metadata.was_deleted(*topic))
        .collect()
}
