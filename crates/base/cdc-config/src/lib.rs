//! The configuration of connectors: properties as text, and the settings that they stand for.
//!
//! The names of the properties are those of Debezium's connector for PostgreSQL and of Kafka Connect, so that their files
//! can be used as they are. Settings that these do not have are listed in the documentation with the others.
//!
//! This crate is deterministic and does not know what a connector does with its settings.

mod adjustment;
mod avro;
mod chain;
mod check;
mod columns;
mod converters;
mod copies;
mod copy_properties;
mod database;
mod expressions;
mod file;
mod gaps;
mod lifecycle;
pub mod limits;
mod look_ahead;
mod message;
mod names;
mod outbox;
mod parse;
#[cfg(test)]
mod parse_test;
mod passwords;
mod pattern;
mod placeholders;
mod properties;
mod property;
mod reader;
mod renaming;
mod secrets;
mod settings;
mod stored;
mod syntax;
mod topic_patterns;
mod topics;
mod transforms;
mod verification;

use std::collections::BTreeMap;

pub use adjustment::{NameAdjustment, is_avro_name};
pub use chain::{
    Action, AvroOptions, CastType, Casts, Chain, Condition, Converter, Converters, DeletedRows,
    Edit, EventField, FieldPath, FieldSelection, HeaderFields, Inserted, InsertedField,
    LogicalTable, Predicate, RowEvents, Side, Step,
};
pub use check::{PropertyReport, check, documentation};
pub use copies::{Copies, enclosable_sql, is_select};
pub use file::{ConnectorFile, ConnectorFileError, InitialState, PropertyChanges};
pub use gaps::{GapAction, GapHandling, RemovedPartitions};
pub use message::{PropertyErrors, PropertyMessage};
pub use parse::Parsed;
pub use pattern::{Expression, NamePattern};
pub use placeholders::{Placeholder, PlaceholderSource, placeholders, substitute};
pub use property::{Generation, Importance, Property, PropertyGroup, PropertyKind, Support};
pub use renaming::Renaming;
pub use secrets::{HIDDEN, holds_secret, is_secret, shown};
pub use settings::{
    AvroSettings, BinaryMode, ColumnMask, ColumnRule, ConnectorSettings, CopyMode, Database,
    DatabaseHost, DecimalMode, EventFormat, HashedNames, HstoreMode, IntervalMode, KeyColumns,
    Lifecycle, MessageSelection, OnError, OnInvalidOperation, Operation, Outbox, OutboxField,
    OutboxForm, OutboxPlacement, PlainName, PublicationMode, RetainedLog, RetainedLogAction,
    Selection, TargetServer, TimeMode, TlsMode, TopicNames, ValueModes,
};
pub use syntax::{SyntaxError, parse_properties};
pub use topic_patterns::TopicPatterns;
pub use topics::valid as valid_topic_name;
pub use verification::VerifySettings;

/// Properties as the user wrote them, with the names of Debezium and Kafka Connect.
pub type Properties = BTreeMap<String, String>;
