//! The fields of a struct, or of an object without a schema, while a transformation changes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::datum::{Datum, Field, Value};
use crate::error::TransformError;
use crate::schema::{Kind, Schema};

pub(crate) struct Fields {
    /// Of the struct that they come from.
    pub(crate) schema: Option<Arc<Schema>>,
    pub(crate) list: Vec<Field>,
}

impl Fields {
    pub(crate) fn of(mut datum: Datum) -> Result<Self, TransformError> {
        if datum.is_null() {
            return Err(TransformError::new(
                "it is null: skip tombstones with the predicate RecordIsTombstone and negate=true",
            ));
        }
        let has_fields = datum.has_fields();
        datum.open();
        match datum.value {
            Value::Object(list) if has_fields => Ok(Self {
                schema: datum.schema,
                list,
            }),
            _ => Err(TransformError::new("it has no fields")),
        }
    }

    /// Null is accepted too. Then all fields of its schema are null.
    pub(crate) fn of_nullable(datum: Datum) -> Result<Self, TransformError> {
        if !datum.is_null() {
            return Self::of(datum);
        }
        let fields = match datum.schema.as_deref().map(|schema| &schema.kind) {
            None => &[],
            Some(Kind::Struct(fields)) => fields.as_slice(),
            Some(_) => return Err(TransformError::new("it has no fields")),
        };
        let list = fields.iter().map(|(name, schema)| Field {
            name: Arc::clone(name),
            datum: Datum {
                schema: Some(Arc::clone(schema)),
                value: Value::Null,
            },
        });
        Ok(Self {
            list: list.collect(),
            schema: datum.schema,
        })
    }

    pub(crate) fn with_defaults(mut self, null_is_default: bool) -> Self {
        if null_is_default {
            self.list
                .iter_mut()
                .for_each(|field| field.datum.fill_default());
        }
        self
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Datum> {
        let field = self.list.iter().find(|field| *field.name == *name);
        field.map(|field| &field.datum)
    }

    pub(crate) fn get_mut(&mut self, name: &str) -> Option<&mut Datum> {
        let field = self.list.iter_mut().find(|field| *field.name == *name);
        field.map(|field| &mut field.datum)
    }

    /// A field has to exist if there is a schema. Without one, a missing field is null.
    pub(crate) fn require(&self, name: &str) -> Result<Datum, TransformError> {
        let missing = || self.schema.is_none().then(Datum::default);
        let found = self.get(name).cloned().or_else(missing);
        found.ok_or_else(|| TransformError::no_field(name))
    }

    /// The schema is used only if the other fields have one.
    pub(crate) fn push(&mut self, name: &str, schema: Schema, value: Value) {
        self.list.push(Field {
            name: name.into(),
            datum: Datum::new(self.schema.as_ref().map(|_| schema), value),
        });
    }

    /// Without a schema, Kafka Connect adds the fields that a transformation names.
    pub(crate) fn add_missing<'a>(&mut self, names: impl Iterator<Item = &'a String>) {
        for name in names {
            if self.schema.is_none() && self.get(name).is_none() {
                self.list.push(Field {
                    name: name.as_str().into(),
                    datum: Datum::default(),
                });
            }
        }
    }

    /// For fields whose names and types have not changed.
    pub(crate) fn into_same(self) -> Datum {
        Datum {
            schema: self.schema,
            value: Value::Object(self.list),
        }
    }

    /// A required struct with the description of the former one.
    pub(crate) fn into_required(self) -> Result<Datum, TransformError> {
        self.into_datum(|schema| schema)
    }

    /// `adapt` gets the schema of a required struct with the description of the former one.
    pub(crate) fn into_datum(
        self,
        adapt: impl FnOnce(Schema) -> Schema,
    ) -> Result<Datum, TransformError> {
        let mut places = BTreeMap::new();
        let mut list: Vec<Field> = Vec::with_capacity(self.list.len());
        for field in self.list {
            let place = *places.entry(Arc::clone(&field.name)).or_insert(list.len());
            match list.get_mut(place) {
                None => list.push(field),
                Some(earlier) if self.schema.is_none() => *earlier = field,
                Some(_) => {
                    let message = format!("there would be two fields `{}`", field.name);
                    return Err(TransformError::new(message));
                }
            }
        }
        let schema = self.schema.map(|former| {
            let fields = list
                .iter()
                .filter_map(|field| Some((Arc::clone(&field.name), field.datum.schema.clone()?)));
            let kind = Kind::Struct(fields.collect());
            adapt(Schema::new(kind, former.description.clone()))
        });
        Ok(Datum::new(schema, Value::Object(list)))
    }
}
