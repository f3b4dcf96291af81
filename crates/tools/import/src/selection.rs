//! The topics and groups of an import.

use flotilla_types::internal_names::PREFIX;
use serde::{Deserialize, Serialize};

/// In each pattern, `*` matches any characters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// None means all.
    pub topics: Vec<String>,
    pub excluded_topics: Vec<String>,
    pub excluded_groups: Vec<String>,
}

impl Selection {
    pub(crate) fn has_topic(&self, name: &str) -> bool {
        let is_wanted = self.topics.is_empty() || matches_any(&self.topics, name);
        is_wanted && !name.starts_with(PREFIX) && !matches_any(&self.excluded_topics, name)
    }

    pub(crate) fn has_group(&self, name: &str) -> bool {
        !matches_any(&self.excluded_groups, name)
    }
}

fn matches_any(patterns: &[String], name: &str) -> bool {
    patterns.iter().any(|pattern| matches(pattern, name))
}

pub(crate) fn matches(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(mut rest) = parts.next().and_then(|start| name.strip_prefix(start)) else {
        return false;
    };
    let Some(end) = parts.next_back() else {
        return rest.is_empty();
    };
    for part in parts {
        match rest.split_once(part) {
            Some((_, after)) => rest = after,
            None => return false,
        }
    }
    rest.ends_with(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn star_matches_any_characters() {
        for pattern in [
            "shop.orders",
            "*",
            "shop.*",
            "*orders",
            "s*.*s",
            "shop.orders*",
        ] {
            assert!(matches(pattern, "shop.orders"), "{pattern}");
        }
        for pattern in ["shop", "orders*", "*shop", "shop.o*orders", ""] {
            assert!(!matches(pattern, "shop.orders"), "{pattern}");
        }
    }
}
