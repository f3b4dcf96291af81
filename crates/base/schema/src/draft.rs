//! The supported drafts of JSON Schema.

use serde_json::Value;

/// A draft of JSON Schema, in the order in which they were published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Draft {
    Draft4,
    Draft6,
    Draft7,
    Draft201909,
    Draft202012,
}

impl Draft {
    pub(crate) const ALL: [Self; 5] = [
        Self::Draft4,
        Self::Draft6,
        Self::Draft7,
        Self::Draft201909,
        Self::Draft202012,
    ];

    /// The draft in `$schema`, or the newest one if there is no `$schema`. The error contains an unknown value.
    pub(crate) fn of(schema: &Value) -> Result<Self, String> {
        match schema.get("$schema") {
            None => Ok(Self::Draft202012),
            Some(Value::String(uri)) => Self::from_uri(uri).ok_or_else(|| uri.clone()),
            Some(other) => Err(other.to_string()),
        }
    }

    /// Schemas use `http` or `https`, with or without a trailing `#`.
    fn from_uri(uri: &str) -> Option<Self> {
        let uri = uri.strip_suffix('#').unwrap_or(uri);
        let place = uri
            .strip_prefix("https://")
            .or_else(|| uri.strip_prefix("http://"))?;
        Self::ALL
            .into_iter()
            .find(|draft| draft.uri().split_once("://").map(|(_, place)| place) == Some(place))
    }

    /// The value of `$schema` for this draft.
    pub(crate) const fn uri(self) -> &'static str {
        match self {
            Self::Draft4 => "http://json-schema.org/draft-04/schema",
            Self::Draft6 => "http://json-schema.org/draft-06/schema",
            Self::Draft7 => "http://json-schema.org/draft-07/schema",
            Self::Draft201909 => "https://json-schema.org/draft/2019-09/schema",
            Self::Draft202012 => "https://json-schema.org/draft/2020-12/schema",
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Draft4 => "draft 4",
            Self::Draft6 => "draft 6",
            Self::Draft7 => "draft 7",
            Self::Draft201909 => "draft 2019-09",
            Self::Draft202012 => "draft 2020-12",
        }
    }

    /// The keyword for the identifier of a schema.
    pub(crate) const fn identifier(self) -> &'static str {
        match self {
            Self::Draft4 => "id",
            _ => "$id",
        }
    }

    /// The draft that is used to compile a reduced schema. Reduced schemas of older drafts use the keywords of
    /// draft 7.
    pub(crate) const fn engine(self) -> jsonschema::Draft {
        match self {
            Self::Draft4 | Self::Draft6 | Self::Draft7 => jsonschema::Draft::Draft7,
            Self::Draft201909 => jsonschema::Draft::Draft201909,
            Self::Draft202012 => jsonschema::Draft::Draft202012,
        }
    }
}
