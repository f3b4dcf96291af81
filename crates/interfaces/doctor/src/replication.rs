//! Problems of the coordinators and the metadata, and nodes that have never started.

use flotilla_client::admin::{ReplicaState, Replication};

use crate::findings::{Findings, Severity};

const NAMES_MAX: usize = 5;

pub(crate) fn examine(findings: &mut Findings, replication: &Replication) {
    for node in &replication.unregistered_nodes {
        findings.about("node", node, |findings| {
            let problem =
                format!("node {node} is in the list of the cluster, but has never joined it");
            findings
                .add(Severity::Critical, "node-down", problem)
                .remedy("start it on its machine", "sudo systemctl start flotilla");
        });
    }
    // A node that is down has a finding of its own.
    let lagging = replication.internal_groups().filter_map(|group| {
        let mut replicas = group.lagging();
        let replica = replicas.find(|one| one.state != ReplicaState::Down)?;
        Some(match group.leader {
            Some(_) => format!("{}: {replica}", group.subject),
            None => format!("{}: no leader", group.subject),
        })
    });
    let lagging: Vec<_> = lagging.collect();
    if !lagging.is_empty() {
        let problem = format!(
            "{} of the groups that store the metadata, consumer groups and jobs lack a current replica ({})",
            lagging.len(),
            lagging[..lagging.len().min(NAMES_MAX)].join("; ")
        );
        findings
            .add(Severity::Warning, "internal-under-replicated", problem)
            .remedy(
                "stop no node until they have caught up",
                "flotilla cluster status",
            );
    }
}
