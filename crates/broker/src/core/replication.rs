//! Collects the state of the replicas of all groups.
//!
//! The leader of a group knows how far its followers are, but not that one of them was closed or damaged while the group was
//! idle. So each node reports both the groups that it leads and its own replicas that do not serve.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_protocol::internal::v1::{ReportReplicationRequest, ReportReplicationResponse};
use flotilla_protocol::v1::{self, ReplicaState};
use flotilla_raft::{LedGroup, ReplicaProgress};
use flotilla_state::metadata::{FormatLevel, Partition};
use flotilla_types::{NodeId, RaftGroupId};
use futures::future::{BoxFuture, join_all};
use tokio::time::timeout;

use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::peers::call_peer;

/// Nodes of this level report their groups.
const LEVEL: FormatLevel = FormatLevel::new(2);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// Replicas, by group and node.
pub(crate) type Replicas = BTreeSet<(RaftGroupId, NodeId)>;

/// What the nodes have reported.
#[derive(Default)]
pub(crate) struct Reports {
    /// By the leader with the latest epoch.
    led: BTreeMap<RaftGroupId, v1::GroupReplication>,
    responding: BTreeSet<NodeId>,
    starting: BTreeSet<NodeId>,
    not_serving: Replicas,
    /// They are damaged or lost, and count for no majority.
    pub(crate) parked: Replicas,
    /// They respond, but cannot report.
    pub(crate) earlier_release: Vec<NodeId>,
}

impl Reports {
    /// Asks all nodes that respond to pings.
    pub(crate) fn collect(node: &Node, request: ReportReplicationRequest) -> BoxFuture<'_, Self> {
        Box::pin(async move {
            let is_earlier = |peer: &NodeId| {
                node.raft
                    .format_level(*peer)
                    .is_some_and(|level| level < LEVEL)
            };
            let (earlier_release, peers): (Vec<_>, Vec<_>) = node
                .raft
                .responsive_peers()
                .into_iter()
                .partition(is_earlier);
            let responses = join_all(peers.iter().map(|peer| ask(node, *peer, request))).await;
            let mut reports = Self {
                responding: earlier_release.iter().copied().collect(),
                earlier_release,
                ..Self::default()
            };
            let own = (node.id, Some(own_report(node, request)));
            for (from, response) in peers.into_iter().zip(responses).chain([own]) {
                if let Some(response) = response {
                    reports.add(from, response);
                }
            }
            reports
        })
    }

    fn add(&mut self, from: NodeId, report: ReportReplicationResponse) {
        self.responding.insert(from);
        self.starting.extend(report.is_starting.then_some(from));
        let not_serving = report.not_serving.into_iter();
        self.not_serving
            .extend(not_serving.map(|group| (RaftGroupId::new(group), from)));
        let parked = report.parked.into_iter();
        self.parked
            .extend(parked.map(|group| (RaftGroupId::new(group), from)));
        let epoch =
            |group: &v1::GroupReplication| group.leader.as_ref().map(|leader| leader.leader_epoch);
        for group in report.led {
            let known = self
                .led
                .entry(RaftGroupId::new(group.raft_group))
                .or_default();
            if epoch(&group) > epoch(known) {
                *known = group;
            }
        }
    }

    /// A partition or a coordinator, without its subject.
    pub(crate) fn placed_group(&self, placed: &Partition) -> v1::GroupReplication {
        let is_needed = |node| placed.replicas.contains(&node) && placed.wanted().contains(&node);
        let mut group = self.group(placed.raft_group, placed.hosts());
        let is_reported = group.leader.is_some();
        for replica in &mut group.replicas {
            let node = NodeId::new(replica.node_id);
            replica.is_voter |= !is_reported && placed.replicas.contains(&node);
            replica.is_additional = !replica.is_voter && !is_needed(node);
        }
        group
    }

    /// A learner is needed if it is to become a voter.
    pub(crate) fn metadata_group(&self, node: &Node) -> v1::GroupReplication {
        let voters = node.metadata.voters();
        let responding: Vec<_> = self.responding.iter().copied().collect();
        let wanted = node.state().wanted_metadata_voters(&voters, &responding);
        let mut group = self.group(RaftGroupId::METADATA, voters.into_iter());
        let is_reported = group.leader.is_some();
        for replica in &mut group.replicas {
            replica.is_voter |= !is_reported;
            replica.is_additional =
                !replica.is_voter && !wanted.contains(&NodeId::new(replica.node_id));
        }
        group
    }

    /// The needed replicas that are known not to be current. Leaders may have left out the groups without such a replica.
    pub(crate) fn lagging(&self, node: &Node) -> Replicas {
        let state = node.state();
        let has_absent = |hosts: &[NodeId]| {
            hosts
                .iter()
                .any(|host| !self.responding.contains(host) || self.starting.contains(host))
        };
        let suspects = state.placements().filter(|placed| {
            self.led.contains_key(&placed.raft_group) || has_absent(&placed.replicas)
        });
        let groups = suspects.map(|placed| self.placed_group(placed));
        let mut lagging = self.not_serving.clone();
        for group in groups.chain([self.metadata_group(node)]) {
            let replicas = group
                .replicas
                .iter()
                .filter(|replica| match replica.state() {
                    ReplicaState::Current => false,
                    ReplicaState::Unspecified => group.leader.is_some(),
                    _ => !replica.is_additional,
                });
            let id = RaftGroupId::new(group.raft_group);
            lagging.extend(replicas.map(|replica| (id, NodeId::new(replica.node_id))));
        }
        lagging
    }

    /// The report of the leader, completed with the `hosts` that are no members, and with what the nodes say of themselves.
    fn group(&self, id: RaftGroupId, hosts: impl Iterator<Item = NodeId>) -> v1::GroupReplication {
        let mut group = self.led.get(&id).cloned().unwrap_or_default();
        group.raft_group = id.get();
        let state = match group.leader {
            Some(_) => ReplicaState::Learner,
            None => ReplicaState::Unspecified,
        };
        for host in hosts {
            if group.replicas.iter().all(|one| one.node_id != host.get()) {
                group.replicas.push(v1::ReplicaLag {
                    node_id: host.get(),
                    state: state.into(),
                    ..v1::ReplicaLag::default()
                });
            }
        }
        group.replicas.sort_by_key(|replica| replica.node_id);
        for replica in &mut group.replicas {
            let node = NodeId::new(replica.node_id);
            if !self.responding.contains(&node) {
                replica.set_state(ReplicaState::Down);
            } else if self.starting.contains(&node) || self.not_serving.contains(&(id, node)) {
                replica.set_state(ReplicaState::NotServing);
            }
        }
        group
    }
}

