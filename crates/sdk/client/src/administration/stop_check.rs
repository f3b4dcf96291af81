//! Decides whether a node can be stopped without a pause of writes.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_protocol::ApiError;
use flotilla_types::{ErrorCode, NodeId};
use futures::future::BoxFuture;

use super::{Admin, GroupReplication, NodeCondition, ReplicaLag, ReplicaState, Replication};
use crate::ClientError;

/// After the stop, writes wait until the remaining voters have caught up. So they may lag less than a healthy replica.
const LAG_MAX: Duration = Duration::from_secs(1);
/// With fewer replicas, a majority needs all of them.
const REPLICAS_MIN: usize = 3;

/// The result of [`Admin::check_stop`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StopCheck {
    pub node: NodeId,
    /// Empty if the node can be stopped. Those about replicas come first, and among them those that waiting does not remove.
    pub obstacles: Vec<StopObstacle>,
}

/// A reason not to stop a node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StopObstacle {
    pub kind: StopObstacleKind,
    pub reason: String,
    /// What it concerns, such as `orders/0`, `coordinator 3`, `metadata` or `subscription billing`.
    pub groups: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum StopObstacleKind {
    /// A node of an earlier release does not report the groups that it leads.
    EarlierRelease,
    /// A group has one or two replicas, so it stops with any of them.
    TooFewReplicas,
    NoLeader,
    ChangingVoters,
    /// The other voters that are connected and current are no majority.
    NoMajority,
    /// Another node lacks a secret, a certificate or an allowed network for what this one does.
    CannotTakeOver,
    /// Another node has not checked that yet.
    TakeoverUnchecked,
}

impl Admin {
    /// Checks whether every group in which the node votes keeps a majority of connected and current voters without it, and
    /// whether the other nodes could take over its subscriptions, connectors and clients. What is unknown is an obstacle. The result holds for now, and for one node at a time.
    pub async fn check_stop(&self, node: NodeId) -> Result<StopCheck, ClientError> {
        self.check_stop_boxed(node).await
    }

    fn check_stop_boxed(&self, node: NodeId) -> BoxFuture<'_, Result<StopCheck, ClientError>> {
        Box::pin(async move {
            let cluster = self.describe_cluster().await?;
            let replication = self.describe_replication(&cluster).await?;
            let mut check = StopCheck::of(node, &replication);
            if cluster.metadata_leader.is_none() {
                check.obstacles.push(StopObstacle {
                kind: StopObstacleKind::NoLeader,
                reason: format!(
                    "node {} does not have the latest metadata, so it may not know all replicas",
                    cluster.answered_by
                ),
                groups: Vec::new(),
            });
                return Ok(check);
            }
            let known = cluster.nodes.iter().map(|known| &known.id);
            let mut known = known
                .chain(&cluster.removed_nodes)
                .chain(&replication.unregistered_nodes);
            if !known.any(|id| *id == node) {
                let message =
                    format!("there is no node {node}: `flotilla cluster status` lists the nodes");
                return Err(ApiError::new(ErrorCode::UnknownNode, message).into());
            }
            if cluster.is_alive(node) {
                let conditions = self.list_node_conditions().await?;
                check
                    .obstacles
                    .extend(takeover_obstacles(node, &conditions));
            }
            Ok(check)
        })
    }
}

impl StopCheck {
    pub fn can_stop(&self) -> bool {
        self.obstacles.is_empty()
    }

    /// Accepts that groups with one or two replicas are unavailable while the node is stopped.
    #[must_use]
    pub fn allowing_unreplicated(mut self) -> Self {
        self.obstacles
            .retain(|one| one.kind != StopObstacleKind::TooFewReplicas);
        self
    }

    /// Accepts that other nodes lack what they need to take over.
    #[must_use]
    pub fn allowing_unprepared(mut self) -> Self {
        self.obstacles.retain(|one| {
            !matches!(
                one.kind,
                StopObstacleKind::CannotTakeOver | StopObstacleKind::TakeoverUnchecked
            )
        });
        self
    }

    fn of(node: NodeId, replication: &Replication) -> Self {
        let mut found: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for earlier in &replication.earlier_release_nodes {
            let reason = format!(
                "node {earlier} runs an earlier release, which does not report all replicas: until it is upgraded, wait for \
                 `flotilla cluster status --check` instead"
            );
            found.insert((StopObstacleKind::EarlierRelease, reason), Vec::new());
        }
        for group in replication.groups.values() {
            if let Some(obstacle) = obstacle(node, group) {
                found
                    .entry(obstacle)
                    .or_default()
                    .push(group.subject.to_string());
            }
        }
        Self {
            node,
            obstacles: obstacles_of(found),
        }
    }
}

impl StopObstacleKind {
    /// Whether it stays until an operator acts.
    pub const fn is_lasting(self) -> bool {
        matches!(
            self,
            Self::EarlierRelease | Self::TooFewReplicas | Self::CannotTakeOver
        )
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::EarlierRelease => "earlier-release",
            Self::TooFewReplicas => "too-few-replicas",
            Self::NoLeader => "no-leader",
            Self::ChangingVoters => "changing-voters",
            Self::NoMajority => "no-majority",
            Self::CannotTakeOver => "cannot-take-over",
            Self::TakeoverUnchecked => "takeover-unchecked",
        }
    }
}

