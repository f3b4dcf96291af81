//! `Flatten`: the fields of nested structs become fields of the outermost one.

use std::sync::Arc;

use crate::datum::{Datum, Field};
use crate::error::TransformError;
use crate::fields::Fields;
use crate::limits::{FLATTEN_DEPTH_MAX, TRANSFORM_GROWTH_BYTES_MAX};
use crate::schema::Kind;

struct Flattener<'a> {
    delimiter: &'a str,
    list: Vec<Field>,
    /// Each name repeats those of the fields around it.
    name_bytes: usize,
}

pub(super) fn flatten(datum: Datum, delimiter: &str) -> Result<Datum, TransformError> {
    let fields = Fields::of(datum)?.with_defaults(true);
    let schema = fields.schema.clone();
    let mut flattener = Flattener {
        delimiter,
        list: Vec::new(),
        name_bytes: 0,
    };
    flattener.add(fields, "", false, 0)?;
    let list = flattener.list;
    Fields { schema, list }.into_required()
}

impl Flattener<'_> {
    /// `is_optional`: a struct around these fields is optional.
    fn add(
        &mut self,
        fields: Fields,
        prefix: &str,
        is_optional: bool,
        depth: usize,
    ) -> Result<(), TransformError> {
        let is_optional = is_optional || fields.schema.is_some_and(|schema| schema.is_optional);
        for Field { name, mut datum } in fields.list {
            let name = match prefix {
                "" => name,
                _ => format!("{prefix}{}{name}", self.delimiter).into(),
            };
            self.name_bytes += name.len();
            if self.name_bytes > TRANSFORM_GROWTH_BYTES_MAX || depth == FLATTEN_DEPTH_MAX {
                return Err(TransformError::new(format!(
                    "fields are nested more than {FLATTEN_DEPTH_MAX} deep, or their names exceed {} MiB",
                    TRANSFORM_GROWTH_BYTES_MAX >> 20
                )));
            }
            if datum.has_fields() {
                let has_defaults = !datum.is_null();
                let fields = Fields::of_nullable(datum)?.with_defaults(has_defaults);
                self.add(fields, &name, is_optional, depth + 1)?;
                continue;
            }
            if let Some(schema) = &mut datum.schema {
                if matches!(schema.kind, Kind::Map(_)) {
                    return Err(TransformError::new(format!(
                        "field `{name}` is a map, which cannot be flattened"
                    )));
                }
                if is_optional && !schema.is_optional {
                    let optional = schema.derived().optional(true);
                    *schema = Arc::new(optional.with_default(schema.default.clone()));
                }
            }
            self.list.push(Field { name, datum });
        }
        Ok(())
    }
}
