//! The settings that name the subjects of a topic's keys and values.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use flotilla_types::{SubjectName, TopicName};

use crate::TopicConfigError;

const KEY: &str = "key_subjects";
const VALUE: &str = "value_subjects";
/// Follows the name of a topic, and stands for all its subjects that are named after records.
const ANY_RECORD: &str = "-*";
const LIST_ENTRIES_MAX: usize = 64;
const EXPECTED: &str = "at most 64 names of subjects, separated by commas; the only pattern is TOPIC-* with the name of this \
                        topic, for its subjects that are named after records";

/// An empty list stands for `TOPIC-key` or `TOPIC-value`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicSubjects {
    key: Vec<SubjectName>,
    value: Vec<SubjectName>,
}

/// The subjects of the keys, or of the values, of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubjectSelection {
    names: Vec<SubjectName>,
    /// The topic, if all its subjects that are named after records are selected.
    records_of: Option<TopicName>,
}

impl TopicSubjects {
    pub const KEYS: [&'static str; 2] = [KEY, VALUE];

    pub fn is_key(key: &str) -> bool {
        Self::KEYS.contains(&key)
    }

    /// The lists among these settings. Other keys are ignored.
    pub fn of_settings<'a>(
        settings: impl IntoIterator<Item = (&'a String, &'a String)>,
    ) -> Result<Self, TopicConfigError> {
        let mut subjects = Self::default();
        for (key, value) in settings {
            subjects.set(key, value)?;
        }
        Ok(subjects)
    }

    /// The settings after a change. Other keys are ignored.
    pub fn changed(
        &self,
        set: &[(String, String)],
        unset: &[String],
    ) -> Result<Self, TopicConfigError> {
        let mut subjects = self.clone();
        for key in unset {
            subjects.set(key, "")?;
        }
        for (key, value) in set {
            subjects.set(key, value)?;
        }
        Ok(subjects)
    }

    pub fn is_empty(&self) -> bool {
        self.key.is_empty() && self.value.is_empty()
    }

    /// The settings that are not empty.
    pub fn entries(&self) -> BTreeMap<String, String> {
        let lists = self
            .lists()
            .into_iter()
            .filter(|(_, list)| !list.is_empty());
        lists
            .map(|(key, list)| {
                let names: Vec<_> = list.iter().map(SubjectName::as_str).collect();
                (key.to_owned(), names.join(","))
            })
            .collect()
    }

    /// The subjects that either list has by name.
    pub fn names(&self) -> impl Iterator<Item = &SubjectName> {
        self.key
            .iter()
            .chain(&self.value)
            .filter(|name| !is_pattern(name))
    }

    /// `TOPIC-*`, if either list has it.
    pub fn pattern(&self) -> Option<&SubjectName> {
        let mut all = self.key.iter().chain(&self.value);
        all.find(|name| is_pattern(name))
    }

    /// Fails if a list is too long, or has another pattern than that of this topic.
    pub fn check(&self, topic: &TopicName) -> Result<(), TopicConfigError> {
        for (key, list) in self.lists() {
            if list.len() > LIST_ENTRIES_MAX {
                return Err(invalid(key, &format!("{} subjects", list.len())));
            }
            let is_foreign = |name: &&SubjectName| is_pattern(name) && !is_pattern_of(name, topic);
            if let Some(pattern) = list.iter().find(is_foreign) {
                return Err(invalid(key, pattern.as_str()));
            }
        }
        Ok(())
    }

    /// The settings for a copy of the topic `old` with the name `new`.
    #[must_use]
    pub fn after_renaming(&self, old: &TopicName, new: &TopicName) -> Self {
        let renamed = |name: &SubjectName| {
            if is_pattern(name) {
                let pattern = SubjectName::parse(&format!("{new}{ANY_RECORD}"));
                return pattern.expect("invariant: a subject can be longer than a topic");
            }
            name.after_renaming(old, new)
        };
        let sorted =
            |list: &[SubjectName]| Vec::from_iter(BTreeSet::from_iter(list.iter().map(renamed)));
        Self {
            key: sorted(&self.key),
            value: sorted(&self.value),
        }
    }

    pub fn of_keys(&self, topic: &TopicName) -> SubjectSelection {
        SubjectSelection::new(&self.key, topic, SubjectName::of_keys)
    }

