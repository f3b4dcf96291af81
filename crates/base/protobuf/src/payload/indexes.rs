//! Message indexes: the path to the message of a payload within its file.
//!
//! They are a count and that many indexes, all as zigzag varints. A count of 0 stands for the first message.

use crate::error::DecodeError;
use crate::limits::PROTOBUF_SCHEMA_DEPTH_MAX;
use crate::table::{MessageId, Table};
use crate::wire::{Reader, unzigzag, write_varint, zigzag};

/// Splits what follows the schema id into the encoded message indexes and the message.
pub fn split_indexes(body: &[u8]) -> Result<(&[u8], &[u8]), DecodeError> {
    let mut reader = Reader::new(body);
    read(&mut reader, &mut [0; PROTOBUF_SCHEMA_DEPTH_MAX])?;
    Ok(body.split_at(body.len() - reader.rest().len()))
}

/// The message that encoded indexes select. No bytes at all select the first message.
pub(crate) fn find(table: &Table, encoded: &[u8]) -> Result<MessageId, DecodeError> {
    let mut buffer = [0; PROTOBUF_SCHEMA_DEPTH_MAX];
    let mut reader = Reader::new(if encoded.is_empty() { &[0] } else { encoded });
    let indexes = read(&mut reader, &mut buffer)?;
    if !reader.is_empty() {
        return Err(DecodeError::MalformedIndexes);
    }
    follow(table, indexes).ok_or_else(|| DecodeError::UnknownMessage {
        indexes: indexes.to_vec(),
    })
}

/// A message by its name, with or without the package, and its encoded indexes.
pub(crate) fn find_by_name(table: &Table, name: &str) -> Option<(MessageId, Vec<u8>)> {
    let name = name.strip_prefix('.').unwrap_or(name);
    let in_package = name.strip_prefix(&format!("{}.", table.package));
    let mut local_names = in_package.into_iter().chain([name]);
    local_names.find_map(|local_name| find_by_local_name(table, local_name))
}

fn find_by_local_name(table: &Table, name: &str) -> Option<(MessageId, Vec<u8>)> {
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
    Some((found?, encode(&indexes)))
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

fn follow(table: &Table, indexes: &[usize]) -> Option<MessageId> {
    let mut candidates = &table.top_level;
    let mut found = None;
    for &index in indexes {
        let mut id = *candidates.get(index)?;
        // Most serializers count the entries of maps. The one for Java does not, if it normalizes schemas.
        if table.message(id).is_map_entry {
            let mut declared = candidates
                .iter()
                .filter(|id| !table.message(**id).is_map_entry);
            id = *declared.nth(index)?;
        }
        found = Some(id);
        candidates = &table.message(id).nested;
    }
    found
}
