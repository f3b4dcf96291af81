//! Whether a reader's schema can read what a writer's schema wrote, by the rules of Confluent's registry.
//!
//! Messages are matched by name and fields by number. Enums, options, extensions and services never matter.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::limits::PROTOBUF_INCOMPATIBILITIES_MAX;
use crate::table::{Field, Kind, Label, Message, MessageId, Table};

/// One reason why a reader cannot read a writer's records. A `field` has its full name and its number.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Incompatibility {
    #[error(
        "PACKAGE_CHANGED: the package is {writer:?} for the writer and {reader:?} for the reader; keep the package"
    )]
    PackageChanged { reader: String, writer: String },
    #[error(
        "MESSAGE_REMOVED: the reader lacks the writer's message {message}; keep the message in both schemas"
    )]
    MessageRemoved { message: String },
    #[error(
        "{rule}: the field {field} is {writer} for the writer and {reader} for the reader; keep its type, or add a field with a new number"
    )]
    TypeChanged {
        /// Confluent's name for the difference.
        rule: &'static str,
        field: String,
        reader: String,
        writer: String,
    },
    #[error(
        "FIELD_NUMERIC_LABEL_CHANGED: the numeric field {field} is {writer} for the writer and {reader} for the reader; keep its label, or add a field with a new number"
    )]
    LabelChanged {
        field: String,
        reader: &'static str,
        writer: &'static str,
    },
    #[error(
        "REQUIRED_FIELD_ADDED: the reader requires the field {field}, which the writer lacks; make it optional"
    )]
    RequiredFieldAdded { field: String },
    #[error(
        "REQUIRED_FIELD_REMOVED: the reader lacks the writer's required field {field}; keep the field"
    )]
    RequiredFieldRemoved { field: String },
    #[error(
        "ONEOF_FIELD_REMOVED: the reader lacks the field {field} of the writer's oneof {oneof}; keep the field, and mark it as deprecated"
    )]
    OneofFieldRemoved { field: String, oneof: String },
    #[error(
        "MULTIPLE_FIELDS_MOVED_TO_ONEOF: the reader's oneof {oneof} has several fields that the writer can set together; give them new numbers, or keep them outside of the oneof"
    )]
    FieldsMovedToOneof { oneof: String },
    #[error(
        "FIELD_MOVED_TO_EXISTING_ONEOF: the reader's oneof {oneof} has a field that the writer can set together with its other fields; give it a new number, or keep it outside of the oneof"
    )]
    FieldMovedToExistingOneof { oneof: String },
}

/// Each message of the writer is compared at most once with each message of the reader that has its name.
pub(crate) fn incompatibilities(reader: &Table, writer: &Table) -> Vec<Incompatibility> {
    let mut comparison = Comparison {
        reader,
        writer,
        pending: Vec::new(),
        visited: HashSet::new(),
        found: Vec::new(),
    };
    if reader.package != writer.package {
        comparison.report(Incompatibility::PackageChanged {
            reader: reader.package.clone(),
            writer: writer.package.clone(),
        });
    }
    comparison.declared_messages(&reader.top_level, &writer.top_level);
    let mut index = 0;
    while let Some(&(reader_id, writer_id)) = comparison.pending.get(index) {
        comparison.message(reader.message(reader_id), writer.message(writer_id));
        index += 1;
    }
    comparison.found
}

struct Comparison<'a> {
    reader: &'a Table,
    writer: &'a Table,
    /// The reader's and the writer's message of each pair to compare.
    pending: Vec<(MessageId, MessageId)>,
    visited: HashSet<(MessageId, MessageId)>,
    found: Vec<Incompatibility>,
}

/// The fields of the writer that are in one oneof of the reader.
#[derive(Default)]
struct Members {
    plain_count: usize,
    writer_oneofs: HashSet<usize>,
}