    pub fn of_values(&self, topic: &TopicName) -> SubjectSelection {
        SubjectSelection::new(&self.value, topic, SubjectName::of_values)
    }

    fn lists(&self) -> [(&'static str, &[SubjectName]); 2] {
        [(KEY, &self.key), (VALUE, &self.value)]
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), TopicConfigError> {
        match key {
            KEY => self.key = parse_list(KEY, value)?,
            VALUE => self.value = parse_list(VALUE, value)?,
            _ => {}
        }
        Ok(())
    }
}

impl SubjectSelection {
    fn new(
        list: &[SubjectName],
        topic: &TopicName,
        default: fn(&TopicName) -> SubjectName,
    ) -> Self {
        if list.is_empty() {
            return Self {
                names: vec![default(topic)],
                records_of: None,
            };
        }
        let names = list.iter().filter(|name| !is_pattern(name));
        Self {
            names: names.cloned().collect(),
            records_of: list.iter().any(is_pattern).then(|| topic.clone()),
        }
    }

    /// The subjects that are selected by name.
    pub fn names(&self) -> &[SubjectName] {
        &self.names
    }

    /// Whether it also selects subjects that are not among [`Self::names`].
    pub fn has_pattern(&self) -> bool {
        self.records_of.is_some()
    }

    pub fn contains(&self, subject: &SubjectName) -> bool {
        self.names.contains(subject)
            || (self.has_pattern() && subject.topic_of_record() == self.records_of)
    }
}

/// Follows the word "subject".
impl fmt::Display for SubjectSelection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pattern = self
            .records_of
            .iter()
            .map(|topic| format!("{topic}{ANY_RECORD}"));
        let all: Vec<_> = self
            .names
            .iter()
            .map(ToString::to_string)
            .chain(pattern)
            .collect();
        f.write_str(&all.join(" or "))
    }
}

/// Sorted, so that equal lists have one text.
fn parse_list(key: &'static str, text: &str) -> Result<Vec<SubjectName>, TopicConfigError> {
    let mut list = Vec::new();
    for entry in text
        .split(',')
        .map(str::trim)
        .filter(|entry| !entry.is_empty())
    {
        list.push(SubjectName::parse(entry).map_err(|_| invalid(key, entry))?);
    }
    list.sort();
    list.dedup();
    Ok(list)
}

fn is_pattern(name: &SubjectName) -> bool {
    name.as_str().contains('*')
}

fn is_pattern_of(name: &SubjectName, topic: &TopicName) -> bool {
    name.as_str().strip_suffix(ANY_RECORD) == Some(topic.as_str())
}

fn invalid(key: &'static str, value: &str) -> TopicConfigError {
    TopicConfigError::Value {
        key,
        value: value.to_owned(),
        expected: EXPECTED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(list: &str) -> TopicSubjects {
        let set = [(VALUE.to_owned(), list.to_owned())];
        TopicSubjects::default().changed(&set, &[]).unwrap()
    }

    fn topic(name: &str) -> TopicName {
        TopicName::parse(name).unwrap()
    }

    #[test]
    fn pattern_selects_only_the_records_of_its_own_topic() {
        let subjects = values("shop.Paid, orders-*");
        let selection = subjects.of_values(&topic("orders"));
        for (name, expected) in [
            ("shop.Paid", true),
            ("orders-shop.Sent", true),
            ("orders-value", false),
            ("orders-eu-shop.Sent", false),
        ] {
            assert_eq!(
                selection.contains(&SubjectName::parse(name).unwrap()),
                expected,
                "{name}"
            );
        }
        assert_eq!(subjects.of_keys(&topic("orders")).to_string(), "orders-key");
        assert!(subjects.check(&topic("orders")).is_ok());
        assert!(subjects.check(&topic("other")).is_err());
        assert!(values("*").check(&topic("orders")).is_err());
    }

    #[test]
    fn copy_of_a_topic_has_its_own_subjects() {
        let subjects = values("orders-*,orders-value,orders-eu-value,shop.Paid");
        let copy = subjects.after_renaming(&topic("orders"), &topic("copy"));
        assert_eq!(
            copy.entries()[VALUE],
            "copy-*,copy-value,orders-eu-value,shop.Paid"
        );
    }
}
