//! What each administrative request changes.
//!
//! The settings of subscriptions and connectors can contain secrets, so only their names are recorded.

use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::services::{service_of_group, service_of_inbox};
use flotilla_protocol::v1;
use flotilla_state::access::Resource::{Access, Cluster, Group, Job, Service, Topic};

use super::change::Change;

/// A request that can be an administrative change.
pub(crate) trait Audited {
    /// `None` if this request is none, for example because it is a dry run.
    fn change(&self) -> Option<Change>;
}

macro_rules! audited {
    ($($request:ty: |$name:pat_param| $change:expr;)*) => {
        $(impl Audited for $request {
            fn change(&self) -> Option<Change> {
                let $name = self;
                $change.into()
            }
        })*
    };
}

audited! {
    v1::CreateTopicRequest: |new| Change::new("CreateTopic", Topic(&new.name))
        .with_some("partitions", new.partitions)
        .with_some("replication_factor", new.replication_factor)
        .with_all(&new.config);
    v1::AlterTopicRequest: |alter| Change::new("AlterTopic", Topic(&alter.name))
        .with_all(&alter.set)
        .with_list("reset", &alter.reset);
    v1::AddPartitionsRequest: |add| Change::new("AddPartitions", Topic(&add.name)).with("partitions", add.partitions);
    v1::DeleteTopicRequest: |delete| Change::new("DeleteTopic", Topic(&delete.name));
    v1::DeleteRecordsRequest: |delete| Change::new("DeleteRecords", Topic(&delete.topic))
        .with("partition", delete.partition)
        .with_some("before_offset", delete.before_offset);
    v1::RegisterSchemaRequest: |register| Change::new("RegisterSchema", Topic(&register.topic));
    v1::ApplyManifestRequest: |apply| (!apply.dry_run).then(|| Change::new("ApplyManifest", Cluster));

    v1::CreateSubscriptionRequest: |new| Change::new("CreateSubscription", Group(&new.name))
        .with("topic", &new.topic)
        .with_list("set", new.config.keys());
    v1::AlterSubscriptionRequest: |alter| Change::new("AlterSubscription", Group(&alter.name))
        .with_list("set", alter.set.keys())
        .with_list("reset", &alter.reset)
        .with_some("paused", alter.set.get("paused"));
    v1::DeleteSubscriptionRequest: |delete| Change::new("DeleteSubscription", Group(&delete.name));
    v1::RequestSubscriptionRequest: |asked| subscription_request(asked);

    v1::CreateConnectorRequest: |new| (!new.dry_run)
        .then(|| Change::new("CreateConnector", Job(&new.name)).with_list("set", new.properties.keys()));
    v1::AlterConnectorRequest: |alter| Change::new("AlterConnector", Job(&alter.name))
        .with_list("set", alter.set.keys())
        .with_list("reset", &alter.reset)
        .with_some("replace", alter.replace.then_some(true))
        .with_some("paused", alter.paused);
    v1::DeleteConnectorRequest: |delete| Change::new("DeleteConnector", Job(&delete.name)).with("force", delete.force);
    v1::RequestConnectorRequest: |asked| connector_request(asked);

    v1::CommitOffsetsRequest: |commit| (commit.member_id.is_empty() && !is_of_instance(&commit.group_id)).then(|| {
        let offsets = commit.offsets.iter().map(|one| (format!("{}/{}", one.topic, one.partition), one.offset));
        Change::new("CommitOffsets", Group(&commit.group_id)).with_all(offsets).routine()
    });
    v1::DeleteGroupRequest: |delete| Change::new("DeleteGroup", Group(&delete.group_id));
    v1::DeleteServiceRequest: |delete| Change::new("DeleteService", Service(&delete.r#type))
        .with("delete_messages", delete.delete_messages);
    v1::CancelScheduledMessageRequest: |cancel| Change::new("CancelScheduledMessage", Cluster)
        .with("scheduled_id", &cancel.scheduled_id);

    v1::ChangeRulesRequest: |rules| Change::new("ChangeRules", Access)
        .with_list("grant", &rules.grant)
        .with_list("revoke", &rules.revoke);
    v1::CreateKeyRequest: |new| Change::new("CreateKey", Access).with("name", &new.name);
    v1::DeleteKeyRequest: |delete| Change::new("DeleteKey", Access).with("name", &delete.name);

    v1::TransferLeaderRequest: |transfer| Change::new("TransferLeader", Topic(&transfer.topic))
        .with("partition", transfer.partition)
        .with("node", transfer.to_node_id);
    v1::ChangePlacementRequest: |change| placement(change);

    internal::KafkaCommitRequest: |commit| kafka_commit(commit);
    internal::DeleteOffsetsRequest: |delete| Change::new("DeleteOffsets", Group(&delete.group_id))
        .with_list("topics", delete.partitions.iter().map(|one| &one.topic));
    internal::JoinClassicRequest: |_| None;
    internal::SyncClassicRequest: |_| None;
    internal::ClassicHeartbeatRequest: |_| None;
    internal::ConsumerHeartbeatRequest: |_| None;
    internal::KafkaLeaveRequest: |_| None;
    internal::DescribeKafkaGroupRequest: |_| None;
}

/// An instance of a service keeps its position in a group without members.
fn is_of_instance(group: &str) -> bool {
    service_of_group(group).is_some() && service_of_inbox(group).is_none()
}

fn subscription_request(asked: &v1::RequestSubscriptionRequest) -> Option<Change> {
    use v1::subscription_request::{Kind, Mode, rewind::To};
    let change = Change::new("RequestSubscription", Group(&asked.name));
    match asked.request.as_ref()?.kind.as_ref()? {
        Kind::Rewind(rewind) => Some(match rewind.to.as_ref()? {
            To::TimestampMs(time) => change.with("rewind_to_ms", time),
            To::Offsets(to) => {
                let offsets = to.offsets.iter();
                let offsets = offsets.map(|(partition, offset)| format!("{partition}/{offset}"));
                change.with_list("rewind_to", offsets)
            }
        }),
        Kind::Redrive(redrive) => (redrive.mode() != Mode::DryRun).then(|| {
            let count = Some(redrive.messages_max).filter(|count| *count > 0);
            change
                .with(
                    "redrive",
                    count.map_or_else(|| "all".into(), |n| n.to_string()),
                )
                .with_some("force", (redrive.mode() == Mode::Force).then_some(true))
                .with_some("filter", Some(&redrive.filter).filter(|f| !f.is_empty()))
        }),
        Kind::Test(_) => None,
    }
}

fn connector_request(asked: &v1::RequestConnectorRequest) -> Option<Change> {
    use v1::connector_request::Kind;
    let change = Change::new("RequestConnector", Job(&asked.name));
    Some(match asked.request.as_ref()?.kind.as_ref()? {
        Kind::CopyAgain(copy) => change
            .with("request", "copy-again")
            .with_list("tables", &copy.tables),
        Kind::Restart(_) => change.with("request", "restart"),
    })
}

fn placement(request: &v1::ChangePlacementRequest) -> Option<Change> {
    use v1::change_placement_request::Goal;
    let change = Change::new("ChangePlacement", Cluster);
    Some(match request.goal.as_ref().filter(|_| !request.dry_run)? {
        Goal::AddNode(add) => change.with("add_node", add.node_id),
        Goal::DrainNode(drain) if drain.cancel => change.with("cancel_drain", drain.node_id),
        Goal::DrainNode(drain) => change.with("drain", drain.node_id),
        Goal::ReplaceNode(replace) => change
            .with("replace", replace.node_id)
            .with_some("with", replace.with_node_id),
        Goal::Rebalance(_) => change.with("rebalance", true),
    })
}

fn kafka_commit(commit: &internal::KafkaCommitRequest) -> Option<Change> {
    let claim = commit.claim.as_ref();
    let offsets = commit.offsets.iter().filter_map(|one| {
        let partition = format!("topic id {}/{}", one.topic_id, one.partition);
        Some((partition, one.offset?))
    });
    claim
        .is_none_or(|claim| claim.member_id.is_empty())
        .then(|| {
            let change = Change::new("CommitOffsets", Group(&commit.group_id));
            change.with_all(offsets).routine()
        })
}

/// The changes of a manifest are known only from its response. `None` if there were none.
pub(crate) fn applied_changes(
    change: Change,
    applied: &v1::ApplyManifestResponse,
) -> Option<Change> {
    let topics = applied.changes.iter();
    let topics = topics.map(|one| ("topic", &one.topic, one.kind()));
    let subscriptions = applied.subscription_changes.iter();
    let subscriptions = subscriptions.map(|one| ("subscription", &one.subscription, one.kind()));
    let connectors = applied.connector_changes.iter();
    let connectors = connectors.map(|one| ("connector", &one.connector, one.kind()));
    let all = topics.chain(subscriptions).chain(connectors);
    let change = change.with_all(all.map(|(what, name, kind)| {
        let kind = kind.as_str_name().trim_start_matches("KIND_");
        (format!("{what} {name}"), kind.to_lowercase())
    }));
    (!change.details.is_empty()).then_some(change)
}
