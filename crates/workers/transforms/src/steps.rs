//! Applies the steps of a chain to a record.

use flotilla_cdc_config::{Action, Condition, FieldPath, HeaderFields, Predicate, Side, Step};

use crate::converters::header;
use crate::datum::{Datum, Field};
use crate::error::TransformError;
use crate::fields::Fields;
use crate::limits::TRANSFORM_GROWTH_BYTES_MAX;
use crate::record::{Headers, Record};
use crate::{edits, envelope};

/// Returns whether the record is kept.
pub(crate) fn apply_all(
    steps: &[Step],
    record: &mut Record<Datum>,
) -> Result<bool, TransformError> {
    for step in steps {
        if step
            .condition
            .as_ref()
            .is_some_and(|condition| !holds(condition, record))
        {
            continue;
        }
        let applied = apply(step, record);
        if !applied.map_err(|error| error.within(format_args!("transformation `{}`", step.name)))? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn holds(condition: &Condition, record: &Record<Datum>) -> bool {
    let holds = match &condition.predicate {
        Predicate::TopicNameMatches(expression) => expression.matches(&record.topic),
        Predicate::HasHeaderKey(name) => record.headers.iter().any(|(key, _)| key == name),
        Predicate::RecordIsTombstone => record.value.is_null(),
    };
    holds != condition.is_negated
}

fn apply(step: &Step, record: &mut Record<Datum>) -> Result<bool, TransformError> {
    let null_is_default = step.null_is_default;
    match &step.action {
        Action::Edit(side, edit) => change(record, *side, |datum, record| {
            edits::apply(edit, datum, record, null_is_default)
        })?,
        Action::HeaderFrom(side, settings) => change(record, *side, |datum, record| {
            copy_to_headers(settings, datum, &mut record.headers, null_is_default)
        })?,
        Action::ValueToKey(paths) => {
            let key = key_of(&record.value, paths, null_is_default);
            record.key = key.map_err(|error| error.within("value"))?;
        }
        Action::InsertHeader { name, value } => {
            record
                .headers
                .push((name.clone(), Some(value.clone().into())));
        }
        Action::DropHeaders(names) => record.headers.retain(|(name, _)| !names.contains(name)),
        Action::Filter => return Ok(false),
        Action::Rename(renaming) => record.topic = renaming.apply(&record.topic),
        Action::LogicalTable(settings) => envelope::route(settings, record)?,
        Action::Rows(settings) => return envelope::extract_row(settings, record, null_is_default),
        Action::Outbox => {}
    }
    Ok(true)
}

/// Replaces the key or the value.
fn change(
    record: &mut Record<Datum>,
    side: Side,
    changed: impl FnOnce(Datum, &mut Record<Datum>) -> Result<Datum, TransformError>,
) -> Result<(), TransformError> {
    match side {
        Side::Key => {
            let key = changed(std::mem::take(&mut record.key), record);
            record.key = key.map_err(|error| error.within("key"))?;
        }
        Side::Value => {
            let value = changed(std::mem::take(&mut record.value), record);
            record.value = value.map_err(|error| error.within("value"))?;
        }
    }
    Ok(())
}

fn copy_to_headers(
    settings: &HeaderFields,
    datum: Datum,
    headers: &mut Headers,
    null_is_default: bool,
) -> Result<Datum, TransformError> {
    let mut fields = Fields::of(datum)?;
    let earlier = headers.iter().filter_map(|(_, value)| value.as_ref());
    let mut bytes: usize = earlier.map(|value| value.len()).sum();
    for (field, name) in &settings.pairs {
        let mut datum = fields.require(field)?;
        if null_is_default {
            datum.fill_default();
        }
        let value = header(&datum);
        bytes += value.as_ref().map_or(0, |value| value.len());
        check_growth("the headers", bytes)?;
        headers.push((name.clone(), value));
    }
    if !settings.removes_fields {
        return Ok(fields.into_same());
    }
    let is_moved = |field: &Field| settings.pairs.iter().any(|(name, _)| **name == *field.name);
    fields.list.retain(|field| !is_moved(field));
    fields.with_defaults(null_is_default).into_required()
}

fn key_of(
    value: &Datum,
    paths: &[FieldPath],
    null_is_default: bool,
) -> Result<Datum, TransformError> {
    let value = Fields::of(value.clone())?.into_same();
    let (mut list, mut bytes) = (Vec::new(), 0);
    for path in paths {
        let datum = edits::extract(value.clone(), path, null_is_default)?;
        if datum.is_null()
            && datum
                .schema
                .as_ref()
                .is_some_and(|schema| !schema.is_optional)
        {
            let message = format!("the required field `{}` is null", path.written);
            return Err(TransformError::new(message));
        }
        bytes += datum.bytes();
        check_growth("the fields of the key", bytes)?;
        let name = path.written.as_str().into();
        list.push(Field { name, datum });
    }
    let schema = value.schema.map(|_| edits::empty_struct());
    Fields { schema, list }.into_required()
}

fn check_growth(parts: &str, bytes: usize) -> Result<(), TransformError> {
    if bytes > TRANSFORM_GROWTH_BYTES_MAX {
        let limit = TRANSFORM_GROWTH_BYTES_MAX >> 20;
        return Err(TransformError::new(format!("{parts} exceed {limit} MiB")));
    }
    Ok(())
}
