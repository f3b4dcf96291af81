//! Debezium's transformations, which know its envelope: `ExtractNewRecordState` and `ByLogicalTableRouter`.

use std::sync::Arc;

use bytes::Bytes;
use flotilla_cdc_config::{DeletedRows, EventField, LogicalTable, RowEvents};

use crate::converters::header;
use crate::datum::{Datum, Value};
use crate::error::TransformError;
use crate::fields::Fields;
use crate::record::Record;
use crate::schema::{Kind, Schema};

/// Whether the value is the event of a change. Without a schema, its fields have to tell.
pub(crate) fn is_envelope(value: &mut Datum) -> bool {
    if let Some(schema) = &value.schema {
        let name = schema.description.name.as_deref().unwrap_or_default();
        return name.ends_with(".Envelope") && !value.is_null();
    }
    value.open();
    let Value::Object(fields) = &value.value else {
        return false;
    };
    let has = |name: &str| fields.iter().any(|field| *field.name == *name);
    has("after") && has("op")
}

/// Replaces the event of a change with its row. Returns whether the record is kept.
pub(crate) fn extract_row(
    settings: &RowEvents,
    record: &mut Record<Datum>,
    null_is_default: bool,
) -> Result<bool, TransformError> {
    if record.value.is_null() {
        let operations = settings
            .headers
            .iter()
            .filter(|header| header.field == "op");
        let operations =
            operations.map(|header| (header.name.clone(), Some(Bytes::from_static(b"d"))));
        record.headers.extend(operations);
        return Ok(settings.deleted == DeletedRows::MarkedWithTombstone);
    }
    if !is_envelope(&mut record.value) {
        return Ok(true);
    }
    let mut envelope = Fields::of(std::mem::take(&mut record.value))?;
    let found = |envelope: &Fields, fields: &[EventField]| -> Vec<(String, Datum)> {
        let found = |field: &EventField| Some((field.name.clone(), find(envelope, field)?));
        fields.iter().filter_map(found).collect()
    };
    let headers = found(&envelope, &settings.headers).into_iter();
    record
        .headers
        .extend(headers.map(|(name, datum)| (name, header(&datum))));
    let added = found(&envelope, &settings.fields);
    let mut take = |name| {
        let row = envelope.get_mut(name).map(std::mem::take);
        row.ok_or_else(|| TransformError::no_field(name))
    };
    let after = take("after")?;
    let is_deleted = after.is_null();
    let row = if is_deleted { take("before")? } else { after };
    match settings.deleted {
        _ if row.is_null() => return Ok(false),
        DeletedRows::Nothing if is_deleted => return Ok(false),
        DeletedRows::Tombstone if is_deleted => return Ok(true),
        _ => {}
    }
    let mut row = Fields::of(row)?;
    if matches!(
        settings.deleted,
        DeletedRows::Marked | DeletedRows::MarkedWithTombstone
    ) {
        row = row.with_defaults(null_is_default);
        let schema = Schema::plain(Kind::String).optional(true);
        row.push("__deleted", schema, Value::text(is_deleted.to_string()));
    }
    for (name, datum) in added {
        let schema = datum.schema.as_deref();
        let schema = schema.map_or_else(|| Schema::plain(Kind::String), Schema::derived);
        row.push(&name, schema.optional(true), datum.value);
    }
    record.value = row.into_required()?;
    Ok(true)
}

/// A field that its part lacks can be one that an earlier step has added to the envelope.
fn find(envelope: &Fields, field: &EventField) -> Option<Datum> {
    let part = field.part.as_ref().and_then(|part| envelope.get(part));
    let part = part.and_then(|part| Fields::of_nullable(part.clone()).ok());
    let found = part.as_ref().and_then(|part| part.get(&field.field));
    found.or_else(|| envelope.get(&field.field)).cloned()
}

/// Moves the record to the topic of its logical table, and gives its schemas the name of that topic.
pub(crate) fn route(
    settings: &LogicalTable,
    record: &mut Record<Datum>,
) -> Result<(), TransformError> {
    let topic = settings.topic.apply(&record.topic);
    if topic.is_empty() || !settings.topic.expression.matches(&record.topic) {
        return Ok(());
    }
    let former = std::mem::replace(&mut record.topic, topic);
    let named = |mut schema: Schema, former: Option<&Schema>, part: &str| {
        schema.description.name = Some(format!("{}.{part}", record.topic));
        schema.optional(former.is_some_and(|former| former.is_optional))
    };
    if record.key.is_null() {
        record.key = Datum::default();
    } else if record.key.has_fields() || settings.key_field.is_some() {
        let key = Fields::of(std::mem::take(&mut record.key));
        let mut key = key.map_err(|error| error.within("key"))?;
        if let Some(name) = &settings.key_field {
            let table = settings
                .key_value
                .as_ref()
                .map(|value| value.apply(&former));
            key.push(
                name,
                Schema::plain(Kind::String),
                Value::text(table.unwrap_or(former)),
            );
        }
        let former = key.schema.clone();
        record.key = key.into_datum(|schema| named(schema, former.as_deref(), "Key"))?;
    }
    if record.value.schema.is_some() && is_envelope(&mut record.value) {
        let mut envelope = Fields::of(std::mem::take(&mut record.value))?;
        for name in ["before", "after"] {
            if let Some(schema) = envelope.get_mut(name).and_then(|row| row.schema.as_mut()) {
                *schema = Arc::new(named(schema.derived(), Some(schema), "Value"));
            }
        }
        record.value = envelope.into_datum(|schema| named(schema, None, "Envelope"))?;
    }
    Ok(())
}
