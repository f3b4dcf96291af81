//! Renames topics. Each renaming can multiply the length of a name, so a few in a row could fill the memory.

use crate::limits::RENAMING_BYTES_MAX;
use crate::pattern::Expression;

/// Renames the topics whose whole name matches.
#[derive(Clone, Debug)]
pub struct Renaming {
    pub expression: Expression,
    /// For [`regex::Regex::replace`]: `${1}` is the first group.
    pub replacement: String,
}

impl Renaming {
    /// The new name. It may be invalid or too long.
    pub fn apply(&self, name: &str) -> String {
        replace(&self.expression, &self.replacement, name)
    }

    /// The name after all renamings.
    pub fn apply_all(renamings: &[Self], name: &str) -> String {
        let renamings = renamings.iter();
        renamings.fold(name.to_owned(), |name, renaming| renaming.apply(&name))
    }
}

pub(crate) fn replace(expression: &Expression, replacement: &str, name: &str) -> String {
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
            expression: regex::Regex::new("^(?:.*)$").unwrap().into(),
            replacement: "${0}${0}".to_owned(),
        };
        let all = vec![doubling; CONNECTOR_TRANSFORMS_MAX];
        assert_eq!(Renaming::apply_all(&all[..2], "ab"), "abababab");
        assert_eq!(Renaming::apply_all(&all, "ab").len(), RENAMING_BYTES_MAX);
    }
}