impl Comparison<'_> {
    fn declared_messages(&mut self, readers: &[MessageId], writers: &[MessageId]) {
        let table = self.reader;
        let by_name: HashMap<_, _> = readers
            .iter()
            .map(|id| (&table.message(*id).local_name, *id))
            .collect();
        for &writer_id in writers {
            let writer = self.writer.message(writer_id);
            if writer.is_map_entry {
                continue;
            }
            match by_name.get(&writer.local_name) {
                Some(&reader_id) => self.schedule(reader_id, writer_id),
                None => self.report(Incompatibility::MessageRemoved {
                    message: writer.full_name.clone(),
                }),
            }
        }
    }

    fn message(&mut self, reader: &Message, writer: &Message) {
        let surviving_oneofs = surviving_oneofs(reader, writer);
        for written in writer.fields.iter().filter(|field| !field.is_extension) {
            let field = || describe(writer, written);
            match (declared_field(reader, written.number), written.label) {
                (Some(read), _) => self.field(reader, read, written),
                (None, Label::Required) => {
                    self.report(Incompatibility::RequiredFieldRemoved { field: field() })
                }
                (None, Label::Oneof(oneof)) if surviving_oneofs.contains(&oneof) => {
                    self.report(Incompatibility::OneofFieldRemoved {
                        field: field(),
                        oneof: writer.oneofs[oneof].clone(),
                    });
                }
                (None, _) => {}
            }
        }
        for read in reader.required.iter().map(|index| &reader.fields[*index]) {
            if declared_field(writer, read.number).is_none() {
                let field = describe(reader, read);
                self.report(Incompatibility::RequiredFieldAdded { field });
            }
        }
        self.oneofs(reader, writer);
        self.declared_messages(&reader.nested, &writer.nested);
    }

    /// The fields of a oneof must have excluded one another for the writer too.
    fn oneofs(&mut self, reader: &Message, writer: &Message) {
        let mut oneofs = BTreeMap::<usize, Members>::new();
        for read in &reader.fields {
            if let Label::Oneof(oneof) = read.label
                && let Some(written) = declared_field(writer, read.number)
            {
                let members = oneofs.entry(oneof).or_default();
                if let Label::Oneof(writer_oneof) = written.label {
                    members.writer_oneofs.insert(writer_oneof);
                } else {
                    members.plain_count += 1;
                }
            }
        }
        for (index, members) in oneofs {
            let oneof = format!("{}.{}", reader.full_name, reader.oneofs[index]);
            if members.plain_count > 1 {
                self.report(Incompatibility::FieldsMovedToOneof { oneof });
            } else if members.plain_count + members.writer_oneofs.len() > 1 {
                self.report(Incompatibility::FieldMovedToExistingOneof { oneof });
            }
        }
    }

    fn field(&mut self, message: &Message, read: &Field, written: &Field) {
        if let Some(rule) = self.broken_rule(read.kind, written.kind) {
            self.report(Incompatibility::TypeChanged {
                rule,
                field: describe(message, read),
                reader: self.reader.kind_name(read.kind),
                writer: self.writer.kind_name(written.kind),
            });
        } else if let (Some(reader), Some(writer)) = (keyword(read.label), keyword(written.label))
            && reader != writer
            && read.kind.is_numeric()
        {
            let field = describe(message, read);
            self.report(Incompatibility::LabelChanged {
                field,
                reader,
                writer,
            });
        }
    }

    fn broken_rule(&mut self, read: Kind, written: Kind) -> Option<&'static str> {
        match (read, written) {
            (Kind::Map(reader), Kind::Map(writer)) => {
                let (reader_key, reader_value) = self.reader.map_fields(reader);
                let (writer_key, writer_value) = self.writer.map_fields(writer);
                self.broken_rule(reader_key.kind, writer_key.kind)
                    .or_else(|| self.broken_rule(reader_value.kind, writer_value.kind))
            }
            (Kind::Message(reader), Kind::Message(writer))
            | (Kind::Group(reader), Kind::Group(writer)) => {
                if self.reader.message(reader).local_name != self.writer.message(writer).local_name
                {
                    return Some("FIELD_NAMED_TYPE_CHANGED");
                }
                self.schedule(reader, writer);
                None
            }
            _ => match (scalar_group(read), scalar_group(written)) {
                (Some(reader), Some(writer)) if reader == writer => None,
                (Some(_), Some(_)) => Some("FIELD_SCALAR_KIND_CHANGED"),
                _ => Some("FIELD_KIND_CHANGED"),
            },
        }
    }

    fn schedule(&mut self, reader: MessageId, writer: MessageId) {
        if self.visited.insert((reader, writer)) {
            self.pending.push((reader, writer));
        }
    }

    fn report(&mut self, incompatibility: Incompatibility) {
        if self.found.len() < PROTOBUF_INCOMPATIBILITIES_MAX {
            self.found.push(incompatibility);
        }
    }
}

/// The writer's oneofs of which the reader has the name or a field. To remove a whole oneof is allowed.
fn surviving_oneofs(reader: &Message, writer: &Message) -> HashSet<usize> {
    let names: HashSet<_> = reader.oneofs.iter().collect();
    let mut surviving = HashSet::new();
    for field in &writer.fields {
        if let Label::Oneof(oneof) = field.label
            && (names.contains(&writer.oneofs[oneof])
                || declared_field(reader, field.number).is_some())
        {
            surviving.insert(oneof);
        }
    }
    surviving
}

fn declared_field(message: &Message, number: u32) -> Option<&Field> {
    let (_, field) = message.field(number)?;
    (!field.is_extension).then_some(field)
}

fn describe(message: &Message, field: &Field) -> String {
    format!("{} = {}", message.full_name_of(field), field.number)
}

/// Labels are compared only if both are written.
fn keyword(label: Label) -> Option<&'static str> {
    match label {
        Label::Optional => Some("optional"),
        Label::Required => Some("required"),
        Label::Repeated => Some("repeated"),
        Label::Implicit | Label::Oneof(_) => None,
    }
}

/// One kind for all the scalars that can read one another.
fn scalar_group(kind: Kind) -> Option<Kind> {
    match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => {
            Some(Kind::Int64)
        }
        Kind::Sint32 | Kind::Sint64 => Some(Kind::Sint64),
        Kind::Fixed32 | Kind::Sfixed32 => Some(Kind::Fixed32),
        Kind::Fixed64 | Kind::Sfixed64 => Some(Kind::Fixed64),
        Kind::String | Kind::Bytes => Some(Kind::Bytes),
        Kind::Float | Kind::Double => Some(kind),
        Kind::Message(_) | Kind::Group(_) | Kind::Map(_) => None,
    }
}
