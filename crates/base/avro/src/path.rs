//! The place of an error inside a value or a schema.

use std::fmt;

use crate::json::excerpt;

/// Such as `$.lines[2].price`. It is built from the inside, while an error is returned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Path(Vec<Segment>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Segment {
    Field(String),
    Item(usize),
    /// Every item of an array or a map.
    Items,
}

impl Path {
    pub(crate) fn prepend(&mut self, segment: Segment) {
        self.0.push(segment);
    }
}

impl Segment {
    pub(crate) fn field(name: &str) -> Self {
        Self::Field(excerpt(name))
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("$")?;
        self.0.iter().rev().try_for_each(|segment| match segment {
            Segment::Field(name) => write!(f, ".{}", name.escape_debug()),
            Segment::Item(index) => write!(f, "[{index}]"),
            Segment::Items => f.write_str("[*]"),
        })
    }
}
