//! Removes the names and figures of other teams from descriptions of the cluster.
//!
//! A partition that the caller may not describe stays in a description of the whole cluster, without its name. Otherwise
//! `can-stop`, `status --check` and `doctor` would call a cluster healthy that is not.

use flotilla_protocol::v1;
use flotilla_protocol::v1::{group_replication, placement_move, placement_risk};
use flotilla_state::access::Resource;
use flotilla_state::metadata::PlanWarning;
use flotilla_types::TopicName;
use flotilla_types::internal_names::HIDDEN_TOPIC;

use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::takeover::CANNOT_TAKE_OVER;

/// The caller of a description.
#[derive(Clone, Copy)]
pub(crate) struct Viewer<'a> {
    pub(crate) node: &'a Node,
    pub(crate) origin: &'a Origin,
}

impl Viewer<'_> {
    pub(super) fn cluster(self, cluster: &mut v1::DescribeClusterResponse) {
        for partition in cluster
            .partitions
            .iter_mut()
            .filter(|one| !self.sees(&one.topic))
        {
            HIDDEN_TOPIC.clone_into(&mut partition.topic);
            partition.index = partition.raft_group;
            (partition.log_start, partition.high_watermark) = (None, None);
            (partition.stored_bytes, partition.compaction) = (None, None);
        }
        let partitions = &mut cluster.partitions;
        partitions.sort_by(|one, other| (&one.topic, one.index).cmp(&(&other.topic, other.index)));
        for one in &mut cluster.moves {
            self.hide_move(one);
        }
    }

    /// For a caller that may not describe the cluster.
    pub(super) fn visible_cluster(self, cluster: &mut v1::DescribeClusterResponse) {
        cluster.partitions.retain(|one| self.sees(&one.topic));
        cluster.moves.clear();
        for status in &mut cluster.node_statuses {
            (
                status.replicas,
                status.replicas_leaving,
                status.replicas_arriving,
            ) = (0, 0, 0);
        }
    }

    pub(super) fn replication(self, replication: &mut v1::DescribeReplicationResponse) {
        for group in &mut replication.groups {
            if let Some(group_replication::Subject::Partition(partition)) = &mut group.subject {
                self.hide(partition, group.raft_group);
            }
        }
    }

    /// For a caller that may not describe the cluster.
    pub(super) fn visible_replication(self, replication: &mut v1::DescribeReplicationResponse) {
        replication.unregistered_nodes.clear();
        replication.groups.retain(|group| {
            matches!(&group.subject, Some(group_replication::Subject::Partition(one)) if self.sees(&one.topic))
        });
    }

    pub(super) fn plan(self, plan: &mut v1::ChangePlacementResponse) {
        for one in &mut plan.moves {
            self.hide_move(one);
        }
        for factor in plan.factors.iter_mut().filter(|one| !self.sees(&one.topic)) {
            HIDDEN_TOPIC.clone_into(&mut factor.topic);
        }
    }

    pub(super) fn warnings(self, warnings: &mut [PlanWarning]) {
        for warning in warnings {
            if let PlanWarning::SingleReplica { topics }
            | PlanWarning::OtherReplicaCount { topics } = warning
            {
                let before = topics.len();
                topics.retain(|topic| self.sees(topic.as_str()));
                let has_hidden = topics.len() < before;
                topics.extend(TopicName::parse(HIDDEN_TOPIC).ok().filter(|_| has_hidden));
            }
        }
    }

    /// Returns whether the move is hidden.
    pub(crate) fn hide_move(self, one: &mut v1::PlacementMove) -> bool {
        match &mut one.subject {
            Some(placement_move::Subject::Partition(partition)) => {
                self.hide(partition, one.raft_group)
            }
            Some(placement_move::Subject::Coordinator(_)) | None => false,
        }
    }

    pub(crate) fn hide_risk(self, risk: &mut v1::PlacementRisk, raft_group: u32) {
        if let Some(placement_risk::Subject::Partition(partition)) = &mut risk.subject {
            self.hide(partition, raft_group);
        }
    }

    /// Removes the series that name something that the caller may not describe.
    pub(super) fn metrics(self, text: &mut String) {
        if !self.node.may_everything(self.origin.caller()) {
            let lines = text.split_inclusive('\n');
            *text = lines
                .filter(|line| named_in(line).all(|resource| self.node.sees(self.origin, resource)))
                .collect();
        }
    }

    /// Only administrators get the conditions in full.
    pub(super) fn conditions(self, conditions: &mut Vec<v1::NodeCondition>) {
        if !self.node.may_everything(self.origin.caller()) {
            conditions.retain_mut(|condition| {
                let resource = subject_of(condition);
                if resource.is_none_or(|resource| self.node.sees(self.origin, resource)) {
                    return true;
                }
                // Otherwise `can-stop` would agree.
                "hidden work".clone_into(&mut condition.subject);
                DETAILS.clone_into(&mut condition.message);
                condition.kind == CANNOT_TAKE_OVER
            });
            conditions.iter_mut().for_each(hide_holder);
        }
    }

    fn hide(self, partition: &mut v1::TopicPartition, raft_group: u32) -> bool {
        let is_hidden = !self.sees(&partition.topic);
        if is_hidden {
            HIDDEN_TOPIC.clone_into(&mut partition.topic);
            partition.index = raft_group;
        }
        is_hidden
    }

    fn sees(self, topic: &str) -> bool {
        self.node.sees(self.origin, Resource::Topic(topic))
    }
}

