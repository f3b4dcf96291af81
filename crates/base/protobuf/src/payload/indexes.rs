//! Message indexes: the path to the message of a payload within its file.
//!
//! They are a count and that many indexes, all as zigzag varints. A count of 0 stands for the first message.
//!
//! Serializers disagree on the entries of maps among nested messages. Those for Python, Go and .NET count them.
//! The one for Java counts the messages in a text: there it sees explicit entries, but not `map<…>` or groups.
//! So indexes can have two meanings, and then only the payload can exclude one.

use std::fmt::Write;

use super::validate::validate;
use crate::error::{DecodeError, EncodeError};
use crate::limits::PROTOBUF_SCHEMA_DEPTH_MAX;
use crate::table::{Message, MessageId, Table};
use crate::wire::{Reader, unzigzag, write_varint, zigzag};

/// What indexes stand for.
#[derive(Clone, Copy)]
enum Meaning {
    One(MessageId),
    /// With and without the messages of maps and groups counted.
    Two(MessageId, MessageId),
}

/// Splits what follows the schema id into the encoded message indexes and the message.
pub fn split_indexes(body: &[u8]) -> Result<(&[u8], &[u8]), DecodeError> {
    let mut reader = Reader::new(body);
    read(&mut reader, &mut [0; PROTOBUF_SCHEMA_DEPTH_MAX])?;
    Ok(body.split_at(body.len() - reader.rest().len()))
}

/// Validates a payload as the message that encoded indexes select.
pub(crate) fn validate_selected(
    table: &Table,
    encoded: &[u8],
    payload: &[u8],
) -> Result<(), DecodeError> {
    match read_meaning(table, encoded)? {
        Meaning::One(id) => validate(table, id, payload),
        Meaning::Two(first, second) => {
            // It is valid, whichever of the two it is.
            if validate(table, first, payload).is_ok() && validate(table, second, payload).is_ok() {
                return Ok(());
            }
            choose(table, first, second, payload).map(drop)
        }
    }
}

/// The message of a payload with these encoded indexes.
pub(crate) fn find(
    table: &Table,
    encoded: &[u8],
    payload: &[u8],
) -> Result<MessageId, DecodeError> {
    match read_meaning(table, encoded)? {
        Meaning::One(id) => Ok(id),
        Meaning::Two(first, second) => choose(table, first, second, payload),
    }
}

/// A message by its name, with or without the package, and its encoded indexes.
pub(crate) fn find_by_name(table: &Table, name: &str) -> Result<(MessageId, Vec<u8>), EncodeError> {
    let full_name = name.strip_prefix('.').unwrap_or(name);
    let in_package = full_name.strip_prefix(&format!("{}.", table.package));
    let mut local_names = in_package.into_iter().chain([full_name]);
    let found = local_names.find_map(|local_name| find_by_local_name(table, local_name));
    let Some((id, indexes)) = found else {
        let name = name.to_owned();
        return Err(EncodeError::UnknownMessage { name });
    };
    if let Some(Meaning::Two(_, other)) = meaning(table, &indexes) {
        return Err(EncodeError::AmbiguousMessage {
            name: table.message(id).full_name.clone(),
            other: table.message(other).full_name.clone(),
        });
    }
    Ok((id, encode(&indexes)))
}

/// A line for each message of the file, with its index among all messages and among those that the text declares.
pub(crate) fn describe(table: &Table) -> String {
    let mut lines = String::new();
    let mut scopes = vec![&table.top_level];
    while let Some(scope) = scopes.pop() {
        let mut declared = 0;
        for (index, id) in scope.iter().enumerate() {
            let message = table.message(*id);
            if !message.is_map_entry {
                let name = &message.full_name;
                writeln!(lines, "{name} {index} {declared}").expect("a string accepts every write");
                scopes.push(&message.nested);
            }
            declared += usize::from(!message.is_implicit);
        }
    }
    lines
}

fn find_by_local_name(table: &Table, name: &str) -> Option<(MessageId, Vec<usize>)> {
    let mut candidates = &table.top_level;
    let mut indexes = Vec::new();
    let mut found = None;
    for part in name.split('.') {
        let has_name = |id: &MessageId| {
            let message = table.message(*id);
            !message.is_map_entry && message.local_name.rsplit('.').next() == Some(part)
        };
        let index = candidates.iter().position(has_name)?;
        let id = candidates[index];
        indexes.push(index);
        found = Some(id);
        candidates = &table.message(id).nested;
    }
    Some((found?, indexes))
}

