//! Writes a payload as JSON.
//!
//! The fields of a message can come in any order, and more than once. So each message is first read into a list of
//! occurrences, which is then sorted by field.

use std::collections::{BTreeMap, HashMap};

use flotilla_json::DecimalSpan;

use super::decimal::Decimal;
use super::scalars;
use super::time::Time;
use super::validate::{malformed, validate};
use crate::error::DecodeError;
use crate::limits::PROTOBUF_JSON_STEPS_MAX;
use crate::table::{Field, Kind, Label, Message, MessageId, Table, WellKnown};
use crate::wire::{Raw, Reader};

/// An occurrence takes memory, so it costs more than a field that is only declared.
const OCCURRENCE_STEPS: usize = 16;

pub(crate) fn to_json(
    table: &Table,
    id: MessageId,
    bytes: &[u8],
    bytes_max: usize,
) -> Result<(String, Vec<DecimalSpan>), DecodeError> {
    // This also bounds the depth.
    validate(table, id, bytes)?;
    let mut writer = Writer {
        table,
        out: String::with_capacity(bytes.len().saturating_mul(2).min(bytes_max)),
        bytes_max,
        steps: 0,
        decimals: Vec::new(),
    };
    writer.value(Kind::Message(id), &[Occurrence::of(Raw::Bytes(bytes))])?;
    Ok((writer.out, writer.decimals))
}

#[derive(Clone, Copy)]
struct Occurrence<'a> {
    field_index: usize,
    value: Raw<'a>,
}

impl<'a> Occurrence<'a> {
    fn of(value: Raw<'a>) -> Self {
        Self {
            field_index: 0,
            value,
        }
    }
}

struct Writer<'t> {
    table: &'t Table,
    out: String,
    bytes_max: usize,
    steps: usize,
    decimals: Vec<DecimalSpan>,
}

