//! What a restore leaves out or changes, and what needs an action afterwards.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_secrets::{UnsealError, is_sealed};
use flotilla_state::metadata::{MetadataState, RestorePlan, RestoreScope, WorkKind};
use flotilla_types::{SubjectName, TopicId};

use crate::api::stored_work::is_deleted;
use crate::core::node::Node;

/// Which records the caller searches for the ids of schemas.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Search {
    None,
    /// Others stay in the archive.
    LoadedRecords,
    AllRecords,
}

/// `after` is the metadata after the restore.
pub(super) fn all(
    node: &Node,
    saved: &MetadataState,
    after: &MetadataState,
    plan: &RestorePlan,
    taken_at_ms: i64,
) -> Vec<String> {
    let mut warnings = topic_warnings(saved, plan, taken_at_ms);
    warnings.extend(access_warnings(saved, after, plan.scope));
    warnings.extend(added_rules(&node.state(), after, plan.scope));
    if plan.source.is_none_or(|source| source.promotion.is_none()) {
        warnings.extend(work_warnings(node, saved, plan.scope));
    }
    warnings
}

fn topic_warnings(saved: &MetadataState, plan: &RestorePlan, taken_at_ms: i64) -> Vec<String> {
    let age_ms = u64::try_from(plan.began_at_ms.saturating_sub(taken_at_ms)).unwrap_or(0);
    let (mut smaller, mut expiring) = (Vec::new(), Vec::new());
    for topic in &plan.topics {
        let Some(old) = saved
            .topic(TopicId::new(topic.id))
            .filter(|old| !old.is_internal)
        else {
            continue;
        };
        if topic.replication_factor < saved.archive_info().wanted_factor(old) {
            smaller.push(topic.name.clone());
        }
        if !plan.keeps_expired
            && old
                .config
                .retention_ms()
                .is_some_and(|retention_ms| age_ms > retention_ms / 10)
        {
            expiring.push(topic.name.clone());
        }
    }
    let expired = "records keep their age, so retention deletes those that have expired since the backup, unless you restore with \
                   --keep-expired";
    [
        warning("these topics have fewer replicas than before", &smaller),
        warning(expired, &expiring),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Those of the topics that stay in the backup are not needed.
pub(super) fn missing_subjects(
    saved: &MetadataState,
    after: &MetadataState,
    plan: &RestorePlan,
    search: Search,
) -> Option<String> {
    let restored: BTreeSet<_> = plan
        .topics
        .iter()
        .map(|topic| TopicId::new(topic.id))
        .collect();
    let may_be_needed = |name: &&SubjectName| {
        let owning = name
            .owning_topic()
            .and_then(|topic| saved.topic_named(&topic));
        owning.is_none_or(|topic| restored.contains(&topic.id))
    };
    let missing = after.subjects().subjects_missing_from(saved.subjects());
    let names: Vec<_> = missing
        .filter(may_be_needed)
        .map(ToString::to_string)
        .collect();
    let text = match search {
        Search::None => {
            "these subjects are not restored, so records with their ids cannot be decoded, or are decoded with another schema"
        }
        Search::LoadedRecords => {
            "records that stay in the archive cannot be decoded if they have the ids of these subjects, unless you restore with --load"
        }
        Search::AllRecords if plan.scope == RestoreScope::Topics => return None,
        Search::AllRecords => {
            "these subjects are restored only if a restored record has one of their ids"
        }
    };
    warning(text, &names)
}

fn access_warnings(
    saved: &MetadataState,
    after: &MetadataState,
    scope: RestoreScope,
) -> Vec<String> {
    if scope == RestoreScope::Topics {
        return Vec::new();
    }
    let keys = saved
        .access_keys()
        .iter()
        .filter(|key| after.access_keys().named(&key.name) != Some(*key));
    let rules = saved
        .access_rules()
        .iter()
        .filter(|rule| !after.access_rules().contains(rule));
    let quotas = saved
        .quotas()
        .iter()
        .filter(|(subject, limits)| after.quotas().get(subject) != *limits);
    let left_out: [(_, Vec<_>); 3] = [
        ("keys", keys.map(|key| key.name.to_string()).collect()),
        ("access rules", rules.map(ToString::to_string).collect()),
        (
            "quotas",
            quotas.map(|(subject, _)| subject.to_string()).collect(),
        ),
    ];
    let reason = "because this cluster may have removed them, or has others of their names";
    left_out
        .iter()
        .filter_map(|(what, names)| {
            warning(&format!("these {what} are not restored, {reason}"), names)
        })
        .collect()
}

fn added_rules(
    before: &MetadataState,
    after: &MetadataState,
    scope: RestoreScope,
) -> Option<String> {
    let added = after
        .access_rules()
        .iter()
        .filter(|rule| !before.access_rules().contains(rule));
    let added: Vec<_> = added.map(ToString::to_string).collect();
    warning(
        "these access rules are added, even if they were revoked since the backup",
        &added,
    )
    .filter(|_| scope == RestoreScope::TopicsAndAccess)
}

fn work_warnings(node: &Node, saved: &MetadataState, scope: RestoreScope) -> Vec<String> {
    let work = added_work(node, saved, |_| true);
    let warnings = match scope {
        RestoreScope::Topics => Vec::new(),
        RestoreScope::TopicsAndAccess => vec![warning("not restored", &work)],
        RestoreScope::Cluster(_) => vec![
            warning("paused until you resume them", &work),
            work_without_key(node, saved),
        ],
    };
    warnings.into_iter().flatten().collect()
}

/// What would not work after a promotion as it does on the primary.
pub(crate) fn obstacles_to_promotion(node: &Node, saved: &MetadataState) -> Vec<String> {
    let own = node.state();
    let keys = own.access_keys().iter().filter(|key| {
        saved
            .access_keys()
            .named(&key.name)
            .is_some_and(|other| other != *key)
    });
    let quotas = own
        .quotas()
        .iter()
        .filter(|(subject, _)| saved.quotas().iter().any(|(other, _)| other == *subject));
    let obstacles = [
        work_without_key(node, saved),
        warning(
            "delete these keys on the standby, or they replace those of the primary",
            &Vec::from_iter(keys.map(|key| key.name.to_string())),
        ),
        warning(
            "delete these quotas on the standby, or they replace those of the primary",
            &Vec::from_iter(quotas.map(|(subject, _)| subject.to_string())),
        ),
    ];
    obstacles.into_iter().flatten().collect()
}

/// The warning about subscriptions and connectors whose secrets this node cannot decrypt.
fn work_without_key(node: &Node, saved: &MetadataState) -> Option<String> {
    let keys = node.config.secret_keys.as_ref();
    let lacks_key = |text: &str| {
        is_sealed(text)
            && keys.is_none_or(|keys| keys.open("", text) == Err(UnsealError::UnknownKey))
    };
    let is_locked = |config: &BTreeMap<String, String>| {
        let mut words = config
            .values()
            .flat_map(|value| value.split([' ', ',', '\n', '=']));
        words.any(lacks_key)
    };
    warning(
        "add the key of the saved cluster to secrets.key_file, or set these secrets again",
        &added_work(node, saved, is_locked),
    )
}

/// The names of the selected subscriptions and connectors that only the backup has.
fn added_work(
    node: &Node,
    saved: &MetadataState,
    is_selected: impl Fn(&BTreeMap<String, String>) -> bool,
) -> Vec<String> {
    let own = node.state();
    let mut names = Vec::new();
    for kind in [WorkKind::Subscription, WorkKind::Connector] {
        for (id, work) in saved.work().of_kind(kind) {
            if !is_deleted(work) && own.work().get(id).is_none() && is_selected(&work.config) {
                names.push(format!("{kind} {}", id.name));
            }
        }
    }
    names
}

fn warning(text: &str, names: &[String]) -> Option<String> {
    (!names.is_empty()).then(|| format!("{text}: {}", names.join(", ")))
}
