//! Tells what a change of rules or keys would do to subscriptions and connectors.

use flotilla_protocol::v1;
use flotilla_secrets::has_secret;
use flotilla_state::access::{AccessAction, AccessRule, AccessRules, Resource, ResourceKind};
use flotilla_state::metadata::{MetadataState, Work, WorkId, WorkKind};
use flotilla_types::{KeyName, Principal, PrincipalKind};

use super::needs::{needs, target_prefixes};
use super::rights::Rights;
use super::status::has_lost_key;
use crate::core::node::Node;

pub(super) struct AccessChange {
    pub(super) grant: Vec<AccessRule>,
    pub(super) revoke: Vec<AccessRule>,
    pub(super) create_key: Option<KeyName>,
    pub(super) delete_key: Option<KeyName>,
}

impl AccessChange {
    /// Reads files, and can take long.
    pub(super) fn preview(&self, node: &Node) -> v1::PreviewAccessChangeResponse {
        let state = node.state();
        let mut rules = AccessRules::clone(state.access_rules());
        rules.revoke(&self.revoke);
        for rule in &self.grant {
            rules.grant(rule.clone());
        }
        let mut preview = v1::PreviewAccessChangeResponse {
            stops: Vec::new(),
            warnings: self.missing_secrets(node),
        };
        let kinds = [WorkKind::Subscription, WorkKind::Connector].into_iter();
        for (id, work) in kinds.flat_map(|kind| state.work().of_kind(kind)) {
            let owner = node.owner_of(work);
            if is_key(&owner, self.create_key.as_ref()) && has_lost_key(node, &owner) {
                preview.warnings.push(format!(
                    "{} {} belongs to an earlier key of this name: the new key gets its rules, and the {} continues",
                    id.kind, id.name, id.kind
                ));
            }
            let reason = if node.authenticator.is_none() || has_lost_key(node, &owner) {
                None
            } else if is_key(&owner, self.delete_key.as_ref()) {
                let is_stored = self
                    .delete_key
                    .as_ref()
                    .and_then(|key| state.access_keys().named(key));
                is_stored.map(|_| "that key is deleted".to_owned())
            } else if self.may_restrict(&owner) {
                lost_right(node, &state, id, work, &owner, &rules)
            } else {
                None
            };
            preview.stops.extend(reason.map(|reason| v1::StoppedWork {
                kind: id.kind.to_string(),
                name: id.name.to_string(),
                owner: owner.to_string(),
                reason,
            }));
        }
        preview
    }

    fn may_restrict(&self, owner: &Principal) -> bool {
        let denials = self.grant.iter().filter(|rule| rule.is_denial());
        denials
            .chain(&self.revoke)
            .any(|rule| rule.applies_to(owner))
    }

    /// Such a rule is valid, because the secret can be added later.
    fn missing_secrets(&self, node: &Node) -> Vec<String> {
        let resources = self
            .grant
            .iter()
            .filter_map(|rule| Some(rule.native()?.resource()));
        let secrets = resources.filter(|resource| resource.kind() == ResourceKind::Secret);
        let names = secrets.filter_map(|resource| resource.literal());
        let missing = names.filter(|name| !has_secret(name, &node.config.secrets_directory));
        let warning = |name| {
            format!(
                "secret {name} does not exist on node {}: the rule has no effect until secrets.directory has this file, or \
                 the nodes have this environment variable, whose name must begin with FLOTILLA_SECRET_",
                node.id
            )
        };
        missing.map(warning).collect()
    }
}

fn is_key(owner: &Principal, key: Option<&KeyName>) -> bool {
    owner.kind() == PrincipalKind::Key && key.is_some_and(|key| key.as_str() == owner.name())
}

/// `None` if the work keeps its rights with `rules`, or is stopped already.
fn lost_right(
    node: &Node,
    state: &MetadataState,
    id: &WorkId,
    work: &Work,
    owner: &Principal,
    rules: &AccessRules,
) -> Option<String> {
    if node.may_everything(owner) {
        return None;
    }
    let before = Rights::of(node, owner);
    let after = before.remaining(rules);
    let needs = needs(node, state, id, work);
    if !needs.iter().all(|need| before.let_run(work, need)) {
        return None;
    }
    if let Some(need) = needs.iter().find(|need| !after.let_run(work, need)) {
        return Some(format!("needs the right to {need}"));
    }
    let prefixes = match id.kind {
        WorkKind::Connector => target_prefixes(node, &id.name, work),
        WorkKind::Subscription => return None,
    };
    let mut topics = state.public_topics().map(|topic| topic.name.as_str());
    let lost = topics.find(|topic| {
        let may_publish =
            |rights: Rights<'_>| rights.allow(AccessAction::Publish, Resource::Topic(topic));
        prefixes.iter().any(|prefix| topic.starts_with(prefix))
            && may_publish(before)
            && !may_publish(after)
    })?;
    Some(format!("may need the right to publish topic:{lost}"))
}
