//! Checks a payload against its message, in time that is proportional to its size.
//!
//! Unknown fields are valid. A known field with another wire type is not: a reader would skip it in silence.

use crate::error::{DecodeError, WireError};
use crate::limits::PROTOBUF_PAYLOAD_DEPTH_MAX;
use crate::table::{Kind, Label, Message, MessageId, Table};
use crate::wire::{Reader, WireType};

pub(crate) fn validate(table: &Table, id: MessageId, bytes: &[u8]) -> Result<(), DecodeError> {
    check_message(table, table.message(id), bytes, 0)
}

fn check_message(
    table: &Table,
    message: &Message,
    bytes: &[u8],
    depth: usize,
) -> Result<(), DecodeError> {
    if depth > PROTOBUF_PAYLOAD_DEPTH_MAX {
        return Err(DecodeError::TooDeep);
    }
    // This allocates only for a message with required fields.
    let mut is_present = vec![false; message.required.len()];
    let mut reader = Reader::new(bytes);
    while !reader.is_empty() {
        let found = reader.field().map_err(|error| malformed(message, error))?;
        let Some((index, field)) = message.field(found.number) else {
            continue;
        };
        let content = found.value.bytes();
        if found.wire_type != field.kind.wire_type() {
            let can_be_packed = field.label == Label::Repeated && field.kind.is_numeric();
            if !can_be_packed || found.wire_type != WireType::Delimited {
                let field = message.full_name_of(field);
                return Err(DecodeError::WireType { field });
            }
            check_packed(field.kind, content).map_err(|error| malformed(message, error))?;
        }
        match field.kind {
            Kind::String if !content.is_ascii() && str::from_utf8(content).is_err() => {
                let field = message.full_name_of(field);
                return Err(DecodeError::NotUtf8 { field });
            }
            Kind::Message(id) | Kind::Group(id) | Kind::Map(id) => {
                check_message(table, table.message(id), content, depth + 1)?;
            }
            _ => {}
        }
        if field.label == Label::Required
            && let Ok(position) = message.required.binary_search(&index)
        {
            is_present[position] = true;
        }
    }
    match is_present.iter().position(|is_present| !is_present) {
        Some(position) => Err(DecodeError::MissingField {
            field: message.full_name_of(&message.fields[message.required[position]]),
        }),
        None => Ok(()),
    }
}

fn check_packed(kind: Kind, bytes: &[u8]) -> Result<(), WireError> {
    let wire_type = kind.wire_type();
    let mut reader = Reader::new(bytes);
    while !reader.is_empty() {
        reader.value(wire_type)?;
    }
    Ok(())
}

#[cold]
pub(super) fn malformed(message: &Message, error: WireError) -> DecodeError {
    DecodeError::Malformed {
        message: message.full_name.clone(),
        error,
    }
}
