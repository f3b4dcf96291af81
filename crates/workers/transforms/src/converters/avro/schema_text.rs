//! Writes one of Kafka Connect's schemas as an Avro schema, by the rules of Confluent's `AvroData`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::Arc;

use flotilla_cdc_config::{AvroOptions, is_avro_name};
use flotilla_json::quoted;

use super::default_of;
use crate::error::TransformError;
use crate::java;
use crate::scalar::Scalar;
use crate::schema::{DATE, Kind, Schema, TIME, TIMESTAMP};

/// The name of a struct without one.
const DEFAULT_NAME: &str = "io.confluent.connect.avro.ConnectDefault";
const PRECISION_PARAMETER: &str = "connect.decimal.precision";
const DEFAULT_PRECISION: u32 = 64;

struct SchemaText<'a> {
    options: AvroOptions,
    out: String,
    /// The records that are defined, with their full names.
    records: Vec<(String, &'a Schema)>,
}

pub(super) fn write(schema: &Schema, options: AvroOptions) -> Result<String, TransformError> {
    let mut text = SchemaText {
        options,
        out: String::new(),
        records: Vec::new(),
    };
    text.write(schema, "")?;
    Ok(text.out)
}

impl<'a> SchemaText<'a> {
    /// The default of a union must have its first type. `namespace` is that of the enclosing record.
    fn write(&mut self, schema: &'a Schema, namespace: &str) -> Result<(), TransformError> {
        let (start, end) = match (schema.is_optional, default_of(schema)) {
            (false, _) => ("", ""),
            (true, None) => ("[\"null\",", "]"),
            (true, Some(_)) => ("[", ",\"null\"]"),
        };
        self.out.push_str(start);
        self.write_required(schema, namespace)?;
        self.out.push_str(end);
        Ok(())
    }

    fn write_required(
        &mut self,
        schema: &'a Schema,
        namespace: &str,
    ) -> Result<(), TransformError> {
        let primitive = match &schema.kind {
            Kind::Int8 | Kind::Int16 | Kind::Int32 => "int",
            Kind::Int64 => "long",
            Kind::Float32 => "float",
            Kind::Float64 => "double",
            Kind::Boolean => "boolean",
            Kind::String => "string",
            Kind::Bytes => "bytes",
            Kind::Array(items) => {
                self.out.push_str("{\"type\":\"array\",\"items\":");
                return self.write_collection(schema, items, namespace);
            }
            Kind::Map(values) => {
                self.out.push_str("{\"type\":\"map\",\"values\":");
                return self.write_collection(schema, values, namespace);
            }
            Kind::Struct(fields) => return self.write_record(schema, fields, namespace),
        };
        let properties = self.properties(schema);
        if properties.is_empty() {
            _ = write!(self.out, "\"{primitive}\"");
        } else {
            _ = write!(self.out, "{{\"type\":\"{primitive}\"{properties}}}");
        }
        Ok(())
    }

    fn write_collection(
        &mut self,
        schema: &Schema,
        items: &'a Schema,
        namespace: &str,
    ) -> Result<(), TransformError> {
        self.write(items, namespace)?;
        let properties = self.properties(schema);
        _ = write!(self.out, "{properties}}}");
        Ok(())
    }

    fn write_record(
        &mut self,
        schema: &'a Schema,
        fields: &'a [(Arc<str>, Arc<Schema>)],
        enclosing: &str,
    ) -> Result<(), TransformError> {
        let (full_name, is_defined) = self.record_name(schema);
        let (namespace, name) = full_name.rsplit_once('.').unwrap_or(("", &full_name));
        if is_defined {
            let reference = if namespace == enclosing {
                name
            } else {
                &full_name
            };
            _ = write!(self.out, "\"{reference}\"");
            return Ok(());
        }
        check_field_names(fields)?;
        self.records.push((full_name.clone(), schema));
        _ = write!(self.out, "{{\"type\":\"record\",\"name\":\"{name}\"");
        if namespace != enclosing {
            _ = write!(self.out, ",\"namespace\":\"{namespace}\"");
        }
        self.out.push_str(",\"fields\":[");
        for (index, (field_name, field)) in fields.iter().enumerate() {
            let separator = if index == 0 { "" } else { "," };
            _ = write!(self.out, "{separator}{{\"name\":\"{field_name}\",\"type\":");
            self.write(field, namespace)?;
            if let Some(default) = default_of(field) {
                _ = write!(self.out, ",\"default\":{}", default_json(default));
            } else if field.is_optional {
                self.out.push_str(",\"default\":null");
            }
            self.out.push('}');
        }
        let properties = self.properties(schema);
        _ = write!(self.out, "]{properties}}}");
        Ok(())
    }