const DETAILS: &str = "administrators and the log of the node get the details";

/// The subscription or connector that a condition is about.
fn subject_of(condition: &v1::NodeCondition) -> Option<Resource<'_>> {
    match condition.subject.split_once(' ')? {
        ("subscription", name) => Some(Resource::Group(name)),
        ("connector", name) => Some(Resource::Connector(name)),
        _ => None,
    }
}

/// Replaces a message that can name the topic, subject, connector or principal that uses most of a limit.
fn hide_holder(condition: &mut v1::NodeCondition) {
    let subject = &condition.subject;
    let problem = match condition.kind.as_str() {
        "near-limit" | "deduplication-nearly-full" => {
            format!("the limit of {subject} is nearly reached")
        }
        "deduplication-full" => format!("the limit of {subject} is reached"),
        "replica-damaged" => format!("the replica of {subject} is damaged"),
        "records-unreadable" => format!("records of {subject} cannot be read"),
        _ => return,
    };
    condition.message = format!("{problem}; {DETAILS}");
}

/// The resources in the labels of one line of Prometheus's text format. Their names have neither commas nor quotes. Other values
/// that have them can only add resources to the result.
fn named_in(line: &str) -> impl Iterator<Item = Resource<'_>> {
    let (metric, labels) = line.split_once('{').unwrap_or_default();
    let is_of_services = metric.starts_with("flotilla_service_");
    labels.split(',').filter_map(move |label| {
        let (key, value) = label.split_once("=\"")?;
        let name = value.split('"').next().filter(|name| !name.is_empty())?;
        Some(match key {
            "topic" => Resource::Topic(name),
            "group" | "subscription" => Resource::Group(name),
            "connector" => Resource::Connector(name),
            "service" => Resource::Service(name),
            "from" | "to" if is_of_services => Resource::Service(name),
            "name" if labels.contains("kind=\"subscription\"") => Resource::Group(name),
            "name" if labels.contains("kind=\"service\"") => Resource::Service(name),
            "principal" => Resource::Access,
            _ => return None,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn condition_about_a_limit_names_only_the_limit() {
        let mut condition = v1::NodeCondition {
            kind: "near-limit".to_owned(),
            subject: "subject_versions".to_owned(),
            message: "subject payroll has 8000 versions".to_owned(),
        };
        hide_holder(&mut condition);
        assert!(condition.message.contains("subject_versions"));
        assert!(!condition.message.contains("payroll"));
    }

    #[test]
    fn conditions_name_their_resources() {
        for (subject, expected) in [
            ("node 2", None),
            ("subscription s", Some(Resource::Group("s"))),
            ("connector c", Some(Resource::Connector("c"))),
        ] {
            let condition = v1::NodeCondition {
                subject: subject.to_owned(),
                ..v1::NodeCondition::default()
            };
            assert_eq!(subject_of(&condition), expected);
        }
    }

    #[test]
    fn labels_name_their_resources() {
        for (line, expected) in [
            ("flotilla_ready 1", vec![]),
            (r#"flotilla_peer_bytes{to="2"} 1"#, vec![]),
            (
                r#"flotilla_group_lag{group="g",integration="",topic="t"} 1"#,
                vec![Resource::Group("g"), Resource::Topic("t")],
            ),
            (
                r#"flotilla_service_errors_total{from="",to="b",kind="call"} 1"#,
                vec![Resource::Service("b")],
            ),
            (
                r#"flotilla_dead_letters{kind="subscription",name="s"} 1"#,
                vec![Resource::Group("s")],
            ),
        ] {
            assert_eq!(named_in(line).collect::<Vec<_>>(), expected, "{line}");
        }
    }
}
