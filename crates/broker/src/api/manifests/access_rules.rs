//! The access rules of a manifest.

use std::collections::BTreeSet;

use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, AccessRule, AccessRules, Resource};
use flotilla_state::metadata::MetadataCommand;

use crate::core::node::Node;
use crate::core::origin::Origin;

/// A large plan is divided into log entries only between its commands.
const RULES_PER_COMMAND: usize = 256;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct RulePlan {
    grant: Vec<AccessRule>,
    revoke: Vec<AccessRule>,
    unchanged: usize,
}

impl RulePlan {
    pub(super) fn make(present: &AccessRules, named: &[AccessRule], prune: bool) -> Self {
        let named: BTreeSet<AccessRule> = named.iter().cloned().collect();
        let grant: Vec<_> = named
            .iter()
            .filter(|rule| !present.contains(rule))
            .cloned()
            .collect();
        let revoke = present
            .iter()
            .filter(|rule| prune && !named.contains(*rule))
            .cloned()
            .collect();
        Self {
            unchanged: named.len() - grant.len(),
            grant,
            revoke,
        }
    }

    /// Rules are revoked first, to make room for new ones.
    pub(super) fn commands(&self) -> Vec<MetadataCommand> {
        let mut commands = Vec::new();
        for rules in self.revoke.chunks(RULES_PER_COMMAND) {
            commands.push(MetadataCommand::ChangeAccess {
                grant: Vec::new(),
                revoke: rules.to_vec(),
            });
        }
        for rules in self.grant.chunks(RULES_PER_COMMAND) {
            commands.push(MetadataCommand::ChangeAccess {
                grant: rules.to_vec(),
                revoke: Vec::new(),
            });
        }
        commands
    }

    /// Checks the right to change rules. A dry run does not need it, but also fails if some nodes cannot read a rule.
    pub(super) async fn check(
        &self,
        node: &Node,
        origin: &Origin,
        dry_run: bool,
    ) -> Result<(), ApiError> {
        let commands = self.commands();
        if !dry_run && !commands.is_empty() {
            node.allow(origin, AccessAction::Alter, Resource::Access)?;
        }
        for command in &commands {
            node.refuse_later_settings(command).await?;
        }
        Ok(())
    }

    pub(super) fn to_message(&self) -> v1::RuleChanges {
        v1::RuleChanges {
            granted: self.grant.iter().map(ToString::to_string).collect(),
            revoked: self.revoke.iter().map(ToString::to_string).collect(),
            unchanged: u32::try_from(self.unchanged).unwrap_or(u32::MAX),
        }
    }
}
