//! Replicas, and the findings of an examination of the cluster.

use flotilla_client::ReplicaDescription;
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

impl From<&ReplicaDescription> for ReplicaBody {
    fn from(replica: &ReplicaDescription) -> Self {
        Self {
            node: replica.node.get(),
            lag_entries: replica.lag_entries,
        }
    }
}
