//! Reads properties by their definitions, and collects what is wrong with them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::str::FromStr;

use crate::expressions::Compiler;
use crate::property::{Defaults, Generation, Property};
use crate::{NamePattern, Properties, PropertyMessage, expressions, placeholders, properties};

/// Finding a similar name is slow, so it is done for only this many unknown ones.
const SUGGESTIONS_MAX: usize = 20;

pub(crate) struct Reader {
    /// Without spaces around the values, and without empty ones.
    values: BTreeMap<String, String>,
    /// The properties whose values are empty.
    empty: BTreeSet<String>,
    pub(crate) defaults: Defaults,
    pub(crate) generation: Generation,
    pub(crate) compiler: Compiler,
    suggestions_left: usize,
    pub(crate) errors: Vec<PropertyMessage>,
    pub(crate) warnings: Vec<PropertyMessage>,
}

impl Reader {
    pub(crate) fn new(written: &Properties) -> Self {
        let values = written
            .iter()
            .map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()));
        let empty = values.clone().filter(|(_, value)| value.is_empty());
        let mut reader = Self {
            empty: empty.map(|(name, _)| name).collect(),
            values: values.filter(|(_, value)| !value.is_empty()).collect(),
            defaults: Defaults::Flotilla,
            generation: Generation::Current,
            compiler: Compiler::new(),
            suggestions_left: SUGGESTIONS_MAX,
            errors: Vec::new(),
            warnings: Vec::new(),
        };
        reader.rename();
        reader
    }

    /// Properties of older versions of Debezium.
    fn rename(&mut self) {
        for (old, new) in properties::RENAMED {
            let Some(value) = self.values.remove(old) else {
                continue;
            };
            if self.values.contains_key(new) {
                self.warn(
                    old,
                    format!("has no effect; it is called `{new}` now, which is set"),
                );
            } else {
                self.warn(old, format!("is called `{new}` now"));
                self.values.insert(new.to_owned(), value);
            }
        }
    }

    /// Whether to accept all that the earlier release has accepted.
    pub(crate) fn is_lenient(&self) -> bool {
        self.generation == Generation::Earlier
    }

    pub(crate) fn error(&mut self, property: impl Into<String>, message: impl Into<String>) {
        self.errors.push(PropertyMessage {
            property: property.into(),
            message: message.into(),
        });
    }

    pub(crate) fn warn(&mut self, property: impl Into<String>, message: impl Into<String>) {
        self.warnings.push(PropertyMessage {
            property: property.into(),
            message: message.into(),
        });
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.values.keys().cloned().collect()
    }

    /// Sets a property that is not set.
    pub(crate) fn set_missing(&mut self, name: &str, value: String) {
        if !value.is_empty() {
            self.values.entry(name.to_owned()).or_insert(value);
        }
    }

    /// The value as it is written.
    pub(crate) fn given(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Whether the property is written without a value. For most properties, that is the same as leaving it out.
    pub(crate) fn is_empty(&self, name: &str) -> bool {
        self.empty.contains(name)
    }

    /// The value, unless the node has yet to insert a part of it.
    pub(crate) fn known(&self, name: &str) -> Option<&str> {
        self.given(name)
            .filter(|value| placeholders(value).is_empty())
    }

    /// The value as it is written, or the default.
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.given(name)
            .or_else(|| self.default(name))
            .map(str::to_owned)
    }

    /// Like [`text`](Self::text), but the default if the node has yet to insert a part of the value.
    pub(crate) fn known_or_default(&self, name: &str) -> Option<String> {
        self.known(name)
            .or_else(|| self.default(name))
            .map(str::to_owned)
    }

    pub(crate) fn required_text(&mut self, name: &'static str) -> String {
        let text = self.text(name);
        if text.is_none() {
            let message = match self.misspelt(name) {
                Some(written) => format!("is required; `{written}` is unknown"),
                None => "is required".to_owned(),
            };
            self.error(name, message);
        }
        text.unwrap_or_default()
    }

    /// An unknown property with almost this name.
    fn misspelt(&self, name: &'static str) -> Option<&str> {
        let unknown = self
            .values
            .keys()
            .filter(|written| properties::find(written).is_none());
        let mut unknown = unknown.map(String::as_str);
        unknown.find(|written| properties::nearest(written, std::iter::once(name)).is_some())
    }

    /// The known name that was probably meant.
    pub(crate) fn suggest(
        &mut self,
        name: &str,
        known: impl Iterator<Item = &'static str> + Clone,
    ) -> Option<&'static str> {
        self.suggestions_left = self.suggestions_left.checked_sub(1)?;
        properties::nearest(name, known)
    }

    pub(crate) fn flag(&mut self, name: &str) -> bool {
        self.choice(name) == "true"
    }

    /// One of the values in the definition of the property.
    pub(crate) fn choice(&mut self, name: &str) -> &'static str {
        let default = self.default(name).unwrap_or_default();
        let Some(value) = self.known(name) else {
            return default;
        };
        let allowed = properties::find(name)
            .map(|property| property.values)
            .unwrap_or_default();
        if let Some(known) = allowed
            .iter()
            .find(|allowed| allowed.eq_ignore_ascii_case(value))
        {
            return known;
        }
        let message = format!("`{value}` is none of {}", allowed.join(", "));
        self.error(name, message);
        default
    }

    /// A whole number of at least `min`, as in `10000`, `10 000` or `10_000`.
    pub(crate) fn number<N>(&mut self, name: &str, min: N) -> Option<N>
    where
        N: Copy + Display + FromStr + PartialOrd,
    {
        let default = self.default(name).and_then(|default| default.parse().ok());
        let Some(value) = self.known(name) else {
            return default;
        };
        // Programs write whole numbers as `10000.0`. More zeros could be thousands.
        let digits = value
            .strip_suffix(".0")
            .unwrap_or(value)
            .replace([' ', '_'], "");
        let message = format!("`{value}` is not a whole number from {min}");
        match digits.parse() {
            Ok(number) if number >= min => Some(number),
            _ => {
                self.error(name, message);
                default
            }
        }
    }

    /// Regular expressions for names.
    pub(crate) fn patterns(&mut self, name: &str) -> Option<NamePattern> {
        let list = self.known(name)?.to_owned();
        match self.compiler.names(&list) {
            Ok(patterns) => patterns,
            Err(message) => {
                self.error(name, message);
                None
            }
        }
    }

    /// The parts of a list between commas.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        self.known(name)
            .map(expressions::split_list)
            .unwrap_or_default()
    }

    /// Whether the value is another than Debezium's default.
    pub(crate) fn is_changed(&self, property: &Property) -> bool {
        let default = property.default_of(Defaults::Debezium).unwrap_or_default();
        self.known(property.name)
            .is_some_and(|value| !value.eq_ignore_ascii_case(default))
    }

    /// Options of a transformation have Debezium's defaults for every connector class.
    fn default(&self, name: &str) -> Option<&'static str> {
        let defaults = match name.split_once('.') {
            Some(("transforms", _)) => Defaults::Debezium,
            Some(("outbox", _)) => Defaults::Flotilla,
            _ => self.defaults,
        };
        let former = self.generation.former_default(name);
        former.or_else(|| properties::find(name)?.default_of(defaults))
    }
}