pub(crate) fn encode(indexes: &[usize]) -> Vec<u8> {
    if indexes == [0] {
        return vec![0];
    }
    let mut encoded = Vec::new();
    for number in [indexes.len()].iter().chain(indexes) {
        write_varint(&mut encoded, zigzag(*number as i64));
    }
    encoded
}

fn read<'a>(
    reader: &mut Reader<'_>,
    buffer: &'a mut [usize; PROTOBUF_SCHEMA_DEPTH_MAX],
) -> Result<&'a [usize], DecodeError> {
    let mut number = || {
        let bits = reader.varint().map_err(|_| DecodeError::MalformedIndexes)?;
        usize::try_from(unzigzag(bits)).map_err(|_| DecodeError::MalformedIndexes)
    };
    let count = number()?;
    if count == 0 {
        return Ok(&[0]);
    }
    let indexes = buffer
        .get_mut(..count)
        .ok_or(DecodeError::MalformedIndexes)?;
    for index in indexes.iter_mut() {
        *index = number()?;
    }
    Ok(indexes)
}

/// No bytes at all select the first message.
fn read_meaning(table: &Table, encoded: &[u8]) -> Result<Meaning, DecodeError> {
    let mut buffer = [0; PROTOBUF_SCHEMA_DEPTH_MAX];
    let mut reader = Reader::new(if encoded.is_empty() { &[0] } else { encoded });
    let indexes = read(&mut reader, &mut buffer)?;
    if !reader.is_empty() {
        return Err(DecodeError::MalformedIndexes);
    }
    meaning(table, indexes).ok_or_else(|| DecodeError::UnknownMessage {
        indexes: indexes.to_vec(),
    })
}

fn meaning(table: &Table, indexes: &[usize]) -> Option<Meaning> {
    // The top level has no maps.
    if let [index] = indexes {
        return table.top_level.get(*index).copied().map(Meaning::One);
    }
    let by_descriptor = follow(table, indexes, |_| true);
    let by_text = follow(table, indexes, |message| !message.is_implicit);
    match (by_descriptor, by_text) {
        (Some(first), Some(second)) if first != second => Some(Meaning::Two(first, second)),
        (Some(id), _) | (None, Some(id)) => Some(Meaning::One(id)),
        // A serializer for Java that normalizes schemas also skips explicit entries.
        (None, None) => follow(table, indexes, |message| !message.is_map_entry).map(Meaning::One),
    }
}

/// A record is never the entry of a map.
fn follow(table: &Table, indexes: &[usize], is_counted: fn(&Message) -> bool) -> Option<MessageId> {
    let mut candidates = &table.top_level;
    let mut found = None;
    for &index in indexes {
        let mut counted = candidates
            .iter()
            .filter(|id| is_counted(table.message(**id)));
        let id = *counted.nth(index)?;
        if table.message(id).is_map_entry {
            return None;
        }
        found = Some(id);
        candidates = &table.message(id).nested;
    }
    found
}

/// The message for which the payload is valid, if it is invalid for the other one.
fn choose(
    table: &Table,
    first: MessageId,
    second: MessageId,
    payload: &[u8],
) -> Result<MessageId, DecodeError> {
    let valid = match (
        validate(table, first, payload),
        validate(table, second, payload),
    ) {
        (Err(error), Err(_)) => return Err(error),
        (Ok(()), Err(_)) => Some(first),
        (Err(_), Ok(())) => Some(second),
        (Ok(()), Ok(())) => None,
    };
    // Unknown fields are valid, so an invalid record of the other message could pass with them.
    match valid {
        Some(id) if has_only_known_fields(table.message(id), payload) => Ok(id),
        _ => Err(DecodeError::AmbiguousMessage {
            first: table.message(first).full_name.clone(),
            second: table.message(second).full_name.clone(),
        }),
    }
}

fn has_only_known_fields(message: &Message, payload: &[u8]) -> bool {
    let mut reader = Reader::new(payload);
    while !reader.is_empty() {
        if !reader
            .field()
            .is_ok_and(|found| message.field(found.number).is_some())
        {
            return false;
        }
    }
    true
}
