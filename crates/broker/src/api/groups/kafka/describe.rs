//! Describes groups of all protocols in Kafka's terms.

use std::collections::BTreeSet;

use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::v1;
use flotilla_state::access::Resource;
use flotilla_state::groups::kafka::{Assignor, GroupProtocol, Phase};
use flotilla_state::groups::{Group, Member};
use flotilla_state::metadata::MetadataState;
use flotilla_types::{GroupId, MemberId};

use super::led_group::{KafkaCallError, LedGroup};
use crate::api::groups::messages::subscription_message;
use crate::api::kafka_messages::partition_messages;

impl LedGroup<'_> {
    #[expect(
        clippy::unused_async,
        reason = "all calls of the service have one signature"
    )]
    pub(super) async fn describe(
        &self,
        _request: internal::DescribeKafkaGroupRequest,
    ) -> Result<internal::KafkaGroup, KafkaCallError> {
        let metadata = self.node.state();
        Ok(crate::api::groups::describe::look(
            self.coordinator,
            &self.id,
            |group| {
                let summary = summary(&self.id, group);
                let members = group.members().iter();
                let members: Vec<_> = members
                    .map(|(id, member)| member_message(&metadata, group, id, member))
                    .collect();
                let assigned = members
                    .iter()
                    .flat_map(|member| member.partitions.iter().chain(&member.target));
                let topics: BTreeSet<_> = assigned
                    .map(|of| of.topic.clone())
                    .filter(|topic| !topic.is_empty())
                    .collect();
                internal::KafkaGroup {
                    protocol: summary.protocol,
                    protocol_type: summary.protocol_type,
                    state: summary.state,
                    generation: summary.generation,
                    assignor: assignor(group).to_owned(),
                    assigned_topics: Vec::from_iter(topics),
                    members: members
                        .into_iter()
                        .map(|member| self.without_hidden(member))
                        .collect(),
                    ..Default::default()
                }
            },
        )?)
    }

    fn without_hidden(&self, mut member: internal::KafkaGroupMember) -> internal::KafkaGroupMember {
        let sees = |of: &internal::TopicPartitions| {
            self.node.sees(self.origin, Resource::Topic(&of.topic))
        };
        member.partitions.retain(sees);
        member.target.retain(sees);
        member
    }
}

pub(in crate::api::groups) fn summary(id: &GroupId, group: &Group) -> v1::GroupSummary {
    let (protocol, protocol_type) = match group.protocol() {
        GroupProtocol::Flotilla => ("flotilla", "consumer"),
        GroupProtocol::Classic(classic) => ("classic", classic.protocol_type.as_str()),
        GroupProtocol::Consumer => ("consumer", "consumer"),
    };
    v1::GroupSummary {
        group_id: id.to_string(),
        members: group.members().len() as u32,
        generation: group.generation().get(),
        protocol: protocol.to_owned(),
        protocol_type: protocol_type.to_owned(),
        state: state(group).to_owned(),
        full_name: group.full_name().map(str::to_owned),
        used_at_ms: Some(group.active_at().as_millis()),
    }
}

fn state(group: &Group) -> &'static str {
    let is_settled = |member: &Member| {
        member.revoked.is_empty()
            && member
                .consumer()
                .is_none_or(|it| it.is_suspended || it.is_informed(member))
    };
    match group.classic().map(|classic| classic.phase) {
        _ if group.members().is_empty() => "Empty",
        Some(Phase::Gathering | Phase::Joining) => "PreparingRebalance",
        Some(Phase::Syncing) => "CompletingRebalance",
        None if !group.members().values().all(is_settled) => "Reconciling",
        Some(Phase::Stable) | None => "Stable",
    }
}

fn assignor(group: &Group) -> &str {
    match (group.classic(), group.assignor()) {
        (Some(classic), _) if classic.phase == Phase::Stable => {
            classic.protocol.as_deref().unwrap_or_default()
        }
        (Some(_), _) => "",
        (None, Assignor::Uniform) => "uniform",
        (None, Assignor::Range) => "range",
    }
}

fn member_message(
    metadata: &MetadataState,
    group: &Group,
    id: &MemberId,
    member: &Member,
) -> internal::KafkaGroupMember {
    let subscription = subscription_message(&member.subscription);
    let epoch = member.consumer().map(|consumer| consumer.epoch);
    let stable = group
        .classic()
        .filter(|classic| classic.phase == Phase::Stable);
    let classic = stable.and_then(|stable| {
        let member = member.classic()?;
        Some((
            member.metadata(stable.protocol.as_ref()?)?.clone(),
            member.assignment.clone(),
        ))
    });
    let classic = classic.unwrap_or_default();
    let target = member.held.keys().chain(&member.awaited).copied();
    internal::KafkaGroupMember {
        claim: Some(internal::MemberClaim {
            member_id: id.to_string(),
            instance_id: member.instance().map(str::to_owned),
            generation: epoch.unwrap_or_else(|| group.generation()).get(),
        }),
        client_name: member.client_name.clone(),
        client_host: member
            .kafka
            .as_ref()
            .map(|kafka| kafka.client_host.clone())
            .unwrap_or_default(),
        topics: subscription.topics,
        pattern: Some(subscription.pattern).filter(|pattern| !pattern.is_empty()),
        partitions: partition_messages(metadata, &member.holdings().map(|(of, _)| of).collect()),
        target: partition_messages(metadata, &target.collect()),
        metadata: classic.0,
        assignment: classic.1,
    }
}
