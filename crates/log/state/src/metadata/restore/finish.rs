//! The last step of a restore: the metadata of the backup becomes part of that of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_config::{SchemaValidation, TopicSubjects};
use flotilla_types::{Offset, ProducerId, SchemaId, Timestamp, TopicId};

use super::{CANCELED, Restore, RestorePlan, RestoreScope, saved_topic};
use crate::access::AccessRule;
use crate::image_parts::ImageParts;
use crate::metadata::archive_info::ReducedFactor;
use crate::metadata::state::partition_id;
use crate::metadata::{
    ArchiveInfo, ArchiveStanding, MetadataRejection, MetadataState, Predecessor, QuotaUpdate,
    SubjectCommand, SubjectRejection, SubjectTable, Topic, WorkKind,
};
use crate::recovery::{Loss, RecoveredPartition, Recovery};

/// The records of earlier ones count as new messages of the oldest one that is kept.
const PREDECESSORS_MAX: usize = 8;

pub(super) fn finished(
    before: &MetadataState,
    restore: &Restore,
) -> Result<MetadataState, MetadataRejection> {
    let (plan, saved) = (restore.plan().ok_or(CANCELED)?, restore.saved()?);
    let mut state = before.without_restore();
    if let RestoreScope::Cluster(recovery) = plan.scope {
        for own in before.topics().filter(|own| {
            saved
                .topic(own.id)
                .or_else(|| saved.topic_named(&own.name))
                .is_some()
        }) {
            state.take_topic(own.id);
        }
        succeed(&mut state, &saved, plan, recovery);
    }
    for wanted in &plan.topics {
        let hidden = before
            .topic_named(&restore.hidden_name(wanted))
            .ok_or(CANCELED)?;
        let mut topic = saved_topic(&saved, wanted, plan.scope)?;
        topic.keep_values(&saved.topic_defaults, &state.topic_defaults);
        topic.partitions.clone_from(&hidden.partitions);
        topic.is_factor_chosen &= topic.replication_factor == hidden.replication_factor;
        topic.replication_factor = hidden.replication_factor;
        if !matches!(plan.scope, RestoreScope::Cluster(_)) {
            let is_undone =
                plan.source.is_some() && wanted.has_offsets && saved.origin() == before.origin();
            topic.predecessors = if is_undone {
                predecessors(before, &saved, &topic, &wanted.ends)
            } else {
                Vec::new()
            };
            topic.id = hidden.id;
        }
        restore_subjects(
            &mut state,
            &saved,
            &mut topic,
            TopicId::new(wanted.id),
            plan,
        )?;
        if plan.keeps_expired && !topic.is_internal {
            topic.configure(
                &[("retention_ms".to_owned(), "-1".to_owned())],
                &[],
                &state.topic_defaults,
                state.format_level,
            )?;
        }
        add_topic(&mut state, topic)?;
    }
    for id in restore.schema_ids.iter().flatten() {
        change_subjects(&mut state, |subjects| {
            subjects.restore_id(&saved.subjects, SchemaId::new(*id))
        })?;
    }
    if plan.scope != RestoreScope::Topics {
        add_access(&mut state, &saved, plan.scope)?;
    }
    let image = ImageParts {
        restore: restore.id(),
        bytes: Vec::new(),
    };
    state.restore = Some(
        Restore {
            image,
            ..Restore::default()
        }
        .into(),
    );
    Ok(state)
}

/// A whole cluster has got all subjects. Below their format level, nodes refuse to begin a restore that would lose some.
fn restore_subjects(
    state: &mut MetadataState,
    saved: &MetadataState,
    topic: &mut Topic,
    old_id: TopicId,
    plan: &RestorePlan,
) -> Result<(), MetadataRejection> {
    let level = state.format_level;
    let leaves_subjects = plan.leaves_subjects == Some(true);
    if level < Topic::SUBJECTS_LEVEL || leaves_subjects {
        topic.subjects = TopicSubjects::default();
    }
    if level < SubjectCommand::LEVEL || leaves_subjects {
        topic.validation = SchemaValidation::default();
        return Ok(());
    }
    let old = saved.topic(old_id).ok_or(CANCELED)?;
    topic.subjects = topic.subjects.after_renaming(&old.name, &topic.name);
    if matches!(plan.scope, RestoreScope::Cluster(_)) || !saved.subjects.has_used_ids() {
        return Ok(());
    }
    change_subjects(state, |subjects| {
        if level < Topic::SUBJECTS_LEVEL {
            return subjects.restore_topic(&saved.subjects, &old.name, &topic.name);
        }
        subjects.restore_all_subjects(&saved.subjects, old, &topic.name)
    })
}

