//! The transformations that change only the key, or only the value.

mod cast;
mod flatten;
mod mask;

use std::sync::Arc;

use flotilla_cdc_config::{Edit, FieldPath, FieldSelection, Inserted, InsertedField};

use crate::datum::{Datum, Field, Value};
use crate::error::TransformError;
use crate::fields::Fields;
use crate::record::Record;
use crate::scalar::Scalar;
use crate::schema::{Kind, Schema};

/// `record` is the rest of the record that the datum belongs to.
pub(crate) fn apply(
    edit: &Edit,
    datum: Datum,
    record: &Record<Datum>,
    null_is_default: bool,
) -> Result<Datum, TransformError> {
    let fields = |datum| Fields::of(datum).map(|fields| fields.with_defaults(null_is_default));
    match edit {
        Edit::Extract(path) => extract(datum, path, null_is_default),
        Edit::Hoist(name) => hoist(datum, name),
        Edit::Mask {
            fields: names,
            replacement,
        } => mask::mask(fields(datum)?, names, replacement.as_deref()),
        _ if datum.is_null() => Ok(datum),
        Edit::Replace(selection) => replace(fields(datum)?, selection),
        Edit::Insert(inserted) => insert(fields(datum)?, inserted, record),
        Edit::Flatten { delimiter } => flatten::flatten(datum, delimiter),
        Edit::Cast(casts) => cast::cast(datum, casts, null_is_default),
    }
}

pub(crate) fn extract(
    mut datum: Datum,
    path: &FieldPath,
    null_is_default: bool,
) -> Result<Datum, TransformError> {
    for name in &path.names {
        // A field of null is null, whatever its default is.
        let has_default = null_is_default && !datum.is_null();
        let mut fields = Fields::of_nullable(datum)?;
        datum = match fields.get_mut(name).map(std::mem::take) {
            Some(field) => field,
            None if fields.schema.is_none() => Datum::default(),
            None => return Err(TransformError::no_field(&path.written)),
        };
        if has_default {
            datum.fill_default();
        }
    }
    Ok(datum)
}

fn hoist(datum: Datum, name: &str) -> Result<Datum, TransformError> {
    let schema = datum.schema.as_ref().map(|_| empty_struct());
    let name = name.into();
    let list = vec![Field { name, datum }];
    Fields { schema, list }.into_required()
}

pub(crate) fn empty_struct() -> Arc<Schema> {
    Arc::new(Schema::plain(Kind::Struct(Vec::new())))
}

fn replace(mut fields: Fields, selection: &FieldSelection) -> Result<Datum, TransformError> {
    fields
        .list
        .retain_mut(|field| match selection.name_of(&field.name) {
            None => false,
            Some(name) => {
                if *name != *field.name {
                    field.name = name.into();
                }
                true
            }
        });
    fields.into_required()
}

fn insert(
    mut fields: Fields,
    inserted: &[InsertedField],
    record: &Record<Datum>,
) -> Result<Datum, TransformError> {
    let number = |number| Value::Scalar(Scalar::Integer(number));
    for InsertedField {
        name,
        content,
        is_optional,
    } in inserted
    {
        let (schema, value) = match content {
            Inserted::Topic => (
                Schema::plain(Kind::String),
                Some(Value::text(&record.topic)),
            ),
            Inserted::Partition => (
                Schema::plain(Kind::Int32),
                record.partition.map(i64::from).map(number),
            ),
            Inserted::Timestamp => (Schema::timestamp(), record.timestamp_ms.map(number)),
            Inserted::Static(text) => (Schema::plain(Kind::String), Some(Value::text(text))),
        };
        match value {
            None if fields.schema.is_none() => {}
            None if !is_optional => {
                let message = format!("the record has no value for the required field `{name}`");
                return Err(TransformError::new(message));
            }
            value => fields.push(
                name,
                schema.optional(*is_optional),
                value.unwrap_or_default(),
            ),
        }
    }
    fields.into_required()
}
