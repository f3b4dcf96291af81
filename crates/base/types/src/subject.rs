//! Names, ids and settings of the schema registry.

use std::fmt;
use std::sync::Arc;

use crate::TopicName;
use crate::limits::SUBJECT_NAME_BYTES_MAX;

/// The name of a subject: any text without control characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SubjectName(Arc<str>);

/// The number by which a record names its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SchemaId(u32);

/// The UUID by which a header names a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SchemaGuid([u8; 16]);

/// Why a string is not a name, an id or a setting of the schema registry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubjectError {
    #[error(
        "invalid subject: its name must have 1 to {SUBJECT_NAME_BYTES_MAX} bytes, and no control characters"
    )]
    Name,
    #[error("contexts of subjects are not supported: use a name that does not begin with \":.\"")]
    Context,
    #[error("invalid GUID of a schema: write a UUID with 32 hexadecimal digits")]
    Guid,
    #[error("invalid {what} {found:?}: use one of {expected}")]
    Word {
        what: &'static str,
        found: String,
        expected: String,
    },
}

impl SubjectName {
    pub fn parse(text: &str) -> Result<Self, SubjectError> {
        // Some clients name the default context.
        let text = text.strip_prefix(":.:").unwrap_or(text);
        if text.is_empty() || text.len() > SUBJECT_NAME_BYTES_MAX || text.contains(char::is_control)
        {
            return Err(SubjectError::Name);
        }
        if text.starts_with(":.") {
            return Err(SubjectError::Context);
        }
        Ok(Self(text.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The topic `T` of the subjects `T-key` and `T-value`. It need not exist.
    pub fn topic(&self) -> Option<TopicName> {
        let topic = (self.0.strip_suffix("-value")).or_else(|| self.0.strip_suffix("-key"))?;
        TopicName::parse(topic).ok()
    }

    /// The topic `T` of a subject `T-RECORD`, as Confluent's `TopicRecordNameStrategy` names it. The name of the record must begin with
    /// a capital letter after its namespace, so that names such as `payments-api` or `shop-common.proto` belong to no topic.
    pub fn topic_of_record(&self) -> Option<TopicName> {
        let (topic, record) = self.0.rsplit_once('-')?;
        // The title of a JSON Schema can have spaces.
        let is_name = record
            .chars()
            .all(|one| one.is_alphanumeric() || "_.$ ".contains(one));
        let short_name = record.rsplit('.').next()?;
        if !is_name || !short_name.starts_with(char::is_uppercase) {
            return None;
        }
        TopicName::parse(topic).ok()
    }

    /// The topic after which this subject is named.
    pub fn owning_topic(&self) -> Option<TopicName> {
        self.topic().or_else(|| self.topic_of_record())
    }

    /// The name after the topic `old` has become `new`. Subjects of other topics, and names that would be too long, stay.
    #[must_use]
    pub fn after_renaming(&self, old: &TopicName, new: &TopicName) -> Self {
        if self.owning_topic().as_ref() != Some(old) {
            return self.clone();
        }
        let suffix = &self.0[old.as_str().len()..];
        Self::parse(&format!("{new}{suffix}")).unwrap_or_else(|_| self.clone())
    }

    pub fn of_keys(topic: &TopicName) -> Self {
        Self(format!("{topic}-key").into())
    }

    pub fn of_values(topic: &TopicName) -> Self {
        Self(format!("{topic}-value").into())
    }
}

impl SchemaId {
    /// Clients keep ids in signed integers.
    pub const MAX: Self = Self(i32::MAX as u32);

    pub const fn new(id: u32) -> Self {
        Self(id)
    }

    pub const fn get(self) -> u32 {
        self.0
    }
}

impl SchemaGuid {
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    pub const fn to_bytes(self) -> [u8; 16] {
        self.0
    }

    pub fn parse(text: &str) -> Result<Self, SubjectError> {
        let digits = text.replace('-', "");
        if digits.len() != 32 || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err(SubjectError::Guid);
        }
        let number = u128::from_str_radix(&digits, 16).map_err(|_| SubjectError::Guid)?;
        Ok(Self(number.to_be_bytes()))
    }
}

impl fmt::Display for SubjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for SchemaGuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, byte) in self.0.iter().enumerate() {
            if matches!(index, 4 | 6 | 8 | 10) {
                f.write_str("-")?;
            }
            write!(f, "{byte:02x}")?;
        }
        Ok(())
    }
}

