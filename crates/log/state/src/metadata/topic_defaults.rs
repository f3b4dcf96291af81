//! The defaults of the cluster for the settings of topics.
//!
//! Each topic stores the values that apply to it, so readers need not know the defaults. A value is the topic's own if it differs
//! from the default, or is among [`Topic::explicit_defaults`]. A change of a default rewrites all other values.

use flotilla_config::{TopicConfig, TopicDefaults};

use super::apply::Effect;
use super::{FormatLevel, MetadataChange, MetadataOutcome, MetadataState, Topic};

impl MetadataState {
    /// From this format level on, the cluster has [`Self::topic_defaults`].
    pub const TOPIC_DEFAULTS_LEVEL: FormatLevel = FormatLevel::new(4);

    pub fn topic_defaults(&self) -> &TopicDefaults {
        &self.topic_defaults
    }

    pub(super) fn alter_topic_defaults(
        &mut self,
        set: &[(String, String)],
        unset: &[String],
    ) -> Effect {
        let after = self.topic_defaults.changed(set, unset)?;
        if after == *self.topic_defaults {
            return Ok((MetadataOutcome::DoneTogether, None));
        }
        for topic in self.topics.values_mut().filter(|topic| !topic.is_internal) {
            topic.follow(&self.topic_defaults, &after);
        }
        self.topic_defaults = after.into();
        Ok((
            MetadataOutcome::DoneTogether,
            Some(MetadataChange::TopicDefaults),
        ))
    }
}

impl Topic {
    /// Its configuration without settings of its own. Internal topics do not follow the defaults of the cluster.
    pub fn default_config(&self, defaults: &TopicDefaults) -> TopicConfig {
        if self.is_internal {
            return TopicConfig::default();
        }
        defaults.config()
    }

    /// For a topic from a cluster with the defaults `before`. No value changes: one that differs from `after` becomes its own.
    pub(super) fn keep_values(&mut self, before: &TopicDefaults, after: &TopicDefaults) {
        let own: Vec<_> = self.explicit_keys(before).collect();
        self.mark_as_own(&own, after);
    }

    fn follow(&mut self, before: &TopicDefaults, after: &TopicDefaults) {
        let own: Vec<_> = self.explicit_keys(before).collect();
        for (key, value) in after.config().entries() {
            if TopicDefaults::KEYS.contains(&key) && !own.contains(&key) {
                let set = self.config.set(key, &value);
                set.expect("invariant: the entries of a configuration are valid");
            }
        }
        self.mark_as_own(&own, after);
    }

    fn mark_as_own(&mut self, own: &[&str], defaults: &TopicDefaults) {
        let defaults = self.default_config(defaults).entries();
        let entries = self.config.entries().into_iter();
        let hidden = entries.filter(|entry| own.contains(&entry.0) && defaults.contains(entry));
        self.explicit_defaults = hidden.map(|(key, _)| key.to_owned()).collect();
    }
}

#[cfg(test)]
mod tests {
    use flotilla_types::{FoundingId, Lineage};

    use super::*;
    use crate::metadata::MetadataCommand;
    use crate::metadata::test_commands::{create, name, pairs, register};

    const WEEK: u64 = 604_800_000;

    fn cluster() -> MetadataState {
        let mut state = MetadataState::new();
        apply(&mut state, &register(1, Lineage::first(1)));
        let raise = MetadataCommand::RaiseFormatLevel {
            level: FormatLevel::CURRENT,
            founding: FoundingId::new(1),
        };
        apply(&mut state, &raise);
        state
    }

    /// The command must change the state, and both must survive their encoding.
    fn apply(state: &mut MetadataState, command: &MetadataCommand) {
        assert_eq!(
            MetadataCommand::decode(&command.encode()).unwrap(),
            *command
        );
        let applied = state.apply(command);
        assert!(applied.change.is_some(), "{applied:?}");
        assert_eq!(MetadataState::decode(&state.encode()).unwrap(), *state);
    }

    /// Sets or resets the retention of a topic, or else its default.
    fn retain(state: &mut MetadataState, topic: Option<&str>, ms: Option<&str>) {
        let (set, unset) = match ms {
            Some(ms) => (pairs(&[("retention_ms", ms)]), Vec::new()),
            None => (Vec::new(), vec!["retention_ms".to_owned()]),
        };
        let command = match topic.map(name) {
            Some(name) => MetadataCommand::AlterTopic { name, set, unset },
            None => MetadataCommand::AlterTopicDefaults { set, unset },
        };
        apply(state, &command);
    }

    fn retentions(state: &MetadataState) -> Vec<Option<u64>> {
        state
            .topics()
            .map(|topic| topic.config.retention_ms)
            .collect()
    }

    #[test]
    fn only_topics_without_a_value_of_their_own_follow_a_default() {
        let state = &mut cluster();
        let internal = MetadataCommand::CreateTopic {
            name: name("a-internal"),
            partitions: 1,
            replication_factor: 1,
            config: Vec::new(),
            is_internal: true,
        };
        apply(state, &internal);
        for topic in ["b-follows", "c-week", "d-forever"] {
            apply(state, &create(topic, 1, 1));
        }
        retain(state, Some("c-week"), Some("604800000"));
        retain(state, Some("d-forever"), Some("-1"));

        retain(state, None, Some("-1"));
        apply(state, &create("e-new", 1, 1));
        assert_eq!(
            retentions(state),
            [Some(WEEK), None, Some(WEEK), None, None]
        );
        retain(state, None, Some("5000"));
        let short = Some(5_000);
        assert_eq!(
            retentions(state),
            [Some(WEEK), short, Some(WEEK), None, short]
        );
        retain(state, Some("d-forever"), None);
        assert_eq!(retentions(state)[3], short);
        retain(state, None, None);
        assert_eq!(retentions(state), [Some(WEEK); 5]);
    }

    #[test]
    fn topic_from_another_cluster_keeps_its_values() {
        let state = &mut cluster();
        retain(state, None, Some("-1"));
        apply(state, &create("orders", 1, 1));
        let (forever, usual) = (state.topic_defaults(), &TopicDefaults::default());
        let mut topic = state.topic_named(&name("orders")).unwrap().clone();
        topic.keep_values(forever, usual);
        topic.keep_values(usual, forever);
        topic.follow(forever, usual);
        assert_eq!(topic.config.retention_ms, None);
    }
}
