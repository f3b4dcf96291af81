//! The names that a connector can give to topics.
//!
//! There is no list of its topics, and the names contain those of tables. So existing topics are recognized by the fixed
//! parts of their names.

use crate::{ConnectorSettings, OnError, valid_topic_name};

/// Matches the topics of a connector. Topics whose whole names come from the database, as those of an outbox with
/// `${routedByValue}`, are not recognized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicPatterns(Vec<Pattern>);

/// The fixed parts of a name, with any text between them.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Pattern(Vec<String>);

impl TopicPatterns {
    /// The topics of events.
    pub fn of(settings: &ConnectorSettings) -> Self {
        let Self(mut patterns) = Self::with_unspecific(settings);
        // Such a pattern would match all topics.
        patterns.retain(|pattern| pattern.0.iter().any(|part| !part.is_empty()));
        Self(patterns)
    }

    /// The topic of every event begins with one of these. One is empty if whole names come from the database.
    pub fn prefixes(settings: &ConnectorSettings) -> Vec<String> {
        let Self(patterns) = Self::with_unspecific(settings);
        let starts = patterns.iter().filter_map(|pattern| pattern.0.first());
        starts.map(|start| valid_topic_name(start)).collect()
    }

    fn with_unspecific(settings: &ConnectorSettings) -> Self {
        let names = &settings.topics;
        let template = names
            .template
            .replace("${connector}", &names.prefix)
            .replace("${product}", &names.prefix)
            .replace("${database}", &settings.database.name);
        let steps = settings.chain.iter().flat_map(|chain| &chain.steps);
        let chained = steps.filter_map(|step| step.action.renaming());
        let renamed = names.renaming.iter().chain(chained);
        let renamed = renamed.map(|renaming| &renaming.replacement);
        let outbox = settings
            .outbox
            .iter()
            .map(|outbox| &outbox.topic_replacement);
        let names = renamed.chain(outbox).map(String::as_str);
        let patterns = names.chain([template.as_str()]).map(Pattern::parse);
        Self(patterns.collect())
    }

    /// Includes the dead-letter topic.
    pub fn with_dead_letters(settings: &ConnectorSettings) -> Self {
        let mut patterns = Self::of(settings);
        if let OnError::DeadLetter { topic } = &settings.on_error {
            patterns.0.push(Pattern(vec![topic.clone()]));
        }
        patterns
    }

    pub fn matches(&self, topic: &str) -> bool {
        self.0.iter().any(|pattern| pattern.matches(topic))
    }
}

impl Pattern {
    /// Reads a name with variables as in `${table}` and `$1`.
    fn parse(name: &str) -> Self {
        let mut parts = name.split('$');
        let first = parts.next().unwrap_or_default().to_owned();
        let others = parts.map(|part| match part.split_once('}') {
            Some((_, rest)) if part.starts_with('{') => rest.to_owned(),
            _ => part
                .trim_start_matches(|c: char| c.is_ascii_digit())
                .to_owned(),
        });
        Self([first].into_iter().chain(others).collect())
    }

    fn matches(&self, name: &str) -> bool {
        let [first, middle @ .., last] = self.0.as_slice() else {
            return self.0.iter().any(|only| only == name);
        };
        let Some(mut rest) = name.strip_prefix(first.as_str()) else {
            return false;
        };
        for part in middle {
            match rest.split_once(part.as_str()) {
                Some((_, after)) => rest = after,
                None => return false,
            }
        }
        rest.ends_with(last.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_variables_match_any_string() {
        for (pattern, name, expected) in [
            ("shop.${schema}.${table}", "shop.public.orders", true),
            ("shop.${schema}.${table}", "shop2.public.orders", false),
            ("shop.${schema}.${table}", "shop.orders", false),
            ("outbox.event.${routedByValue}", "outbox.event.order", true),
            ("$1_changes", "orders_changes", true),
            ("$1_changes", "orders", false),
            ("orders", "orders", true),
            ("orders", "orders2", false),
        ] {
            assert_eq!(
                Pattern::parse(pattern).matches(name),
                expected,
                "{pattern} {name}"
            );
        }
    }

    #[test]
    fn an_outline_has_the_prefixes_of_the_compiled_settings() {
        let check = |given: &[(&str, &str)], first: &str| {
            let all = given
                .iter()
                .chain(&[("database.url", "postgres://user@host/db")]);
            let all = all.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            let properties = all.collect();
            let outline = ConnectorSettings::outline("shop", &properties).unwrap();
            let parsed = ConnectorSettings::parse("shop", &properties).unwrap();
            let prefixes = TopicPatterns::prefixes(&outline);
            assert_eq!(prefixes, TopicPatterns::prefixes(&parsed.settings));
            assert_eq!(prefixes[0], first);
        };
        check(&[], "cdc_shop-db_");
        check(&[("outbox", "true")], "");
        let router = [
            ("transforms", "route"),
            (
                "transforms.route.type",
                "org.apache.kafka.connect.transforms.RegexRouter",
            ),
            ("transforms.route.regex", "cdc_(.*)"),
            ("transforms.route.replacement", r"shop\.$1"),
        ];
        check(&router, "shop.");
    }
}