fn change_subjects(
    state: &mut MetadataState,
    change: impl FnOnce(&mut SubjectTable) -> Result<(), SubjectRejection>,
) -> Result<(), MetadataRejection> {
    let mut subjects = state.subjects_to_change();
    change(&mut subjects).map_err(|reason| SubjectRejection::NotRestorable {
        reason: Box::new(reason),
    })?;
    state.keep_subjects(subjects);
    Ok(())
}

/// The predecessors of a topic that is restored from `old`, with these `ends`.
fn predecessors(
    state: &MetadataState,
    saved: &MetadataState,
    old: &Topic,
    ends: &[u64],
) -> Vec<Predecessor> {
    let ends = ends_after_recoveries(state, saved, old, ends);
    let earlier_recoveries = saved.recoveries.iter();
    let recoveries =
        earlier_recoveries.map(|recovery| (recovery.number, surviving_ends(recovery, old)));
    let forgotten = (old.predecessors.len() + 1).saturating_sub(PREDECESSORS_MAX);
    let mut all = old.predecessors[forgotten..].to_vec();
    for earlier in &mut all {
        for (earlier_end, end) in earlier.ends.iter_mut().zip(&ends) {
            *earlier_end = (*earlier_end).min(*end);
        }
    }
    all.push(Predecessor {
        id: old.id.get(),
        ends,
        recoveries: recoveries.collect(),
    });
    all
}

/// Shortens the `ends` of a saved topic to what has survived the recoveries since. It has had other records at the lost offsets.
fn ends_after_recoveries(
    state: &MetadataState,
    saved: &MetadataState,
    old: &Topic,
    ends: &[u64],
) -> Vec<u64> {
    let mut ends = ends.to_vec();
    let later = state.recoveries.iter();
    let later = Vec::from_iter(later.filter(|recovery| recovery.number > saved.last_recovery()));
    // Each recovery also removes deleted topics from the earlier ones, so only a single one shows that it was deleted before.
    if matches!(later[..], [only] if !only.partitions.contains_key(&partition_id(old.id, 0))) {
        return ends;
    }
    for recovery in later {
        for (end, survived) in ends.iter_mut().zip(surviving_ends(recovery, old)) {
            *end = survived.min(*end);
        }
    }
    ends
}

fn surviving_ends(recovery: &Recovery, topic: &Topic) -> Vec<u64> {
    let partitions = (0..topic.partition_count()).map(|index| partition_id(topic.id, index));
    let survived = partitions.map(|id| recovery.partitions.get(&id));
    survived
        .map(|survived| survived.map_or(0, |survived| survived.end.get()))
        .collect()
}

fn add_topic(state: &mut MetadataState, topic: Topic) -> Result<(), MetadataRejection> {
    if state
        .topic_by_name
        .insert(topic.name.clone(), topic.id)
        .is_some()
    {
        return Err(MetadataRejection::TopicExists { name: topic.name });
    }
    for (raft_group, index) in topic.raft_groups().zip(0..) {
        state
            .partition_of_group
            .insert(raft_group, partition_id(topic.id, index));
    }
    state.topics.insert(topic.id, topic);
    Ok(())
}

/// Keys and quotas of the cluster stay. In a cluster that is in use, a key does not get the rights of an old one of its name.
fn add_access(
    state: &mut MetadataState,
    saved: &MetadataState,
    scope: RestoreScope,
) -> Result<(), MetadataRejection> {
    // In the cluster that was saved, or in one that may be its successor, an absent key was revoked.
    let was_restored = state.recoveries.iter().any(|one| one.survivors.is_empty());
    let is_related = scope == RestoreScope::TopicsAndAccess
        && (was_restored || state.origin() == saved.origin());
    let mut namesakes = BTreeSet::new();
    for key in saved.access_keys.iter() {
        match state.access_keys.named(&key.name) {
            None if !is_related => drop(state.add_key(key)?),
            Some(own) if !own.is_same_key(key) && scope == RestoreScope::TopicsAndAccess => {
                namesakes.insert(format!("key:{}", key.name));
            }
            _ => {}
        }
    }
    let is_for_namesake = |rule: &AccessRule| match rule {
        AccessRule::Native(rule) => namesakes.contains(&rule.principal().to_string()),
        // A denial also applies to the tokens of its user.
        AccessRule::Kafka(acl) => {
            !acl.is_denial()
                && acl
                    .user()
                    .is_some_and(|user| namesakes.contains(&format!("key:{user}")))
        }
    };
    let rules = saved
        .access_rules
        .iter()
        .filter(|rule| !is_for_namesake(rule));
    state.change_access(&rules.cloned().collect::<Vec<_>>(), &[])?;
    let own: Vec<_> = state
        .quotas
        .iter()
        .map(|(subject, _)| subject.clone())
        .collect();
    let quotas = saved
        .quotas
        .iter()
        .filter(|(subject, _)| !own.contains(subject));
    let quotas = quotas.map(|(subject, set)| QuotaUpdate {
        subject: subject.clone(),
        set,
        unset: Vec::new(),
    });
    state.change_quotas(&quotas.collect::<Vec<_>>()).map(drop)
}

