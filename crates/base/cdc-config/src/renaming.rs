//! Renames topics. Each renaming can multiply the length of a name, so a few in a row could fill the memory.

use regex::Regex;

use crate::limits::RENAMING_BYTES_MAX;
use crate::{Outbox, Renaming};

impl Renaming {
    /// The name after all renamings. It may be invalid or too long.
    pub fn apply_all(renamings: &[Self], name: &str) -> String {
        renamings.iter().fold(name.to_owned(), |name, renaming| {
            replace(&renaming.expression, &renaming.replacement, &name)
        })
    }
}

impl Outbox {
    /// The name of the topic of an event. A value that the regular expression does not match is the name itself.
    pub fn topic_of(&self, route: &str) -> String {
        let topic = replace(&self.topic_expression, &self.topic_replacement, route);
        Renaming::apply_all(&self.renaming, &topic)
    }
}

fn replace(expression: &Regex, replacement: &str, name: &str) -> String {
    let cut = |name: &str| name[..name.floor_char_boundary(RENAMING_BYTES_MAX)].to_owned();
    cut(&expression.replace(&cut(name), replacement))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::CONNECTOR_TRANSFORMS_MAX;

    #[test]
    fn names_do_not_grow_with_each_renaming() {
        let doubling = Renaming {
            expression: Regex::new("^(?:.*)$").unwrap(),
            replacement: "${0}${0}".to_owned(),
        };
        let all = vec![doubling; CONNECTOR_TRANSFORMS_MAX];
        assert_eq!(Renaming::apply_all(&all[..2], "ab"), "abababab");
        assert_eq!(Renaming::apply_all(&all, "ab").len(), RENAMING_BYTES_MAX);
    }
}
