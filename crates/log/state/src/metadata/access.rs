//! Applies changes of access rules and API keys.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_types::KeyName;

use super::apply::Effect;
use super::{MetadataChange, MetadataOutcome, MetadataRejection, MetadataState};
use crate::access::{AccessKey, AccessRule};
use crate::limits::{ACCESS_RULES_MAX, KEYS_MAX};

impl MetadataState {
    /// Granting an existing rule or revoking a missing one is not an error, so that a request without a response
    /// can be repeated. The rules are copied only if something changes.
    pub(super) fn change_access(&mut self, grant: &[AccessRule], revoke: &[AccessRule]) -> Effect {
        let rules = &self.access_rules;
        let grant: BTreeSet<_> = grant.iter().collect();
        let new = grant.iter().filter(|rule| !rules.contains(rule));
        let new: Vec<AccessRule> = new.copied().cloned().collect();
        let gone: BTreeSet<_> = revoke
            .iter()
            .filter(|rule| rules.contains(rule) && !grant.contains(rule))
            .collect();
        let rules = rules.len() - gone.len() + new.len();
        if rules > ACCESS_RULES_MAX && !new.is_empty() {
            return Err(MetadataRejection::TooManyAccessRules { rules });
        }
        let outcome = MetadataOutcome::AccessChanged {
            granted: count(new.len()),
            revoked: count(gone.len()),
        };
        if new.is_empty() && gone.is_empty() {
            return Ok((outcome, None));
        }
        let rules = Arc::make_mut(&mut self.access_rules);
        rules.revoke(gone);
        for rule in new {
            rules.grant(rule);
        }
        Ok((outcome, Some(MetadataChange::Access)))
    }

    /// Adding an identical key again is not an error, for the same reason.
    pub(super) fn add_key(&mut self, key: &AccessKey) -> Effect {
        let keys = &self.access_keys;
        if let Some(known) = keys.named(&key.name) {
            if known.id == key.id && known.hash == key.hash {
                return Ok((MetadataOutcome::KeyAdded, None));
            }
            return Err(MetadataRejection::KeyExists {
                name: key.name.clone(),
            });
        }
        if keys.with_id(key.id.as_str()).is_some() {
            return Err(MetadataRejection::KeyIdTaken { id: key.id.clone() });
        }
        if keys.len() >= KEYS_MAX {
            return Err(MetadataRejection::TooManyKeys);
        }
        Arc::make_mut(&mut self.access_keys).add(key.clone());
        Ok((MetadataOutcome::KeyAdded, Some(MetadataChange::Access)))
    }

    /// Repeating the command is not an error.
    pub(super) fn replace_key(&mut self, before: &AccessKey, after: &AccessKey) -> Effect {
        let name = before.name.clone();
        let Some(known) = self.access_keys.named(&name) else {
            return Err(MetadataRejection::UnknownKey { name });
        };
        if known == after {
            return Ok((MetadataOutcome::KeyAdded, None));
        }
        if known != before || known.name != after.name || known.id != after.id {
            return Err(MetadataRejection::KeyChanged { name });
        }
        let keys = Arc::make_mut(&mut self.access_keys);
        keys.remove(&name);
        keys.add(after.clone());
        Ok((MetadataOutcome::KeyAdded, Some(MetadataChange::Access)))
    }

    /// Access rules for the key are kept. They apply to a new key with the same name.
    pub(super) fn remove_key(&mut self, name: &KeyName) -> Effect {
        if self.access_keys.named(name).is_none() {
            return Err(MetadataRejection::UnknownKey { name: name.clone() });
        }
        Arc::make_mut(&mut self.access_keys).remove(name);
        Ok((MetadataOutcome::KeyRemoved, Some(MetadataChange::Access)))
    }
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
