//! Kafka Connect's schemas.

use std::sync::{Arc, OnceLock};

use crate::scalar::Scalar;

const MILLIS_PER_DAY: i64 = 86_400_000;
pub(crate) const DATE: &str = "org.apache.kafka.connect.data.Date";
pub(crate) const DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";
pub(crate) const TIME: &str = "org.apache.kafka.connect.data.Time";
pub(crate) const TIMESTAMP: &str = "org.apache.kafka.connect.data.Timestamp";

#[derive(Debug)]
pub(crate) struct Schema {
    pub(crate) kind: Kind,
    pub(crate) is_optional: bool,
    pub(crate) description: Description,
    pub(crate) default: Option<Scalar>,
    /// Most schemas of fields are shared by many records, so each is written only once.
    pub(crate) json: OnceLock<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Kind {
    Int8,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    Boolean,
    String,
    Bytes,
    Array(Arc<Schema>),
    /// The schema of its values. Keys are strings.
    Map(Arc<Schema>),
    Struct(Vec<(Arc<str>, Arc<Schema>)>),
}

/// The parts that a transformation keeps when it derives a schema.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Description {
    pub(crate) name: Option<String>,
    pub(crate) version: Option<i32>,
    pub(crate) doc: Option<String>,
    pub(crate) parameters: Vec<(String, String)>,
}

/// Records share the schemas of most fields, which are then compared by their address.
impl PartialEq for Schema {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
            || (self.is_optional == other.is_optional
                && self.default == other.default
                && self.description == other.description
                && self.kind == other.kind)
    }
}

impl Schema {
    /// A required one without a default.
    pub(crate) fn new(kind: Kind, description: Description) -> Self {
        Self {
            kind,
            is_optional: false,
            description,
            default: None,
            json: OnceLock::new(),
        }
    }

    pub(crate) fn plain(kind: Kind) -> Self {
        Self::new(kind, Description::default())
    }

    pub(crate) fn timestamp() -> Self {
        let description = Description {
            name: Some(TIMESTAMP.to_owned()),
            version: Some(1),
            ..Description::default()
        };
        Self::new(Kind::Int64, description)
    }

    /// A required one of the same type, without a default.
    pub(crate) fn derived(&self) -> Self {
        Self::new(self.kind.clone(), self.description.clone())
    }

    pub(crate) fn optional(self, is_optional: bool) -> Self {
        Self {
            is_optional,
            ..self
        }
    }

    pub(crate) fn with_default(self, default: Option<Scalar>) -> Self {
        Self { default, ..self }
    }

    /// The milliseconds since 1970 that an integer stands for. `None` unless this is one of Kafka Connect's dates and times.
    pub(crate) fn millis(&self, number: i64) -> Option<i64> {
        match self.description.name.as_deref()? {
            DATE => Some(number.saturating_mul(MILLIS_PER_DAY)),
            TIME | TIMESTAMP => Some(number),
            _ => None,
        }
    }

    /// `None` unless this is a decimal.
    pub(crate) fn scale(&self) -> Option<u32> {
        let Description {
            name, parameters, ..
        } = &self.description;
        name.as_deref().filter(|name| *name == DECIMAL)?;
        let (_, scale) = parameters.iter().find(|(name, _)| name == "scale")?;
        scale.parse().ok()
    }
}