/// Defines an enum whose values are written as the words of Confluent's registry.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident, $what:literal: $($(#[$variant_doc:meta])* $variant:ident = $word:literal,)*) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)*
        }

        impl $name {
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// Accepts upper and lower case.
            pub fn parse(text: &str) -> Result<Self, SubjectError> {
                let found = Self::ALL.iter().find(|value| value.as_str().eq_ignore_ascii_case(text));
                found.copied().ok_or_else(|| SubjectError::Word {
                    what: $what,
                    found: text.chars().take(64).collect(),
                    expected: [$($word),*].join(", "),
                })
            }

            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)*
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}

words! {
    /// The format of a schema.
    SchemaType, "schema type":
    Avro = "AVRO",
    Protobuf = "PROTOBUF",
    Json = "JSON",
}

words! {
    /// Which compatibility a new version of a subject must have. The transitive levels compare it with all versions, and the
    /// others with the latest one.
    CompatibilityLevel, "compatibility level":
    None = "NONE",
    /// The new schema can read the records of the old one.
    Backward = "BACKWARD",
    BackwardTransitive = "BACKWARD_TRANSITIVE",
    /// The old schema can read the records of the new one.
    Forward = "FORWARD",
    ForwardTransitive = "FORWARD_TRANSITIVE",
    Full = "FULL",
    FullTransitive = "FULL_TRANSITIVE",
}

words! {
    /// Which changes a subject accepts.
    SubjectMode, "mode":
    ReadWrite = "READWRITE",
    ReadOnly = "READONLY",
    /// As the default, it also applies to subjects with a mode of their own.
    ReadOnlyOverride = "READONLY_OVERRIDE",
    /// New versions must come with their ids.
    Import = "IMPORT",
}

impl CompatibilityLevel {
    pub const fn is_backward(self) -> bool {
        !matches!(self, Self::None | Self::Forward | Self::ForwardTransitive)
    }

    pub const fn is_forward(self) -> bool {
        !matches!(self, Self::None | Self::Backward | Self::BackwardTransitive)
    }

    pub const fn is_transitive(self) -> bool {
        matches!(
            self,
            Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive
        )
    }
}

impl SubjectMode {
    pub const fn is_read_only(self) -> bool {
        matches!(self, Self::ReadOnly | Self::ReadOnlyOverride)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guid_round_trips() {
        let text = "00112233-4455-6677-8899-aabbccddeeff";
        assert_eq!(SchemaGuid::parse(text).unwrap().to_string(), text);
        assert!(SchemaGuid::parse("+0112233-4455-6677-8899-aabbccddeeff").is_err());
    }

    #[test]
    fn subject_belongs_to_a_topic_by_its_suffix() {
        let topic = |name| SubjectName::parse(name).unwrap().topic();
        assert_eq!(topic("a-key-value").unwrap().as_str(), "a-key");
        assert_eq!(topic(":.:orders-key").unwrap().as_str(), "orders");
        assert_eq!(topic("shop/order.proto"), None);
        assert_eq!(topic("a b-value"), None);
    }

    #[test]
    fn subject_belongs_to_a_topic_if_it_ends_with_the_name_of_a_record() {
        for (name, expected) in [
            ("orders-shop.Paid", Some("orders")),
            ("orders-eu-Order Placed", Some("orders-eu")),
            ("orders-Paid-value", Some("orders-Paid")),
            ("shop.Paid", None),
            ("payments-api", None),
            ("shop-Common.proto", None),
            ("shop-types/v1.Money", None),
        ] {
            let topic = SubjectName::parse(name).unwrap().owning_topic();
            assert_eq!(topic.as_ref().map(TopicName::as_str), expected, "{name}");
        }
    }

    #[test]
    fn contexts_and_control_characters_are_refused() {
        assert_eq!(SubjectName::parse(":.eu:a"), Err(SubjectError::Context));
        assert_eq!(SubjectName::parse("a\nb"), Err(SubjectError::Name));
    }
}
