//! The configuration of a connector as the metadata stores it, and its checks.

use std::collections::BTreeMap;

use flotilla_cdc_config::{ConnectorSettings, Generation, Properties, PropertyMessage};
use flotilla_protocol::ApiError;
use flotilla_secrets::{SecretKeys, connector_place, is_sealed};
use flotilla_state::limits::WORK_CONFIG_BYTES_MAX;
use flotilla_state::metadata::{FormatLevel, MetadataRejection, Work, WorkCommand};
use flotilla_types::{ErrorCode, WorkName};

use super::work_id;
use crate::api::stored_work::{
    DELETED, PAUSED, STOPPED, generation_entry, generation_of, is_property,
};
use crate::core::compute::refuse_when_abandoned;
use crate::core::errors;

/// The format level from which offsets, generations, and stopped and deleted connectors are stored.
pub(super) const LIFECYCLE_LEVEL: FormatLevel = FormatLevel::new(2);
/// The format level from which a gap can belong to one table.
pub(super) const TABLE_GAPS_LEVEL: FormatLevel = FormatLevel::new(3);
const TABLE_GAPS_SETTINGS: [&str; 2] = ["gap.action=repair", "removed.partitions.action=delete"];
/// The format level from which there is a schema registry.
const AVRO_LEVEL: FormatLevel = FormatLevel::new(3);
/// The values of [`DELETED`].
const SLOT_KEPT: &str = "keep";
const SLOT_TO_DROP: &str = "drop";

/// The configuration of a connector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Config {
    /// Secrets are encrypted.
    pub(crate) properties: Properties,
    pub(crate) activity: Activity,
    pub(crate) generation: Generation,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    Running,
    Paused,
    Stopped,
    /// Deleted. A new connector with its name continues with its slot.
    SlotKept,
    /// Deleted while its database could not be reached.
    SlotToDrop,
}

impl Activity {
    pub(crate) fn is_paused(self) -> bool {
        self != Self::Running
    }

    /// Below the level, a stopped connector is a paused one.
    pub(super) fn of_request(paused: bool, stopped: bool, level: FormatLevel) -> Self {
        match (paused || stopped, stopped && level >= LIFECYCLE_LEVEL) {
            (_, true) => Self::Stopped,
            (true, false) => Self::Paused,
            (false, false) => Self::Running,
        }
    }
}

impl Config {
    pub(crate) fn read(work: &Work) -> Self {
        let entries = &work.config;
        let properties = entries.iter().filter(|(key, _)| is_property(key));
        Self {
            properties: properties
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect(),
            activity: match entries.get(DELETED).map(String::as_str) {
                Some(SLOT_TO_DROP) => Activity::SlotToDrop,
                Some(_) => Activity::SlotKept,
                None if entries.contains_key(STOPPED) => Activity::Stopped,
                None if entries.contains_key(PAUSED) => Activity::Paused,
                None => Activity::Running,
            },
            generation: generation_of(work),
        }
    }

    /// With other properties, which must pass [`check_change`]. The connector keeps its defaults.
    pub(crate) fn with_properties(&self, properties: Properties, level: FormatLevel) -> Self {
        let is_changed = properties != self.properties && level >= LIFECYCLE_LEVEL;
        Self {
            properties,
            activity: self.activity,
            generation: match self.generation {
                Generation::Earlier if is_changed => Generation::Changed,
                generation => generation,
            },
        }
    }

    pub(super) fn with_activity(self, activity: Activity) -> Self {
        Self { activity, ..self }
    }

    /// The command that stores it in place of the configuration of `present`.
    pub(crate) fn replacing(self, name: &WorkName, present: &Work) -> WorkCommand {
        WorkCommand::Configure {
            id: work_id(name.clone()),
            version: present.version,
            config: self.into_entries(),
            owner: None,
        }
    }

    pub(super) fn into_entries(self) -> BTreeMap<String, String> {
        let paused = self.activity.is_paused().then_some((PAUSED, ""));
        let more = match self.activity {
            Activity::Running | Activity::Paused => None,
            Activity::Stopped => Some((STOPPED, "")),
            Activity::SlotKept => Some((DELETED, SLOT_KEPT)),
            Activity::SlotToDrop => Some((DELETED, SLOT_TO_DROP)),
        };
        let marks = paused.into_iter().chain(more);
        let mut entries = self.properties;
        entries.extend(marks.map(|(key, value)| (key.to_owned(), value.to_owned())));
        entries.extend(generation_entry(self.generation));
        entries
    }

