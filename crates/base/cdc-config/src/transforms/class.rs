//! The classes of transformations, and the names of their options.

use crate::chain::Side;

const KAFKA_PACKAGE: &str = "org.apache.kafka.connect.transforms";

/// The transformations that only a [`Chain`](crate::Chain) has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Cast(Side),
    DropHeaders,
    ExtractField(Side),
    Filter,
    Flatten(Side),
    HeaderFrom(Side),
    HoistField(Side),
    InsertField(Side),
    InsertHeader,
    LogicalTableRouter,
    MaskField(Side),
    ReplaceField(Side),
    ValueToKey,
}

impl Class {
    /// Other packages have classes with the same names and other effects, such as Debezium's `Filter`.
    pub(super) fn of(class: &str) -> Option<Self> {
        let (package, name) = class.rsplit_once('.').unwrap_or((KAFKA_PACKAGE, class));
        if matches!(name, "ByLogicalTableRouter" | "ToLogicalTopicRouter") {
            return Some(Self::LogicalTableRouter);
        }
        if package != KAFKA_PACKAGE {
            return None;
        }
        let (name, side) = match name.split_once('$') {
            Some((name, "Key")) => (name, Some(Side::Key)),
            Some((name, "Value")) => (name, Some(Side::Value)),
            _ => (name, None),
        };
        Some(match (name, side) {
            ("Cast", Some(side)) => Self::Cast(side),
            ("DropHeaders", None) => Self::DropHeaders,
            ("ExtractField", Some(side)) => Self::ExtractField(side),
            ("Filter", None) => Self::Filter,
            ("Flatten", Some(side)) => Self::Flatten(side),
            ("HeaderFrom", Some(side)) => Self::HeaderFrom(side),
            ("HoistField", Some(side)) => Self::HoistField(side),
            ("InsertField", Some(side)) => Self::InsertField(side),
            ("InsertHeader", None) => Self::InsertHeader,
            ("MaskField", Some(side)) => Self::MaskField(side),
            ("ReplaceField", Some(side)) => Self::ReplaceField(side),
            ("ValueToKey", None) => Self::ValueToKey,
            _ => return None,
        })
    }

    /// Why a class is refused.
    pub(super) fn refusal(class: &str) -> String {
        if Self::of(&format!("{class}$Value")).is_some() {
            return format!(
                "`{class}` needs `$Key` or `$Value` at its end; a shell removes them from text in double quotes"
            );
        }
        format!(
            "`{class}` is not supported. Supported are Kafka Connect's Cast, DropHeaders, ExtractField, Filter, Flatten, \
             HeaderFrom, HoistField, InsertField, InsertHeader, MaskField, RegexRouter, ReplaceField and ValueToKey, and \
             Debezium's ByLogicalTableRouter, EventRouter and ExtractNewRecordState"
        )
    }

    /// Apart from `type`, `predicate` and `negate`.
    pub(super) fn options(self) -> &'static [&'static str] {
        const NULLS: &str = "replace.null.with.default";
        match self {
            Self::Cast(_) => &["spec", NULLS],
            Self::DropHeaders => &["headers"],
            Self::ExtractField(_) => &["field", "field.syntax.version", NULLS],
            Self::Filter => &[],
            Self::Flatten(_) => &["delimiter"],
            Self::HeaderFrom(_) => &["fields", "headers", "operation", NULLS],
            Self::HoistField(_) => &["field"],
            Self::InsertField(_) => &[
                "offset.field",
                "partition.field",
                "static.field",
                "static.value",
                "timestamp.field",
                "topic.field",
                NULLS,
            ],
            Self::InsertHeader => &["header", "value.literal"],
            Self::LogicalTableRouter => &[
                "key.enforce.uniqueness",
                "key.field.name",
                "key.field.regex",
                "key.field.replacement",
                "logical.destination.cache.size",
                "logical.table.cache.size",
                "topic.regex",
                "topic.replacement",
            ],
            Self::MaskField(_) => &["fields", "replacement", NULLS],
            Self::ReplaceField(_) => &[
                "blacklist",
                "exclude",
                "include",
                "renames",
                "whitelist",
                NULLS,
            ],
            Self::ValueToKey => &["fields", "field.syntax.version", NULLS],
        }
    }
}
