//! The heartbeat of the consumer protocol. A heartbeat that changes nothing proposes nothing.

use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::groups::Subscription;
use flotilla_state::groups::kafka::{Assignor, KafkaCommand, KafkaRejection, MemberClaim};
use flotilla_types::Generation;

use super::led_group::{KafkaCallError, LedGroup};
use super::messages::{partition_messages, read_applicant, read_claim, read_partitions};
use crate::api::groups::membership::check_subscription;
use crate::api::groups::pattern_rights::note_caller;
use crate::api::groups::rebalance;
use crate::core::origin::Origin;

impl LedGroup<'_> {
    pub(super) async fn consumer_heartbeat(
        &self,
        request: internal::ConsumerHeartbeatRequest,
    ) -> Result<internal::ConsumerHeartbeatResponse, KafkaCallError> {
        let mut claim = read_claim(request.claim.clone())?;
        for topic in request.topics.iter().flat_map(|topics| &topics.names) {
            self.require_consume(topic)?;
        }
        if claim.generation.get() == 0 {
            claim.generation = self.join_consumer(&claim, &request).await?;
        } else if request.topics.is_some() || request.pattern.is_some() {
            self.subscribe(&claim, &request).await?;
        }
        let metadata = self.node.state();
        let owned = request
            .owned
            .map(|owned| read_partitions(&metadata, &owned.partitions));
        let has_news = self.look(|group| {
            let (member, consumer) = group.consumer_member(&claim)?;
            let releases = owned
                .as_ref()
                .is_some_and(|owned| !consumer.revoking.is_subset(owned));
            Ok(releases || !consumer.is_informed(member))
        })?;
        self.note_heartbeat(&claim.member);
        self.note_caller(&claim);
        if has_news {
            let claim = claim.clone();
            self.propose(KafkaCommand::Reconcile { claim, owned })
                .await?;
        }
        Ok(self.look(|group| {
            let (member, consumer) = group.consumer_member(&claim)?;
            Ok(internal::ConsumerHeartbeatResponse {
                epoch: consumer.epoch.get(),
                assignment: partition_messages(&metadata, &consumer.assigned),
                is_reconciling: !member.awaited.is_empty() || !member.revoked.is_empty(),
                ..Default::default()
            })
        })?)
    }

    /// Returns the first epoch of the member.
    async fn join_consumer(
        &self,
        claim: &MemberClaim,
        request: &internal::ConsumerHeartbeatRequest,
    ) -> Result<Generation, KafkaCallError> {
        let subscription = changed(Subscription::Topics(Vec::new()), request, self.origin).await?;
        self.propose(KafkaCommand::JoinConsumer {
            applicant: read_applicant(claim, request.settings.clone(), subscription)?,
            assignor: if request.prefers_ranges {
                Assignor::Range
            } else {
                Assignor::Uniform
            },
        })
        .await?;
        tracing::info!(group = %self.id, member = %claim.member, "member joined a consumer group");
        self.note_caller(claim);
        rebalance(self.node, self.sessions, self.coordinator, &self.id, None).await;
        Ok(self.look(|group| {
            let consumer = group.kafka_member(&claim.member, None)?.consumer();
            Ok(consumer.ok_or(KafkaRejection::UnknownMember)?.epoch)
        })?)
    }

    async fn subscribe(
        &self,
        claim: &MemberClaim,
        request: &internal::ConsumerHeartbeatRequest,
    ) -> Result<(), KafkaCallError> {
        let before = self.look(|group| Ok(group.consumer_member(claim)?.0.subscription.clone()))?;
        let subscription = changed(before.clone(), request, self.origin).await?;
        if subscription != before {
            self.propose(KafkaCommand::Subscribe {
                claim: claim.clone(),
                subscription,
            })
            .await?;
            self.note_caller(claim);
            rebalance(self.node, self.sessions, self.coordinator, &self.id, None).await;
        }
        Ok(())
    }

    fn note_caller(&self, claim: &MemberClaim) {
        note_caller(
            self.sessions,
            self.coordinator,
            &self.id,
            &claim.member,
            self.origin,
        );
    }
}

/// The subscription after a heartbeat. Topics that come together with a pattern become a part of it.
async fn changed(
    before: Subscription,
    request: &internal::ConsumerHeartbeatRequest,
    origin: &Origin,
) -> Result<Subscription, ApiError> {
    let (topics, pattern) = match before {
        Subscription::Topics(topics) => (
            topics.iter().map(ToString::to_string).collect(),
            String::new(),
        ),
        Subscription::Pattern(pattern) => (Vec::new(), pattern),
    };
    let mut topics = request
        .topics
        .as_ref()
        .map_or(topics, |topics| topics.names.clone());
    let mut pattern = request.pattern.clone().unwrap_or(pattern);
    if !pattern.is_empty() {
        for topic in topics.drain(..) {
            pattern.extend(["|", &regex::escape(&topic)]);
        }
    } else if topics.is_empty() {
        return Ok(Subscription::Topics(Vec::new()));
    }
    check_subscription(v1::Subscription { topics, pattern }, origin).await
}
