//! The settings with which a topic checks its records against the schema registry.

use std::collections::BTreeMap;

use crate::TopicConfigError;

const KEY: &str = "key_validation";
const VALUE: &str = "value_validation";

/// What a topic checks of the keys and of the values of new records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SchemaValidation {
    /// `key_validation`, with the subjects of `key_subjects`.
    pub key: ValidationLevel,
    /// `value_validation`, with the subjects of `value_subjects`.
    pub value: ValidationLevel,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ValidationLevel {
    #[default]
    None,
    /// The record names a version of the subject.
    Id,
    /// In addition, it can be decoded with the schema of that version.
    Full,
}

impl SchemaValidation {
    pub const KEYS: [&'static str; 2] = [KEY, VALUE];

    pub fn is_key(key: &str) -> bool {
        Self::KEYS.contains(&key)
    }

    /// Whether anything is checked.
    pub fn is_on(self) -> bool {
        self != Self::default()
    }

    /// Sets one of [`Self::KEYS`] from its text form.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), TopicConfigError> {
        let (key, level) = match key {
            KEY => (KEY, &mut self.key),
            VALUE => (VALUE, &mut self.value),
            _ => {
                let key = key.to_owned();
                return Err(TopicConfigError::UnknownKey { key });
            }
        };
        *level = ValidationLevel::parse(value).ok_or_else(|| TopicConfigError::Value {
            key,
            value: value.to_owned(),
            expected: "none, id or full",
        })?;
        Ok(())
    }

    /// The settings after a change. Other keys are ignored.
    pub fn changed(
        mut self,
        set: &[(String, String)],
        unset: &[String],
    ) -> Result<Self, TopicConfigError> {
        for key in unset.iter().filter(|key| Self::is_key(key)) {
            self.set(key, ValidationLevel::None.as_str())?;
        }
        for (key, value) in set.iter().filter(|(key, _)| Self::is_key(key)) {
            self.set(key, value)?;
        }
        Ok(self)
    }

    /// The settings that are not `none`.
    pub fn entries(self) -> BTreeMap<String, String> {
        [(KEY, self.key), (VALUE, self.value)]
            .into_iter()
            .filter(|(_, level)| *level != ValidationLevel::None)
            .map(|(key, level)| (key.to_owned(), level.as_str().to_owned()))
            .collect()
    }
}

impl ValidationLevel {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Id => "id",
            Self::Full => "full",
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let mut all = [Self::None, Self::Id, Self::Full].into_iter();
        all.find(|level| level.as_str() == text)
    }
}
