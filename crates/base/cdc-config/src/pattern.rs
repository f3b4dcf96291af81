//! Compiled regular expressions for names.

use std::borrow::Cow;

use regex::Regex;

/// A regular expression that has to match a whole name. Its look-aheads are expressions of their own, so that matching takes
/// linear time.
#[derive(Clone, Debug)]
pub struct Expression {
    pub(crate) regex: Regex,
    pub(crate) look_aheads: Vec<LookAhead<Regex>>,
}

/// An expression for the whole name that has to match too, or must not match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LookAhead<T> {
    pub(crate) expression: T,
    pub(crate) is_negative: bool,
}

/// A list of regular expressions, of which one has to match a whole name.
#[derive(Clone, Debug)]
pub struct NamePattern(pub(crate) Vec<Expression>);

impl Expression {
    pub fn matches(&self, name: &str) -> bool {
        self.passes_look_aheads(name) && self.regex.is_match(name)
    }

    /// As [`Regex::replace`]. A name that does not match stays as it is.
    pub(crate) fn replace<'a>(&self, name: &'a str, replacement: &str) -> Cow<'a, str> {
        if self.passes_look_aheads(name) {
            self.regex.replace(name, replacement)
        } else {
            Cow::Borrowed(name)
        }
    }

    fn passes_look_aheads(&self, name: &str) -> bool {
        let mut look_aheads = self.look_aheads.iter();
        look_aheads.all(|ahead| ahead.expression.is_match(name) != ahead.is_negative)
    }
}

impl From<Regex> for Expression {
    fn from(regex: Regex) -> Self {
        Self {
            regex,
            look_aheads: Vec::new(),
        }
    }
}

impl NamePattern {
    pub fn matches(&self, name: &str) -> bool {
        self.0.iter().any(|expression| expression.matches(name))
    }
}

impl From<Regex> for NamePattern {
    fn from(regex: Regex) -> Self {
        Self(vec![regex.into()])
    }
}