    /// See [`Generation::exemptions`]. The messages contain no secrets.
    pub(super) fn exemptions(
        &self,
        name: &WorkName,
        keys: Option<&SecretKeys>,
    ) -> Vec<PropertyMessage> {
        if self.generation != Generation::Earlier {
            return Vec::new();
        }
        let mut opened = self.properties.clone();
        for (key, value) in opened.iter_mut().filter(|(_, value)| is_sealed(value)) {
            let place = connector_place(name.as_str(), key);
            if let Some(Ok(secret)) = keys.map(|keys| keys.open(&place, value)) {
                *value = secret;
            }
        }
        self.generation.exemptions(name.as_str(), &opened)
    }
}

/// Refuses invalid properties, with a message about each. It can take a second.
pub(crate) fn check(
    name: &WorkName,
    properties: &Properties,
) -> Result<Vec<PropertyMessage>, ApiError> {
    // A topics file has many connectors.
    refuse_when_abandoned()?;
    let bytes = properties
        .iter()
        .map(|(key, value)| key.len() + value.len());
    let bytes = bytes.sum();
    if bytes > WORK_CONFIG_BYTES_MAX {
        let rejection = MetadataRejection::WorkConfigTooLarge { bytes };
        return Err(errors::from_metadata_rejection(&rejection));
    }
    if let Some(key) = properties.keys().find(|key| !is_property(key)) {
        let message = format!("{key}: is reserved for the cluster; remove it");
        return Err(ApiError::new(ErrorCode::ConfigInvalid, message));
    }
    let parsed = ConnectorSettings::parse(name.as_str(), properties)
        .map_err(|error| ApiError::new(ErrorCode::ConfigInvalid, error.to_string()))?;
    Ok(parsed.warnings)
}

/// Refuses new or changed properties that a node of the earlier release could not follow, because it can get the job at any time.
pub(crate) fn check_level(
    name: &WorkName,
    properties: &Properties,
    level: FormatLevel,
) -> Result<(), ApiError> {
    let setting =
        (level < LIFECYCLE_LEVEL).then(|| Generation::later_setting(name.as_str(), properties));
    let is_set = |setting: &&str| {
        let (key, value) = setting.split_once('=').unwrap_or_default();
        level < TABLE_GAPS_LEVEL
            && properties
                .get(key)
                .is_some_and(|set| set.trim().eq_ignore_ascii_case(value))
    };
    let has_avro = level < AVRO_LEVEL
        && ConnectorSettings::outline(name.as_str(), properties)
            .is_some_and(|settings| settings.has_avro());
    if let Some(setting) = has_avro
        .then_some("AvroConverter and the schema registry")
        .or_else(|| setting.flatten())
        .or_else(|| TABLE_GAPS_SETTINGS.into_iter().find(is_set))
    {
        let message = format!(
            "not all nodes support {setting} yet: upgrade the nodes of the earlier release"
        );
        return Err(ApiError::new(ErrorCode::ConfigInvalid, message));
    }
    Ok(())
}

/// Refuses a change that keeps a stored secret which only unchanged configurations may have. [`check`] cannot read it, and
/// the connector would stop. `sealed` are the new properties.
pub(crate) fn check_change(
    name: &WorkName,
    present: &Config,
    sealed: &Properties,
    keys: Option<&SecretKeys>,
) -> Result<(), ApiError> {
    let changed = Config {
        properties: sealed.clone(),
        activity: present.activity,
        generation: present.generation,
    };
    match changed.exemptions(name, keys).first() {
        Some(error) => Err(ApiError::new(ErrorCode::ConfigInvalid, error.to_string())),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn avro_is_refused_until_all_nodes_have_the_registry() {
        let name = WorkName::parse("shop").unwrap();
        let properties = [
            ("database.url", "postgres://app@db/shop"),
            ("event.format", "debezium"),
            ("key.converter", "io.confluent.connect.avro.AvroConverter"),
        ];
        let properties = properties
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into();
        let refusal = check_level(&name, &properties, LIFECYCLE_LEVEL).unwrap_err();
        assert!(
            refusal.message.contains("AvroConverter"),
            "{}",
            refusal.message
        );
        assert!(check_level(&name, &properties, AVRO_LEVEL).is_ok());
    }
}
