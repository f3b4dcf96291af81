//! What a schema says about one place in the JSON of its payloads.

use std::collections::BTreeSet;
use std::fmt;

/// One step from a value to a value inside of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    Field(String),
    /// Any element of a list.
    Item,
}

/// The types of JSON, apart from null.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ValueKind {
    Boolean,
    Number,
    Text,
    List,
    Object,
}

/// How a type of a schema appears in JSON. Two forms of one kind can show the same value differently.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Form {
    Boolean,
    Integer,
    Fraction,
    /// A number with a logical type, such as `timestamp-millis`.
    Measure(String),
    Text,
    /// A member of an enum.
    Symbol,
    Base64,
    List,
    Object,
}

/// How much of what payloads can have at a place the schema describes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Coverage {
    /// Payloads have nothing else.
    #[default]
    Complete,
    /// The schema does not name the place, but allows it.
    Open,
    /// The place can have any value, or its description was not followed.
    Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shape {
    /// Empty if the schema has no such place.
    pub forms: BTreeSet<Form>,
    /// Of the forms that are enums.
    pub symbols: BTreeSet<String>,
    /// Whether the JSON leaves the field out if it is not set, instead of showing a default.
    pub is_omissible: bool,
    /// How often a step of the path was found, in all branches of the unions on the way.
    pub found_step_count: usize,
    pub coverage: Coverage,
}

impl Form {
    pub const fn kind(&self) -> ValueKind {
        match self {
            Self::Boolean => ValueKind::Boolean,
            Self::Integer | Self::Fraction | Self::Measure(_) => ValueKind::Number,
            Self::Text | Self::Symbol | Self::Base64 => ValueKind::Text,
            Self::List => ValueKind::List,
            Self::Object => ValueKind::Object,
        }
    }
}

impl Shape {
    /// Adds the values that `other` allows.
    pub fn merge(&mut self, other: &Self) {
        self.forms.extend(other.forms.iter().cloned());
        self.symbols.extend(other.symbols.iter().cloned());
        self.is_omissible |= other.is_omissible;
        self.found_step_count += other.found_step_count;
        self.widen(other.coverage);
    }

    pub fn widen(&mut self, coverage: Coverage) {
        self.coverage = self.coverage.max(coverage);
    }
}

impl fmt::Display for ValueKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Boolean => "a boolean",
            Self::Number => "a number",
            Self::Text => "text",
            Self::List => "a list",
            Self::Object => "an object",
        })
    }
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Integer => f.write_str("an integer"),
            Self::Fraction => f.write_str("a fractional number"),
            Self::Measure(name) => write!(f, "a {name}"),
            Self::Symbol => f.write_str("an enum"),
            Self::Base64 => f.write_str("bytes in base64"),
            Self::Boolean | Self::Text | Self::List | Self::Object => self.kind().fmt(f),
        }
    }
}
