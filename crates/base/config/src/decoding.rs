//! What a subscription decodes with the schemas of the registry.

/// The use that a subscription makes of records in Avro, Protobuf or JSON Schema.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decoding {
    /// Records need no schema. A filter that reads `message` still sees the fields of a value that names one.
    #[default]
    None,
    /// The filter sees the decoded key and value. The original bytes are delivered.
    Filter,
    /// Like `Filter`, and the value is delivered as JSON.
    Body,
}

impl Decoding {
    const ALL: [Self; 3] = [Self::None, Self::Filter, Self::Body];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Filter => "filter",
            Self::Body => "body",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|decoding| decoding.as_str() == text)
    }
}
