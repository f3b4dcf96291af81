//! Conversions of topic names and topic configuration.

use std::collections::BTreeMap;

use flotilla_config::{
    KafkaSetting, SpellingError, TopicConfig, TopicConfigError, optional_settings,
};
use flotilla_types::{ErrorCode, NameError, SubjectError};

use crate::ApiError;

/// Parses the `config` field of a request. Missing keys have their default.
pub fn parse_config(entries: &BTreeMap<String, String>) -> Result<TopicConfig, TopicConfigError> {
    let mut config = TopicConfig::default();
    for (key, value) in entries {
        config.set(key, value)?;
    }
    config.verify()
}

/// Like [`parse_config`], for requests that can also have Kafka's settings and the optional ones. These are checked,
/// and left out of the result.
pub fn parse_settings(entries: &BTreeMap<String, String>) -> Result<TopicConfig, TopicConfigError> {
    let mut config = TopicConfig::default();
    for (key, value) in entries {
        match KafkaSetting::stored_as(key) {
            Some(setting) => drop(setting.parse(value)?),
            None if optional_settings::is_key(key) => {
                optional_settings::parse_value(key, value)?;
            }
            None => config.set(key, value)?,
        }
    }
    config.verify()
}

/// Returns all keys with their values.
pub fn write_config(config: &TopicConfig) -> BTreeMap<String, String> {
    let entries = config.entries();
    entries.map(|(key, value)| (key.to_owned(), value)).into()
}

/// The `{name}` of a topic `integrations.{name}.data`. Metrics have it as a label.
pub fn integration_of(topic: &str) -> Option<&str> {
    topic.strip_prefix("integrations.")?.strip_suffix(".data")
}

impl From<TopicConfigError> for ApiError {
    fn from(error: TopicConfigError) -> Self {
        Self::new(ErrorCode::ConfigInvalid, error.to_string())
    }
}

impl From<SpellingError> for ApiError {
    fn from(error: SpellingError) -> Self {
        Self::new(ErrorCode::ConfigInvalid, error.to_string())
    }
}

impl From<SubjectError> for ApiError {
    fn from(error: SubjectError) -> Self {
        Self::new(ErrorCode::InvalidArgument, error.to_string())
    }
}

impl From<NameError> for ApiError {
    fn from(error: NameError) -> Self {
        Self::new(error.code(), error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_config_round_trips() {
        let entries = BTreeMap::from([("retention_ms".to_owned(), "60000".to_owned())]);
        let config = parse_config(&entries).unwrap();
        assert_eq!(config.retention_ms, Some(60_000));
        assert_eq!(parse_config(&write_config(&config)), Ok(config));
    }

    #[test]
    fn unknown_config_key_is_refused_with_its_code() {
        let entries = BTreeMap::from([("retention".to_owned(), "1".to_owned())]);
        let error = ApiError::from(parse_config(&entries).unwrap_err());
        assert_eq!(error.code, ErrorCode::ConfigInvalid);
    }
}