    /// The full name of a record, and whether it is defined already. Different structs with one name get a number.
    fn record_name(&self, schema: &Schema) -> (String, bool) {
        let base = self.adjusted_name(schema);
        let base = base.as_deref().unwrap_or(DEFAULT_NAME);
        let mut name = base.to_owned();
        let mut number = 1;
        loop {
            match self.records.iter().find(|(known, _)| *known == name) {
                None => return (name, false),
                Some((_, known)) if known.kind == schema.kind => return (name, true),
                Some(_) => {
                    number += 1;
                    name = format!("{base}{number}");
                }
            }
        }
    }

    /// The names of structs contain those of topics.
    fn adjusted_name(&self, schema: &Schema) -> Option<String> {
        let name = schema.description.name.as_deref()?;
        if !matches!(schema.kind, Kind::Struct(_)) {
            return Some(name.to_owned());
        }
        let parts = name
            .split('.')
            .map(|part| self.options.schema_names.apply(part));
        Some(parts.collect::<Vec<_>>().join("."))
    }

    /// Each property follows a comma.
    fn properties(&self, schema: &Schema) -> String {
        let mut out = String::new();
        if let Some(scale) = schema.scale() {
            let parameters = &schema.description.parameters;
            let declared = parameters
                .iter()
                .find(|(name, _)| name == PRECISION_PARAMETER);
            let declared = declared.and_then(|(_, precision)| precision.parse().ok());
            // PostgreSQL allows a scale above the precision, and Avro does not.
            let precision = declared.unwrap_or(DEFAULT_PRECISION).max(scale);
            _ = write!(out, ",\"scale\":{scale},\"precision\":{precision}");
        }
        if self.options.has_metadata {
            self.write_metadata(schema, &mut out);
        }
        let logical_type = match schema.description.name.as_deref() {
            Some(DATE) => "date",
            Some(TIME) => "time-millis",
            Some(TIMESTAMP) => "timestamp-millis",
            _ if schema.scale().is_some() => "decimal",
            _ => return out,
        };
        _ = write!(out, ",\"logicalType\":\"{logical_type}\"");
        out
    }

    fn write_metadata(&self, schema: &Schema, out: &mut String) {
        let description = &schema.description;
        if let Some(doc) = &description.doc {
            _ = write!(out, ",\"connect.doc\":{}", quoted(doc));
        }
        if let Some(version) = description.version {
            _ = write!(out, ",\"connect.version\":{version}");
        }
        if !description.parameters.is_empty() {
            let mut parameters = Vec::from_iter(&description.parameters);
            parameters.sort_by_key(|(name, _)| name != "scale");
            let parameters = parameters
                .iter()
                .map(|(name, value)| format!("{}:{}", quoted(name), quoted(value)));
            _ = write!(
                out,
                ",\"connect.parameters\":{{{}}}",
                Vec::from_iter(parameters).join(",")
            );
        }
        if let Some(default) = default_of(schema) {
            _ = write!(out, ",\"connect.default\":{}", default_json(default));
        }
        if let Some(name) = self.adjusted_name(schema) {
            _ = write!(out, ",\"connect.name\":{}", quoted(&name));
        }
        match schema.kind {
            Kind::Int8 => out.push_str(",\"connect.type\":\"int8\""),
            Kind::Int16 => out.push_str(",\"connect.type\":\"int16\""),
            _ => {}
        }
    }
}

fn check_field_names(fields: &[(Arc<str>, Arc<Schema>)]) -> Result<(), TransformError> {
    let mut names = BTreeSet::new();
    for (name, _) in fields {
        if !is_avro_name(name) {
            return Err(TransformError::new(format!(
                "Avro does not allow the field name `{name}`: set field.name.adjustment.mode=avro, or let the transformation \
                 that makes the field use only letters, digits and `_`"
            )));
        }
        if !names.insert(name) {
            return Err(TransformError::new(format!(
                "there would be two fields `{name}`: set field.name.adjustment.mode=avro_unicode"
            )));
        }
    }
    Ok(())
}

/// Avro writes each byte of a default as one character.
fn default_json(default: &Scalar) -> String {
    let characters =
        |bytes: &[u8]| quoted(&bytes.iter().copied().map(char::from).collect::<String>());
    match default {
        Scalar::Boolean(flag) => flag.to_string(),
        Scalar::Integer(number) => number.to_string(),
        Scalar::Float32(number) => java::float(number),
        Scalar::Float64(number) => java::float(number),
        Scalar::Decimal(decimal) => characters(&decimal.unscaled),
        Scalar::Text(text) => quoted(text),
        Scalar::Bytes(bytes) => characters(bytes),
    }
}
