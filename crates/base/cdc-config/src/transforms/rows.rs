//! A transformation of the type `ExtractNewRecordState`.

use super::{Transform, TransformKind, list, needs_chain};
use crate::reader::Reader;
use crate::{DeletedRows, EventField, RowEvents};

/// `None` if there is none, or if it is a step of a chain.
pub(crate) fn read(reader: &mut Reader) -> Option<RowEvents> {
    let mut transforms = list(reader).into_iter();
    let transform = transforms.find(|transform| transform.kind == TransformKind::NewRecordState)?;
    (!needs_chain(reader)).then(|| read_of(reader, &transform))
}

pub(super) fn read_of(reader: &mut Reader, transform: &Transform) -> RowEvents {
    let name = |option: &str| format!("{}{option}", transform.prefix());
    let fields = |reader: &Reader, option: &str| {
        let prefix = reader
            .text(&name(&format!("{option}.prefix")))
            .unwrap_or_default();
        let fields = reader.list(&name(option));
        fields
            .iter()
            .map(|field| read_field(field, &prefix))
            .collect()
    };
    RowEvents {
        deleted: read_deleted(reader, &name),
        fields: fields(reader, "add.fields"),
        headers: fields(reader, "add.headers"),
    }
}

fn read_deleted(reader: &mut Reader, name: &impl Fn(&str) -> String) -> DeletedRows {
    let (mode, old_mode, drop) = (
        name("delete.tombstone.handling.mode"),
        name("delete.handling.mode"),
        name("drop.tombstones"),
    );
    let is_old = [&old_mode, &drop]
        .iter()
        .any(|name| reader.given(name).is_some())
        && reader.given(&mode).is_none();
    if is_old {
        let has_tombstones = !reader.flag(&drop);
        return match (reader.choice(&old_mode), has_tombstones) {
            ("rewrite", true) => DeletedRows::MarkedWithTombstone,
            ("rewrite", false) => DeletedRows::Marked,
            ("drop", false) => DeletedRows::Nothing,
            ("drop", true) if !reader.flag("tombstones.on.delete") => DeletedRows::Nothing,
            _ => DeletedRows::Tombstone,
        };
    }
    match reader.choice(&mode) {
        "drop" => DeletedRows::Nothing,
        "rewrite" => DeletedRows::Marked,
        "rewrite-with-tombstone" => DeletedRows::MarkedWithTombstone,
        _ => DeletedRows::Tombstone,
    }
}

/// Reads `op`, `source.ts_ms` or `source.ts_ms:written_at`.
fn read_field(text: &str, prefix: &str) -> EventField {
    let (path, alias) = match text.split_once(':') {
        Some((path, alias)) => (path.trim(), Some(alias.trim())),
        None => (text, None),
    };
    let (part, field) = match path.split_once('.') {
        Some((part, field)) => (Some(part), field),
        None => (part_of(path), path),
    };
    let name = match (alias, path.contains('.')) {
        (Some(alias), _) => alias.to_owned(),
        (None, true) => path.replace('.', "_"),
        (None, false) => field.to_owned(),
    };
    EventField {
        part: part.map(str::to_owned),
        field: field.to_owned(),
        name: format!("{prefix}{name}"),
    }
}

/// Where Debezium looks for a field without a path.
fn part_of(field: &str) -> Option<&'static str> {
    match field {
        "op" | "ts_ms" | "ts_us" | "ts_ns" => None,
        "id" | "data_collection_order" | "total_order" => Some("transaction"),
        _ => Some("source"),
    }
}
