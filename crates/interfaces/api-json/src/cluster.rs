//! Replicas, and the findings of an examination of the cluster.

use flotilla_client::PartitionDescription;
use flotilla_client::admin::{ReplicaLag, Replication, StopCheck};
use flotilla_doctor::Finding;
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

/// A problem, and what helps.
#[derive(Debug, Serialize, ToSchema)]
pub struct ClusterFindingBody {
    /// `critical`, `warning` or `note`.
    severity: &'static str,
    /// Never changes its meaning.
    code: &'static str,
    problem: String,
    /// Null if the problem concerns several things.
    subject: Option<SubjectBody>,
    remedies: Vec<RemedyBody>,
}

#[derive(Debug, Serialize, ToSchema)]
struct SubjectBody {
    /// `node`, `topic`, `group`, `subscription`, `connector` or `service`.
    kind: &'static str,
    name: String,
}

#[derive(Debug, Serialize, ToSchema)]
struct RemedyBody {
    advice: String,
    /// Empty if no command can do it.
    command: String,
}

#[derive(Debug, Serialize, ToSchema)]
pub struct ReplicaBody {
    pub node: u64,
    /// Entries of the log that the replica has not confirmed.
    pub lag_entries: Option<u64>,
    /// Estimated size of the committed entries that it lacks.
    pub lag_bytes: Option<u64>,
    /// For how long the leader has had the oldest of those.
    pub lag_ms: Option<u64>,
    /// `current`, `behind`, `learner`, `not-serving`, `down` or `unknown`.
    pub state: &'static str,
}

/// Whether a node can be stopped now without a pause of writes.
#[derive(Debug, Serialize, ToSchema)]
pub struct StopCheckBody {
    node: u64,
    can_stop: bool,
    /// Empty if it can.
    obstacles: Vec<StopObstacleBody>,
}

#[derive(Debug, Serialize, ToSchema)]
struct StopObstacleBody {
    /// `no-majority`, `no-leader`, `changing-voters`, `too-few-replicas`, `earlier-release`, `cannot-take-over` or `takeover-unchecked`.
    code: &'static str,
    reason: String,
    /// True if waiting does not help.
    lasting: bool,
    /// Such as `orders/0`, `coordinator 3` or `metadata`.
    groups: Vec<String>,
}

impl ClusterFindingBody {
    /// The command line prints no `subject`.
    pub fn for_cli(finding: &Finding) -> Value {
        let mut body = json!(Self::from(finding));
        if let Some(fields) = body.as_object_mut() {
            fields.remove("subject");
        }
        body
    }
}

impl From<&Finding> for ClusterFindingBody {
    fn from(finding: &Finding) -> Self {
        let remedies = finding.remedies.iter().map(|remedy| RemedyBody {
            advice: remedy.advice.clone(),
            command: remedy.command.clone(),
        });
        Self {
            severity: finding.severity.as_str(),
            code: finding.code,
            problem: finding.problem.clone(),
            subject: finding.subject.as_ref().map(|subject| SubjectBody {
                kind: subject.kind,
                name: subject.name.clone(),
            }),
            remedies: remedies.collect(),
        }
    }
}

impl ReplicaBody {
    pub fn all_of(partition: &PartitionDescription, replication: &Replication) -> Vec<Self> {
        let group = replication.groups.get(&partition.raft_group);
        let replicas = group.into_iter().flat_map(|group| &group.replicas);
        replicas.map(Self::from).collect()
    }
}

impl From<&ReplicaLag> for ReplicaBody {
    fn from(replica: &ReplicaLag) -> Self {
        Self {
            node: replica.node.get(),
            lag_entries: replica.entries,
            lag_bytes: replica.bytes,
            lag_ms: replica.time.map(|time| time.as_millis() as u64),
            state: replica.state.as_str(),
        }
    }
}

impl From<StopCheck> for StopCheckBody {
    fn from(check: StopCheck) -> Self {
        let can_stop = check.can_stop();
        let obstacles = check.obstacles.into_iter().map(|one| StopObstacleBody {
            code: one.kind.as_str(),
            reason: one.reason,
            lasting: one.kind.is_lasting(),
            groups: one.groups,
        });
        Self {
            node: check.node.get(),
            can_stop,
            obstacles: obstacles.collect(),
        }
    }
}