impl Writer<'_> {
    /// Writes one value from all its occurrences: those of a message are merged, and otherwise the last one counts.
    fn value(&mut self, kind: Kind, occurrences: &[Occurrence<'_>]) -> Result<(), DecodeError> {
        let value = last(occurrences);
        match kind {
            Kind::Message(id) | Kind::Group(id) | Kind::Map(id) => {
                self.message(self.table.message(id), occurrences)?;
            }
            Kind::Enum(id) => {
                let enumeration = self.table.enumeration(id);
                match enumeration.names.get(&(value.bits() as i32)) {
                    Some(_) if enumeration.is_null() => self.out.push_str("null"),
                    Some(name) => scalars::write_string(&mut self.out, name),
                    None => scalars::write(&mut self.out, kind, value),
                }
            }
            _ => {
                self.check_size(value.bytes().len())?;
                scalars::write(&mut self.out, kind, value);
            }
        }
        self.check_size(0)
    }

    fn message(&mut self, message: &Message, parts: &[Occurrence<'_>]) -> Result<(), DecodeError> {
        let occurrences = self.read(message, parts)?;
        let field = |index| last(of_field(&occurrences, index));
        let time = || Time {
            seconds: field(0).bits() as i64,
            nanos: field(1).bits() as i32,
        };
        let text = match message.well_known {
            Some(WellKnown::Timestamp) => time().timestamp_text(),
            Some(WellKnown::Duration) => time().duration_text(),
            Some(WellKnown::Decimal) => Decimal::text(field(0).bytes(), field(2).bits() as i32),
            Some(WellKnown::Wrapper | WellKnown::Value) => {
                // A `Value` without a member is written like its first one, as null.
                let index = occurrences.last().map_or(0, |last| last.field_index);
                return self.field(
                    message,
                    &message.fields[index],
                    of_field(&occurrences, index),
                );
            }
            None => None,
        };
        let Some(text) = text else {
            return self.object(message, &occurrences);
        };
        let start = self.out.len();
        scalars::write_string(&mut self.out, &text);
        if matches!(message.well_known, Some(WellKnown::Decimal)) {
            let span = start..self.out.len();
            self.decimals.push(DecimalSpan {
                span,
                replacement: text,
            });
        }
        Ok(())
    }

    fn object(
        &mut self,
        message: &Message,
        mut rest: &[Occurrence<'_>],
    ) -> Result<(), DecodeError> {
        self.out.push('{');
        for (index, field) in message.fields.iter().enumerate() {
            let count = rest
                .iter()
                .take_while(|next| next.field_index == index)
                .count();
            let (occurrences, after) = rest.split_at(count);
            rest = after;
            if occurrences.is_empty() && !field.is_always_shown() {
                continue;
            }
            self.separate();
            self.out.extend(["\"", &field.name, "\":"]);
            self.field(message, field, occurrences)?;
        }
        self.out.push('}');
        Ok(())
    }

    fn field(
        &mut self,
        message: &Message,
        field: &Field,
        occurrences: &[Occurrence<'_>],
    ) -> Result<(), DecodeError> {
        match (field.kind, &field.default) {
            (Kind::Map(entry), _) => self.map(entry, occurrences),
            (kind, _) if field.label == Label::Repeated => self.array(message, kind, occurrences),
            (kind, Some(default)) if occurrences.is_empty() => {
                self.value(kind, &[Occurrence::of(default.raw())])
            }
            (kind, _) => self.value(kind, occurrences),
        }
    }

    fn array(
        &mut self,
        message: &Message,
        kind: Kind,
        occurrences: &[Occurrence<'_>],
    ) -> Result<(), DecodeError> {
        self.out.push('[');
        for occurrence in occurrences {
            match occurrence.value {
                Raw::Bytes(packed) if kind.is_numeric() => {
                    let mut reader = Reader::new(packed);
                    while !reader.is_empty() {
                        let value = reader.value(kind.wire_type());
                        let value = value.map_err(|error| malformed(message, error))?;
                        self.separate();
                        self.value(kind, &[Occurrence::of(value)])?;
                    }
                }
                _ => {
                    self.separate();
                    self.value(kind, &[*occurrence])?;
                }
            }
        }
        self.out.push(']');
        self.check_size(0)
    }

    /// The last entry with a key counts.
    fn map(&mut self, entry: MessageId, occurrences: &[Occurrence<'_>]) -> Result<(), DecodeError> {
        let (key_field, value_field) = self.table.map_fields(entry);
        let mut entries = BTreeMap::new();
        let mut keys_bytes = 0;
        for occurrence in occurrences {
            let fields = self.read(self.table.message(entry), &[*occurrence])?;
            let mut key = String::new();
            scalars::write(&mut key, key_field.kind, last(of_field(&fields, 0)));
            let key_bytes = key.len();
            if entries.insert(key, fields).is_none() {
                keys_bytes += key_bytes;
                self.check_size(keys_bytes)?;
            }
        }
        let quote = if key_field.kind == Kind::String {
            ""
        } else {
            "\""
        };
        self.out.push('{');
        for (key, fields) in &entries {
            self.separate();
            self.out.extend([quote, key, quote, ":"]);
            self.value(value_field.kind, of_field(fields, 1))?;
        }
        self.out.push('}');
        self.check_size(0)
    }

    /// The occurrences of the known fields in all parts of a message, sorted by field.
    fn read<'a>(
        &mut self,
        message: &Message,
        parts: &[Occurrence<'a>],
    ) -> Result<Vec<Occurrence<'a>>, DecodeError> {
        self.spend(message.fields.len())?;
        let mut occurrences = Vec::new();
        for part in parts {
            let mut reader = Reader::new(part.value.bytes());
            while !reader.is_empty() {
                let found = reader.field().map_err(|error| malformed(message, error))?;
                if let Some((field_index, _)) = message.field(found.number) {
                    self.spend(OCCURRENCE_STEPS)?;
                    let value = found.value;
                    occurrences.push(Occurrence { field_index, value });
                }
            }
        }
        if !message.oneofs.is_empty() {
            remove_replaced_members(message, &mut occurrences);
        }
        occurrences.sort_by_key(|occurrence| occurrence.field_index);
        Ok(occurrences)
    }

    fn separate(&mut self) {
        if !self.out.ends_with(['{', '[']) {
            self.out.push(',');
        }
    }

    fn spend(&mut self, steps: usize) -> Result<(), DecodeError> {
        self.steps += steps;
        if self.steps > PROTOBUF_JSON_STEPS_MAX {
            return Err(DecodeError::TooManySteps);
        }
        Ok(())
    }

    fn check_size(&self, more_bytes: usize) -> Result<(), DecodeError> {
        if self.out.len() + more_bytes > self.bytes_max {
            let bytes_max = self.bytes_max;
            return Err(DecodeError::JsonTooLarge { bytes_max });
        }
        Ok(())
    }
}

/// A member of a oneof clears all that came before it of the other members.
fn remove_replaced_members(message: &Message, occurrences: &mut Vec<Occurrence<'_>>) {
    // For each oneof, its last member, until another one is met.
    let mut members = HashMap::new();
    occurrences.reverse();
    occurrences.retain(|occurrence| {
        let Label::Oneof(oneof) = message.fields[occurrence.field_index].label else {
            return true;
        };
        let member = members.entry(oneof).or_insert(Some(occurrence.field_index));
        member.take_if(|index| *index != occurrence.field_index);
        member.is_some()
    });
    occurrences.reverse();
}

fn of_field<'s, 'a>(sorted: &'s [Occurrence<'a>], index: usize) -> &'s [Occurrence<'a>] {
    let start = sorted.partition_point(|occurrence| occurrence.field_index < index);
    let end = sorted.partition_point(|occurrence| occurrence.field_index <= index);
    &sorted[start..end]
}

fn last<'a>(occurrences: &[Occurrence<'a>]) -> Raw<'a> {
    occurrences.last().map_or(Raw::ZERO, |last| last.value)
}
