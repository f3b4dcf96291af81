//! The messages that have their own form in JSON.

use super::{Kind, Label, Message, Table};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WellKnown {
    Timestamp,
    Duration,
    Decimal,
    /// A message that stands for its only field: the wrappers of scalars, `Struct` and `ListValue`.
    Wrapper,
    /// `google.protobuf.Value`, which stands for the member of its oneof.
    Value,
}

const TIME_FIELDS: &str = "int64 1; int32 2; ";
const VALUE_FIELDS: &str = "google.protobuf.NullValue 1; double 2; string 3; bool 4; google.protobuf.Struct 5; google.protobuf.ListValue 6; ";

impl WellKnown {
    /// A schema can declare other fields under the same name. Such a message is an ordinary one.
    pub(super) fn of(table: &Table, message: &Message) -> Option<Self> {
        let (well_known, expected) = match message.full_name.as_str() {
            "confluent.type.Decimal" => (Self::Decimal, "bytes 1; uint32 2; int32 3; "),
            name => match name.strip_prefix("google.protobuf.")? {
                "Timestamp" => (Self::Timestamp, TIME_FIELDS),
                "Duration" => (Self::Duration, TIME_FIELDS),
                "Value" => (Self::Value, VALUE_FIELDS),
                "Struct" => (
                    Self::Wrapper,
                    "repeated map<string, google.protobuf.Value> 1; ",
                ),
                "ListValue" => (Self::Wrapper, "repeated google.protobuf.Value 1; "),
                "DoubleValue" => (Self::Wrapper, "double 1; "),
                "FloatValue" => (Self::Wrapper, "float 1; "),
                "Int64Value" => (Self::Wrapper, "int64 1; "),
                "UInt64Value" => (Self::Wrapper, "uint64 1; "),
                "Int32Value" => (Self::Wrapper, "int32 1; "),
                "UInt32Value" => (Self::Wrapper, "uint32 1; "),
                "BoolValue" => (Self::Wrapper, "bool 1; "),
                "StringValue" => (Self::Wrapper, "string 1; "),
                "BytesValue" => (Self::Wrapper, "bytes 1; "),
                _ => return None,
            },
        };
        let mut fields = String::new();
        for field in &message.fields {
            let label = match field.label {
                Label::Repeated => "repeated ",
                Label::Required => "required ",
                _ => "",
            };
            fields += &format!("{label}{} {}; ", table.kind_name(field.kind), field.number);
        }
        (fields == expected).then_some(well_known)
    }

    /// Whether `null` is a value of this kind, instead of the absence of a value.
    pub(crate) fn takes_null(table: &Table, kind: Kind) -> bool {
        match kind {
            Kind::Message(id) => table.message(id).well_known == Some(Self::Value),
            Kind::Enum(id) => table.enumeration(id).is_null(),
            _ => false,
        }
    }
}