pub(crate) fn own_report(
    node: &Node,
    request: ReportReplicationRequest,
) -> ReportReplicationResponse {
    let (state, raft) = (node.state(), &node.raft);
    let is_wanted = |group: &LedGroup| {
        let mut states = group.replicas.iter().map(|(_, state)| *state);
        let lacks_member = |placed: &Partition| {
            let is_member = |host: &NodeId| group.replicas.iter().any(|(one, _)| one.node == *host);
            !placed.replicas.iter().all(is_member)
        };
        !request.lagging_only
            || states.any(|state| state != flotilla_raft::ReplicaState::Current)
            || state.placement(group.id).is_some_and(lacks_member)
    };
    let led = raft
        .led_groups()
        .into_iter()
        .filter(is_wanted)
        .filter_map(|group| {
            let leadership = raft
                .confirmed_leadership(group.id)
                .filter(|now| now.leader == Some(node.id))?;
            Some(v1::GroupReplication {
                raft_group: group.id.get(),
                subject: None,
                leader: Some(v1::PartitionLeader {
                    node_id: node.id.get(),
                    leader_epoch: leadership.epoch.get(),
                }),
                replicas: group
                    .replicas
                    .into_iter()
                    .map(|(progress, state)| write_replica(progress, state))
                    .collect(),
                is_changing_voters: group.is_changing_voters,
            })
        });
    let here = state
        .placements()
        .filter(|placed| placed.replicas.contains(&node.id));
    let not_serving = here
        .map(|placed| placed.raft_group)
        .filter(|id| !raft.has_opened(*id) || raft.is_parked(*id));
    ReportReplicationResponse {
        led: led.collect(),
        not_serving: not_serving.map(RaftGroupId::get).collect(),
        is_starting: !*node.joined.borrow(),
        parked: (raft.parked_replicas().into_iter().map(RaftGroupId::get)).collect(),
    }
}

fn write_replica(progress: ReplicaProgress, state: flotilla_raft::ReplicaState) -> v1::ReplicaLag {
    use flotilla_raft::ReplicaState as Known;
    let state = match state {
        Known::Current => ReplicaState::Current,
        Known::Behind => ReplicaState::Behind,
        Known::Learner => ReplicaState::Learner,
        Known::Leaving => ReplicaState::NotServing,
        Known::Down => ReplicaState::Down,
        Known::Unknown => ReplicaState::Unspecified,
    };
    v1::ReplicaLag {
        node_id: progress.node.get(),
        state: state.into(),
        is_voter: progress.is_voter,
        is_additional: false,
        lag_entries: progress.entries_behind,
        lag_bytes: progress.lag.map(|lag| lag.bytes),
        lag_ms: progress
            .lag
            .and_then(|lag| lag.time)
            .map(|time| time.as_millis() as u64),
    }
}

async fn ask(
    node: &Node,
    peer: NodeId,
    request: ReportReplicationRequest,
) -> Option<ReportReplicationResponse> {
    let asking = async {
        let channel = node.peers.channel(peer).await?;
        let request =
            Origin::ask_only(request, node.peers.cluster(), node.raft.extend(ASK_TIMEOUT));
        let response = call_peer(channel, request).await;
        response.map_err(|status| node.peers.failed_to_read(peer, &status))
    };
    // The inner timeout would close the connection, which other calls share.
    let response = timeout(node.raft.extend(ASK_TIMEOUT) * 3 / 4, asking).await;
    Some(response.ok()?.ok()?.into_inner())
}
