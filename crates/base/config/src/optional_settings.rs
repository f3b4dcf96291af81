//! The settings of a topic that are not in [`TopicConfig`](crate::TopicConfig). A topic has them only while they are in effect.

use crate::{LocalRetention, SchemaValidation, TopicConfigError, TopicSubjects};

pub fn keys() -> impl Iterator<Item = &'static str> + Clone {
    (LocalRetention::KEYS.into_iter())
        .chain(SchemaValidation::KEYS)
        .chain(TopicSubjects::KEYS)
}

pub fn is_key(key: &str) -> bool {
    LocalRetention::is_key(key) || SchemaValidation::is_key(key) || TopicSubjects::is_key(key)
}

/// Checks a value, and returns it as a topic shows it. `None` if it is the same as leaving the key out.
pub fn parse_value(key: &str, value: &str) -> Result<Option<String>, TopicConfigError> {
    if LocalRetention::is_key(key) {
        return LocalRetention::parse_value(key, value).map(Some);
    }
    if TopicSubjects::is_key(key) {
        let subjects =
            TopicSubjects::default().changed(&[(key.to_owned(), value.to_owned())], &[])?;
        return Ok(subjects.entries().remove(key));
    }
    let mut validation = SchemaValidation::default();
    validation.set(key, value)?;
    Ok(validation.entries().remove(key))
}
