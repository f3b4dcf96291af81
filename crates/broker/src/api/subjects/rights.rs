//! Who may use a subject or a schema.

use std::collections::BTreeSet;

use flotilla_protocol::{ApiError, group_names};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{Subject, SubjectTable, SubjectVersion};
use flotilla_types::{ErrorCode, SchemaId, SubjectName};

use crate::core::audit::Change;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// Parses the name of a subject, and checks the right to it.
pub(super) fn allowed_subject(
    node: &Node,
    origin: &Origin,
    action: AccessAction,
    name: &str,
) -> Result<SubjectName, ApiError> {
    let name = SubjectName::parse(name)?;
    allow(node, origin, action, &name)?;
    Ok(name)
}

pub(super) fn allow(
    node: &Node,
    origin: &Origin,
    action: AccessAction,
    name: &SubjectName,
) -> Result<(), ApiError> {
    let escaped = group_names::escape(name.as_str());
    node.allow(origin, action, Resource::Subject(&escaped))
}

pub(super) fn sees(node: &Node, origin: &Origin, name: &SubjectName) -> bool {
    let escaped = group_names::escape(name.as_str());
    node.sees(origin, Resource::Subject(&escaped))
}

/// Whether the caller may describe a subject that has the schema, or that refers to it. Its records cannot be read otherwise.
pub(super) fn sees_schema(
    node: &Node,
    origin: &Origin,
    table: &SubjectTable,
    id: SchemaId,
) -> bool {
    if node.may_everything(origin.caller()) {
        return true;
    }
    let mut visited = BTreeSet::from([id]);
    let mut pending = vec![id];
    while let Some(id) = pending.pop() {
        if (table.subjects_of(id)).any(|subject| sees(node, origin, &subject.name)) {
            return true;
        }
        let referrers = table.referrers_of(id).map(|schema| schema.id);
        pending.extend(referrers.filter(|id| visited.insert(*id)));
    }
    false
}

/// Serializers look references up by subject and version. So the right to a schema includes the versions that it refers to.
pub(super) fn allow_version(
    node: &Node,
    origin: &Origin,
    table: &SubjectTable,
    name: &SubjectName,
    number: Option<u32>,
) -> Result<(), ApiError> {
    let Err(denial) = allow(node, origin, AccessAction::Describe, name) else {
        return Ok(());
    };
    let Some(subject) = table.subject(name) else {
        return Err(denial);
    };
    // Which version is the latest depends on whether deleted ones count.
    let meant = match number {
        Some(number) => [subject.version(number); 2],
        None => [subject.versions.last(), subject.live_versions().next_back()],
    };
    let is_readable = |version: Option<&SubjectVersion>| {
        version.is_some_and(|version| is_referenced(node, origin, table, name, version))
    };
    if meant.into_iter().all(is_readable) {
        return node.require_some_rule(origin);
    }
    Err(denial)
}

/// Whether a schema that the caller may read refers to this version.
fn is_referenced(
    node: &Node,
    origin: &Origin,
    table: &SubjectTable,
    name: &SubjectName,
    version: &SubjectVersion,
) -> bool {
    let mut referrers = table.referrers_of_version(name, version);
    referrers.any(|schema| sees_schema(node, origin, table, schema.id))
}

/// The subject with only the versions that the caller may read. `None` if there are none.
pub(super) fn readable_part(
    node: &Node,
    origin: &Origin,
    table: &SubjectTable,
    name: &SubjectName,
) -> Option<Subject> {
    let mut subject = table.subject(name)?.clone();
    if !sees(node, origin, name) {
        subject
            .versions
            .retain(|version| is_referenced(node, origin, table, name, version));
    }
    (!subject.versions.is_empty()).then_some(subject)
}

/// Records that cannot be decoded are as good as deleted, so a rule that denies their deletion also protects their schemas.
pub(super) fn allow_making_unreadable(
    node: &Node,
    origin: &Origin,
    name: &SubjectName,
) -> Result<(), ApiError> {
    let caller = origin.caller();
    let state = node.state();
    let Some(topic) = state.topic_governing(name) else {
        return Ok(());
    };
    match state.access_rules().denial(
        caller,
        AccessAction::Delete,
        Resource::Topic(topic.as_str()),
    ) {
        Some(rule) if !node.may_everything(caller) => {
            let message = format!(
                "{caller} is not allowed to delete subject {name} permanently: the records of topic:{topic} could no longer be read, \
                 and the rule `{rule}` denies their deletion"
            );
            Err(ApiError::new(ErrorCode::PermissionDenied, message))
        }
        Some(_) | None => Ok(()),
    }
}

pub(super) fn audit_entry(action: &'static str, subject: &str) -> Change {
    Change::new(action, Resource::Subject(&group_names::escape(subject)))
}
