//! The heartbeat of the consumer protocol. A heartbeat that changes nothing proposes nothing.

use flotilla_protocol::internal::v1 as internal;
use flotilla_state::groups::Subscription;
use flotilla_state::groups::kafka::{Assignor, KafkaCommand, KafkaRejection, MemberClaim};
use flotilla_types::{Generation, TopicName};

use super::led_group::{KafkaCallError, LedGroup};
use crate::api::groups::pattern_rights::note_caller;
use crate::api::groups::rebalance;
use crate::api::kafka_admin::{heartbeat_interval_ms, session_timeout_ms};
use crate::api::kafka_messages::{partition_messages, read_applicant, read_claim, read_partitions};
use crate::core::compute::compute;
use crate::core::errors;
use crate::core::name_pattern::matcher;
use crate::core::origin::Origin;
use crate::limits::{KAFKA_PATTERN_BYTES_MAX, KAFKA_SUBSCRIPTION_BYTES_MAX};

/// Separates a pattern from the topics that were added to it. The alternative `/` matches no topic.
const TOPICS_FOLLOW: &str = "|/|";

impl LedGroup<'_> {
    pub(super) async fn consumer_heartbeat(
        &self,
        request: internal::ConsumerHeartbeatRequest,
    ) -> Result<internal::ConsumerHeartbeatResponse, KafkaCallError> {
        let mut claim = read_claim(request.claim.clone())?;
        for topic in named_topics(&request).into_iter().flatten() {
            self.require_consume(topic.as_str())?;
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
                heartbeat_interval_ms: heartbeat_interval_ms(&metadata, &self.id),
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
        let mut applicant = read_applicant(claim, request.settings.clone(), subscription)?;
        if let Some(timeout_ms) = session_timeout_ms(&self.node.state(), &self.id) {
            applicant.session_timeout_ms = timeout_ms;
        }
        self.propose(KafkaCommand::JoinConsumer {
            applicant,
            assignor: if request.prefers_ranges {
                Assignor::Range
            } else {
                Assignor::Uniform
            },
        })
        .await?;
        self.keep_name(request.full_name.as_deref()).await?;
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

/// As in Kafka, a name that no topic can have is not an error.
fn named_topics(request: &internal::ConsumerHeartbeatRequest) -> Option<Vec<TopicName>> {
    let names = request.topics.as_ref()?.names.iter();
    Some(
        names
            .filter_map(|name| TopicName::parse(name).ok())
            .collect(),
    )
}

/// The subscription after a heartbeat. Topics that come together with a pattern become a part of it.
async fn changed(
    before: Subscription,
    request: &internal::ConsumerHeartbeatRequest,
    origin: &Origin,
) -> Result<Subscription, KafkaCallError> {
    let (pattern, topics) = match before {
        Subscription::Topics(topics) => (String::new(), topics),
        Subscription::Pattern(pattern) => separate(&pattern),
    };
    let topics = named_topics(request).unwrap_or(topics);
    let pattern = request.pattern.clone().unwrap_or(pattern);
    if pattern.is_empty() {
        let bytes = topics.iter().map(|topic| topic.as_str().len()).sum();
        require_at_most(bytes, KAFKA_SUBSCRIPTION_BYTES_MAX)?;
        return Ok(Subscription::topics(topics));
    }
    let pattern = combine(pattern, &topics);
    require_at_most(pattern.len(), KAFKA_PATTERN_BYTES_MAX)?;
    let compiled = compute(&origin.share(), move || {
        Ok(matcher(&pattern).map(|_| pattern))
    })
    .await?;
    compiled.map(Subscription::Pattern).map_err(|error| {
        tracing::warn!(error, "refused the pattern of a Kafka consumer");
        KafkaCallError::InvalidPattern
    })
}

fn require_at_most(bytes: usize, bytes_max: usize) -> Result<(), KafkaCallError> {
    if bytes <= bytes_max {
        return Ok(());
    }
    let message = format!(
        "the subscription has {bytes} bytes, but the limit is {bytes_max}: use a short pattern"
    );
    Err(errors::invalid(message).into())
}

fn combine(pattern: String, topics: &[TopicName]) -> String {
    if topics.is_empty() {
        return pattern;
    }
    let names: Vec<_> = topics
        .iter()
        .map(|topic| regex::escape(topic.as_str()))
        .collect();
    format!("{pattern}{TOPICS_FOLLOW}{}", names.join("|"))
}

/// Undoes [`combine`], because a heartbeat can change one of the two and leave out the other.
fn separate(combined: &str) -> (String, Vec<TopicName>) {
    let parts = combined
        .rsplit_once(TOPICS_FOLLOW)
        .and_then(|(pattern, names)| {
            let names = names
                .split('|')
                .map(|name| TopicName::parse(&name.replace('\\', "")).ok());
            Some((pattern.to_owned(), names.collect::<Option<Vec<_>>>()?))
        });
    parts.unwrap_or_else(|| (combined.to_owned(), Vec::new()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_are_separated_from_their_pattern() {
        let topics = ["a.b", "c-d"].map(|name| TopicName::parse(name).unwrap());
        for topics in [&topics[..], &[]] {
            let combined = combine("x|y.*".to_owned(), topics);
            assert_eq!(
                matcher(&combined).unwrap().is_match("a.b"),
                !topics.is_empty()
            );
            assert_eq!(separate(&combined), ("x|y.*".to_owned(), topics.to_vec()));
        }
    }
}