/// Any other node may get the work. What the stopping node cannot do either does not get worse.
fn takeover_obstacles(node: NodeId, conditions: &[NodeCondition]) -> Vec<StopObstacle> {
    let is_lacking = |condition: &&NodeCondition| condition.kind == "cannot-take-over";
    // Each node has its own addresses.
    let same_for_all = |subject: &str| match subject.split_once(' ') {
        Some(("address", _)) => "address".to_owned(),
        Some(_) | None => subject.to_owned(),
    };
    let own = conditions.iter().filter(|condition| condition.node == node);
    let own: Vec<_> = own
        .filter(is_lacking)
        // These stand for work that is not named.
        .filter(|own| !["hidden work", "other work"].contains(&own.subject.as_str()))
        .map(|own| same_for_all(&own.subject))
        .collect();
    let mut found: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for condition in conditions.iter().filter(|condition| condition.node != node) {
        let NodeCondition {
            subject, message, ..
        } = condition;
        if is_lacking(&condition) && !own.contains(&same_for_all(subject)) {
            let reason = format!("node {} cannot take over ({message})", condition.node);
            let key = (StopObstacleKind::CannotTakeOver, reason);
            found.entry(key).or_default().push(subject.clone());
        } else if condition.kind == "takeover-unchecked" && subject.is_empty() {
            let reason = format!("node {}: {message}", condition.node);
            found
                .entry((StopObstacleKind::TakeoverUnchecked, reason))
                .or_default();
        }
    }
    obstacles_of(found)
}

fn obstacles_of(found: BTreeMap<(StopObstacleKind, String), Vec<String>>) -> Vec<StopObstacle> {
    let obstacle = |((kind, reason), groups)| StopObstacle {
        kind,
        reason,
        groups,
    };
    found.into_iter().map(obstacle).collect()
}

fn obstacle(node: NodeId, group: &GroupReplication) -> Option<(StopObstacleKind, String)> {
    let own = group.replicas.iter().find(|one| one.node == node)?;
    // Without a leader, nobody knows whether a new replica votes already.
    if !own.is_voter && group.leader.is_some() {
        return None;
    }
    let voters = || group.replicas.iter().filter(|one| one.is_voter);
    let is_ready = |one: &&ReplicaLag| {
        one.state == ReplicaState::Current && one.time.is_none_or(|time| time <= LAG_MAX)
    };
    let ready = voters()
        .filter(|one| one.node != node)
        .filter(is_ready)
        .count();
    let needed = || group.replicas.iter().filter(|one| !one.is_additional);
    let (kind, reason) = if needed().count() < REPLICAS_MIN {
        let reason =
            "with fewer than three replicas, these are unavailable while the node is stopped";
        (StopObstacleKind::TooFewReplicas, reason.to_owned())
    } else if group.leader.is_none() {
        (
            StopObstacleKind::NoLeader,
            "these have no leader, so the state of their replicas is unknown".to_owned(),
        )
    } else if group.is_changing_voters {
        (
            StopObstacleKind::ChangingVoters,
            "these are changing their voters".to_owned(),
        )
    } else if 2 * ready <= voters().count() {
        let lacking = needed().filter(|one| one.node != node && !is_ready(one));
        let causes: Vec<_> = lacking.map(cause).collect();
        (
            StopObstacleKind::NoMajority,
            format!(
                "these would lose their majority, because {}",
                causes.join(" and ")
            ),
        )
    } else {
        return None;
    };
    Some((kind, reason))
}

fn cause(replica: &ReplicaLag) -> String {
    let state = match replica.state {
        ReplicaState::Current | ReplicaState::Behind => "is behind",
        ReplicaState::Learner => "is being rebuilt",
        ReplicaState::NotServing => "is damaged or not open yet",
        ReplicaState::Down => "is down",
        ReplicaState::Unknown => "has not responded to the leader yet",
    };
    format!("the replica on node {} {state}", replica.node)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn obstacles(lacking: &[(u64, &str)]) -> Vec<String> {
        let condition = |(node, subject): &(u64, &str)| NodeCondition {
            node: NodeId::new(*node),
            kind: "cannot-take-over".to_owned(),
            subject: (*subject).to_owned(),
            message: String::new(),
        };
        let conditions: Vec<_> = lacking.iter().map(condition).collect();
        let obstacles = takeover_obstacles(NodeId::new(1), &conditions);
        obstacles.into_iter().flat_map(|one| one.groups).collect()
    }

    #[test]
    fn what_the_stopping_node_lacks_too_is_no_obstacle() {
        let lacking = [
            (1, "subscription a"),
            (1, "address one"),
            (2, "subscription a"),
            (2, "address two"),
            (2, "subscription b"),
        ];
        assert_eq!(obstacles(&lacking), ["subscription b"]);
    }

    #[test]
    fn unnamed_work_may_differ_between_nodes() {
        assert_eq!(
            obstacles(&[(1, "hidden work"), (2, "hidden work")]),
            ["hidden work"]
        );
    }
}