fn reduced_factors(
    saved: &MetadataState,
    plan: &RestorePlan,
) -> Option<BTreeMap<u64, ReducedFactor>> {
    let mut reduced = BTreeMap::new();
    for restored in &plan.topics {
        let topic = saved.topic(TopicId::new(restored.id));
        let Some(topic) = topic.filter(|topic| !topic.is_internal) else {
            continue;
        };
        let factor = ReducedFactor {
            from: saved.archive_info.wanted_factor(topic),
            to: restored.replication_factor,
        };
        if factor.to < factor.from {
            reduced.insert(restored.id, factor);
        }
    }
    (!reduced.is_empty()).then_some(reduced)
}

/// Continues the cluster of the backup like the survivors of a lost majority: everything after the backup may be lost.
fn succeed(state: &mut MetadataState, saved: &MetadataState, plan: &RestorePlan, number: u32) {
    state.group_settings = saved.group_settings.clone();
    if state.format_level >= SubjectCommand::LEVEL {
        state.subjects = saved.subjects.clone();
    }
    if state.format_level >= MetadataState::TOPIC_DEFAULTS_LEVEL {
        state.topic_defaults = saved.topic_defaults.clone();
    }
    state.founder_level = saved.founder_level;
    // The empty cluster may have written to another archive.
    let mut info = ArchiveInfo::default();
    let promotion = plan.source.and_then(|source| source.promotion);
    if promotion.is_some() {
        info.standing = ArchiveStanding::Opening;
        info.promotion = promotion;
        info.promotion_report
            .clone_from(&state.archive_info.promotion_report);
    }
    if promotion.is_some() && state.format_level >= ArchiveInfo::FACTORS_LEVEL {
        info.reduced_factors = reduced_factors(saved, plan);
    }
    state.archive_info = Arc::new(info);
    let work = Arc::make_mut(&mut state.work);
    (work.version, work.work) = (
        work.version.max(saved.work.version),
        saved.work.work.clone(),
    );
    if promotion.is_none() {
        for (id, one) in &mut work.work {
            let (key, value) = plan.pauses[usize::from(id.kind == WorkKind::Connector)].clone();
            Arc::make_mut(&mut one.config).insert(key, value);
        }
    }
    // Two clusters that are restored from one backup must not give out the same IDs.
    let spread = (state.origin() & 0xf_ffff) << 20;
    state.next_topic = TopicId::new(
        state
            .next_topic
            .max(saved.next_topic)
            .get()
            .saturating_add(spread),
    );
    state.next_producer = ProducerId::new(
        state
            .next_producer
            .max(saved.next_producer)
            .get()
            .saturating_add(spread),
    );
    state.version = state.version.max(saved.version);
    state.skip_unknown_ids(number);
    let is_lossless = promotion.is_some_and(|promotion| promotion.is_lossless);
    let mut partitions = BTreeMap::new();
    for topic in &plan.topics {
        for (index, end) in (0..).zip(&topic.ends) {
            let restored = RecoveredPartition {
                end: Offset::new(*end),
                loss: if is_lossless {
                    Loss::Nothing
                } else {
                    Loss::Tail
                },
            };
            partitions.insert(partition_id(TopicId::new(topic.id), index), restored);
        }
    }
    // The nodes of earlier recoveries have nothing to do with those of this cluster.
    let earlier = saved.recoveries.iter().map(|one| Recovery {
        lost_nodes: Vec::new(),
        ..Recovery::clone(one)
    });
    let recovery = Recovery {
        number,
        at: Timestamp::from_millis(plan.began_at_ms),
        survivors: Vec::new(),
        lost_nodes: Vec::new(),
        partitions,
        lost_coordinators: 0,
        moved_offsets: Vec::new(),
        moved_offset_count: 0,
        is_consistent: plan.source.is_some_and(|source| source.is_complete),
    };
    state.recoveries = earlier.chain([recovery]).map(Arc::new).collect();
}
