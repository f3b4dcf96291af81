//! What only Kafka's tools change: the passwords of users, and the settings of groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_types::{GroupId, KeyName};
use minicbor::{Decode, Encode};

use super::access_image::{KeyImage, contradiction, read_key_name};
use super::apply::Effect;
use super::{FormatLevel, MetadataChange, MetadataOutcome, MetadataRejection, MetadataState};
use crate::DecodeError;
use crate::access::AccessKey;
use crate::limits::GROUPS_WITH_SETTINGS_MAX;

/// The settings of one group, by Kafka's names.
pub type GroupSettings = BTreeMap<String, u32>;

/// A change of a user or a group. Repeating it changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KafkaAdminCommand {
    /// Creates this user. If it exists, only sets the passwords that the command has.
    SetPasswords { user: AccessKey },
    /// Without its last password, the user is removed.
    RemovePassword { name: KeyName, mechanism: u8 },
    /// `None` resets a setting. The group need not exist.
    ConfigureGroup {
        group: GroupId,
        changes: BTreeMap<String, Option<u32>>,
    },
}

/// The numbers of variants and fields must never change.
#[derive(Encode, Decode)]
pub(super) enum KafkaAdminBody {
    #[n(0)]
    SetPasswords(#[n(0)] KeyImage),
    #[n(1)]
    RemovePassword(#[n(0)] String, #[n(1)] u8),
    #[n(2)]
    ConfigureGroup(#[n(0)] String, #[n(1)] BTreeMap<String, Option<u32>>),
}

impl KafkaAdminCommand {
    /// The format level that these commands need.
    pub const LEVEL: FormatLevel = FormatLevel::new(2);
}

impl KafkaAdminBody {
    pub(super) fn of(command: KafkaAdminCommand) -> Self {
        match command {
            KafkaAdminCommand::SetPasswords { user } => Self::SetPasswords(KeyImage::of(&user)),
            KafkaAdminCommand::RemovePassword { name, mechanism } => {
                Self::RemovePassword(name.as_str().to_owned(), mechanism)
            }
            KafkaAdminCommand::ConfigureGroup { group, changes } => {
                Self::ConfigureGroup(group.as_str().to_owned(), changes)
            }
        }
    }

    pub(super) fn read(self, what: &'static str) -> Result<KafkaAdminCommand, DecodeError> {
        Ok(match self {
            Self::SetPasswords(user) => KafkaAdminCommand::SetPasswords {
                user: user.read(what)?,
            },
            Self::RemovePassword(name, mechanism) => KafkaAdminCommand::RemovePassword {
                name: read_key_name(what, &name)?,
                mechanism,
            },
            Self::ConfigureGroup(group, changes) => KafkaAdminCommand::ConfigureGroup {
                group: read_group_id(what, &group)?,
                changes,
            },
        })
    }
}

impl MetadataState {
    /// The groups with settings that differ from the defaults.
    pub fn group_settings(&self) -> &BTreeMap<GroupId, GroupSettings> {
        &self.group_settings
    }

    pub(super) fn apply_kafka_admin(&mut self, command: &KafkaAdminCommand) -> Effect {
        match command {
            KafkaAdminCommand::SetPasswords { user } => self.set_passwords(user),
            KafkaAdminCommand::RemovePassword { name, mechanism } => Ok((
                MetadataOutcome::DoneTogether,
                self.remove_password(name, *mechanism),
            )),
            KafkaAdminCommand::ConfigureGroup { group, changes } => {
                self.configure_group(group, changes)
            }
        }
    }

    fn set_passwords(&mut self, user: &AccessKey) -> Effect {
        let Some(known) = self.access_keys.named(&user.name) else {
            return self.add_key(user);
        };
        // A password would be a second way into an API key, which its holder does not know of.
        if known.passwords.is_empty() {
            return Err(MetadataRejection::KeyExists {
                name: user.name.clone(),
            });
        }
        let mut changed = known.clone();
        changed.passwords.extend(user.passwords.clone());
        Ok((MetadataOutcome::KeyAdded, self.replace_user(changed)))
    }

    fn remove_password(&mut self, name: &KeyName, mechanism: u8) -> Option<MetadataChange> {
        let mut changed = self.access_keys.named(name)?.clone();
        changed.passwords.remove(&mechanism)?;
        self.replace_user(changed)
    }

    fn replace_user(&mut self, user: AccessKey) -> Option<MetadataChange> {
        if self.access_keys.named(&user.name) == Some(&user) {
            return None;
        }
        let keys = Arc::make_mut(&mut self.access_keys);
        keys.remove(&user.name);
        if !user.passwords.is_empty() {
            keys.add(user);
        }
        Some(MetadataChange::Access)
    }

    fn configure_group(
        &mut self,
        group: &GroupId,
        changes: &BTreeMap<String, Option<u32>>,
    ) -> Effect {
        let before = self.group_settings.get(group).cloned().unwrap_or_default();
        let mut after = before.clone();
        for (name, value) in changes {
            match value {
                Some(value) => after.insert(name.clone(), *value),
                None => after.remove(name),
            };
        }
        if after == before {
            return Ok((MetadataOutcome::DoneTogether, None));
        }
        if before.is_empty() && self.group_settings.len() >= GROUPS_WITH_SETTINGS_MAX {
            return Err(MetadataRejection::TooManyGroupSettings);
        }
        let groups = Arc::make_mut(&mut self.group_settings);
        if after.is_empty() {
            groups.remove(group);
        } else {
            groups.insert(group.clone(), after);
        }
        Ok((
            MetadataOutcome::DoneTogether,
            Some(MetadataChange::GroupSettings),
        ))
    }

    /// `None` if no group has settings.
    pub(super) fn group_settings_image(&self) -> Option<Vec<(String, GroupSettings)>> {
        let groups = self.group_settings.iter();
        let groups = groups.map(|(group, settings)| (group.as_str().to_owned(), settings.clone()));
        (!self.group_settings.is_empty()).then(|| groups.collect())
    }
}

pub(super) fn read_group_id(what: &'static str, text: &str) -> Result<GroupId, DecodeError> {
    GroupId::parse(text).map_err(|_| contradiction(what, "invalid group id"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::ScramDigests;
    use crate::metadata::MetadataCommand;
    use crate::metadata::test_commands::{add_key, key};

    /// Whether the state has changed. Command and state must survive their encoding.
    fn changes(state: &mut MetadataState, command: KafkaAdminCommand) -> bool {
        let command = MetadataCommand::KafkaAdmin(command);
        assert_eq!(MetadataCommand::decode(&command.encode()).unwrap(), command);
        let applied = state.apply(&command);
        assert_eq!(MetadataState::decode(&state.encode()).unwrap(), *state);
        applied.change.is_some()
    }

    fn set(name: &str, id: &str, mechanism: u8) -> KafkaAdminCommand {
        let mut user = key(name, id, 0);
        user.passwords
            .insert(mechanism, ScramDigests::new(&[mechanism; 70]));
        KafkaAdminCommand::SetPasswords { user }
    }

    fn remove(name: &str, mechanism: u8) -> KafkaAdminCommand {
        let name = KeyName::parse(name).unwrap();
        KafkaAdminCommand::RemovePassword { name, mechanism }
    }

    #[test]
    fn a_user_exists_until_its_last_password_is_removed() {
        let state = &mut MetadataState::new();
        assert!(changes(state, set("ann", "id1", 1)));
        assert!(!changes(state, set("ann", "id2", 1)));
        assert!(changes(state, set("ann", "id3", 2)));
        assert!(changes(state, remove("ann", 1)));
        assert!(!changes(state, remove("ann", 1)));
        assert!(state.access_keys().with_id("id1").is_some());
        assert!(changes(state, remove("ann", 2)));
        assert!(state.access_keys().is_empty());
    }

    #[test]
    fn commands_for_users_leave_api_keys_alone() {
        let state = &mut MetadataState::new();
        assert!(state.apply(&add_key("ci", "id1", 200)).change.is_some());
        assert!(!changes(state, set("ci", "id2", 1)));
        assert!(!changes(state, remove("ci", 1)));
    }

    #[test]
    fn a_group_without_settings_is_not_stored() {
        let configure = |value| KafkaAdminCommand::ConfigureGroup {
            group: GroupId::parse("billing").unwrap(),
            changes: BTreeMap::from([("timeout".to_owned(), value)]),
        };
        let state = &mut MetadataState::new();
        assert!(changes(state, configure(Some(1))));
        assert!(!changes(state, configure(Some(1))));
        assert!(changes(state, configure(None)));
        assert!(state.group_settings().is_empty());
    }
}
