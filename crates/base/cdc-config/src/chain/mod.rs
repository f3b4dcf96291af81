//! The transformations of a connector in their order, and its converters. This is only their description.

mod edit;
mod rows;

pub use self::edit::{CastType, Casts, Edit, FieldPath, FieldSelection, Inserted, InsertedField};
pub use self::rows::{DeletedRows, EventField, RowEvents};
use crate::adjustment::NameAdjustment;
use crate::pattern::Expression;
use crate::renaming::Renaming;

/// `transforms`, `predicates`, `key.converter` and `value.converter`.
#[derive(Clone, Debug)]
pub struct Chain {
    pub steps: Vec<Step>,
    pub converters: Converters,
    /// For the events of an outbox.
    pub outbox_converters: Converters,
}

/// One transformation.
#[derive(Clone, Debug)]
pub struct Step {
    /// Its name in `transforms`.
    pub name: String,
    pub action: Action,
    /// `predicate` and `negate`.
    pub condition: Option<Condition>,
    /// `replace.null.with.default`.
    pub null_is_default: bool,
}

#[derive(Clone, Debug)]
pub enum Action {
    Edit(Side, Edit),
    HeaderFrom(Side, HeaderFields),
    ValueToKey(Vec<FieldPath>),
    InsertHeader {
        name: String,
        value: String,
    },
    DropHeaders(Vec<String>),
    Filter,
    /// `RegexRouter`.
    Rename(Renaming),
    /// `ByLogicalTableRouter`.
    LogicalTable(LogicalTable),
    /// `ExtractNewRecordState`.
    Rows(RowEvents),
    /// The place of the `EventRouter`, which leaves the events of other tables as they are.
    Outbox,
}

/// The part of a record that a transformation works on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Key,
    Value,
}

/// The options of `HeaderFrom`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeaderFields {
    /// Each field with the name of its header.
    pub pairs: Vec<(String, String)>,
    /// `operation=move`.
    pub removes_fields: bool,
}

/// The options of `ByLogicalTableRouter`.
#[derive(Clone, Debug)]
pub struct LogicalTable {
    pub topic: Renaming,
    /// `key.field.name`. `None` with `key.enforce.uniqueness=false`.
    pub key_field: Option<String>,
    /// Makes the value of that field of the former topic.
    pub key_value: Option<Renaming>,
}

#[derive(Clone, Debug)]
pub struct Condition {
    pub predicate: Predicate,
    pub is_negated: bool,
}

#[derive(Clone, Debug)]
pub enum Predicate {
    TopicNameMatches(Expression),
    HasHeaderKey(String),
    RecordIsTombstone,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Converters {
    pub key: Converter,
    pub value: Converter,
}

/// How a key or a value becomes bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Converter {
    Json {
        has_schema: bool,
        null_is_default: bool,
    },
    /// Confluent's `AvroConverter`.
    Avro(AvroOptions),
    /// `StringConverter`: as Java prints the value.
    Text,
    /// `ByteArrayConverter`.
    Bytes,
    /// Text and bytes as they are, and everything else as JSON.
    Plain { null_is_default: bool },
}

/// How keys or values become Avro.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AvroOptions {
    /// `connect.meta.data`: schemas have properties such as `connect.name`.
    pub has_metadata: bool,
    /// The opposite of `ignore.default.for.nullables`.
    pub null_is_default: bool,
    /// `schema.name.adjustment.mode`. Avro allows no other names, so `none` counts as `avro`.
    pub schema_names: NameAdjustment,
}

impl Converter {
    pub fn avro(self) -> Option<AvroOptions> {
        match self {
            Self::Avro(options) => Some(options),
            _ => None,
        }
    }
}

impl Chain {
    /// The steps that apply to the events of a topic, unless these are tombstones, and the topic in which they end. `None` if
    /// that depends on their headers.
    pub fn trace(&self, topic: &str) -> Option<(Vec<&Step>, String)> {
        let (mut applied, mut topic) = (Vec::new(), topic.to_owned());
        for step in &self.steps {
            if let Some(condition) = &step.condition {
                let holds = match &condition.predicate {
                    Predicate::TopicNameMatches(expression) => expression.matches(&topic),
                    Predicate::RecordIsTombstone => false,
                    Predicate::HasHeaderKey(_) => return None,
                };
                if holds == condition.is_negated {
                    continue;
                }
            }
            if let Some(renaming) = step.action.renaming() {
                topic = renaming.apply(&topic);
            }
            applied.push(step);
        }
        Some((applied, topic))
    }

    /// The steps before the event router, and those after it.
    pub fn around_outbox(&self) -> (&[Step], &[Step]) {
        let is_router = |step: &Step| matches!(step.action, Action::Outbox);
        let place = self.steps.iter().position(is_router);
        self.steps.split_at(place.unwrap_or(self.steps.len()))
    }
}

impl Action {
    /// How it renames topics.
    pub fn renaming(&self) -> Option<&Renaming> {
        match self {
            Self::Rename(topic) | Self::LogicalTable(LogicalTable { topic, .. }) => Some(topic),
            _ => None,
        }
    }

    /// Whether it needs the fields of this part of the events of an outbox.
    pub fn reads(&self, side: Side) -> bool {
        match self {
            Self::Edit(own, _) | Self::HeaderFrom(own, _) => *own == side,
            Self::ValueToKey(_) => true,
            Self::LogicalTable(table) => side == Side::Key && table.key_field.is_some(),
            _ => false,
        }
    }

    /// Whether it needs the fields of this part of the events of a table, or changes their schema.
    pub fn touches(&self, side: Side) -> bool {
        match self {
            Self::LogicalTable(_) => true,
            Self::Rows(_) => side == Side::Value,
            _ => self.reads(side),
        }
    }

    /// Whether it can keep the content of a column out of this part of records.
    pub fn may_hide(&self, side: Side) -> bool {
        match self {
            Self::Edit(own, edit) => *own == side && edit.may_hide(),
            Self::HeaderFrom(own, fields) => *own == side && fields.removes_fields,
            Self::ValueToKey(_) => side == Side::Key,
            Self::Filter => true,
            _ => false,
        }
    }
}
