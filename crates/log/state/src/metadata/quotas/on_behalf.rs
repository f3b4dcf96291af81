//! Commands that add partitions for a principal to which quotas apply.

use std::collections::BTreeSet;

use flotilla_config::QuotaKind;
use flotilla_types::{KeyName, Principal, PrincipalKind, TopicId};

use crate::metadata::{
    Applied, MetadataChange, MetadataCommand, MetadataOutcome, MetadataRejection, MetadataState,
    Topic,
};

/// Executes a command, and records the caller as the creator of new topics. The command has no effect if it adds partitions
/// beyond a quota.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnBehalf {
    /// Without scopes and claims.
    pub caller: Principal,
    /// The topics without an owner that count against the caller. They follow from its scopes and claims.
    pub shared: BTreeSet<TopicId>,
    pub command: MetadataCommand,
}

impl MetadataState {
    /// The only principal against which a topic counts: its creator, unless that is a deleted API key.
    pub fn owner_of<'a>(&self, topic: &'a Topic) -> Option<&'a Principal> {
        topic.creator.as_ref().filter(|creator| {
            creator.kind() != PrincipalKind::Key
                || KeyName::parse_user(creator.name())
                    .is_ok_and(|name| self.access_keys.named(&name).is_some())
        })
    }

    pub(in crate::metadata) fn apply_on_behalf(&mut self, request: &OnBehalf) -> Applied {
        let mut after = self.clone();
        let applied = after.apply(&request.command);
        let mut grown = BTreeSet::new();
        if let Some(change) = &applied.change {
            collect_grown(change, &mut grown);
        }
        grown.retain(|id| after.topic(*id).is_some_and(|topic| !topic.is_internal));
        // Anonymous callers cannot be told apart, so their topics have no owner.
        if request.caller.kind() != PrincipalKind::Anonymous {
            for id in grown.range(self.next_topic..) {
                if let Some(topic) = after.topics.get_mut(id) {
                    topic.creator = Some(request.caller.clone());
                }
            }
        }
        if let Err(rejection) = after.check_partition_quotas(request, &grown) {
            return Applied {
                outcome: MetadataOutcome::Rejected(rejection),
                change: None,
            };
        }
        *self = after;
        applied
    }

    fn check_partition_quotas(
        &self,
        request: &OnBehalf,
        grown: &BTreeSet<TopicId>,
    ) -> Result<(), MetadataRejection> {
        let topics = grown.iter().filter_map(|id| self.topic(*id));
        let payers: BTreeSet<_> = topics
            .map(|topic| self.owner_of(topic).unwrap_or(&request.caller))
            .collect();
        for payer in payers {
            let Some(limit) = self.quotas.limits_of(payer).get(QuotaKind::Partitions) else {
                continue;
            };
            let counts = |topic: &&Topic| match self.owner_of(topic) {
                Some(owner) => owner == payer,
                None => {
                    *payer == request.caller
                        && (request.shared.contains(&topic.id) || grown.contains(&topic.id))
                }
            };
            let topics = self.topics.values().filter(counts);
            let partitions = topics.map(|topic| u64::from(topic.partition_count())).sum();
            if partitions > limit {
                return Err(MetadataRejection::PartitionQuota {
                    principal: payer.clone(),
                    partitions,
                    limit,
                });
            }
        }
        Ok(())
    }
}

/// Adds the topics that are new or have more partitions.
fn collect_grown(change: &MetadataChange, grown: &mut BTreeSet<TopicId>) {
    match change {
        MetadataChange::GroupsAdded { topic, .. } => {
            grown.insert(*topic);
        }
        MetadataChange::Several(changes) => {
            for change in changes {
                collect_grown(change, grown);
            }
        }
        _ => {}
    }
}
