//! The fields of rows.

use flotilla_cdc_config::{BinaryMode, ConnectorSettings, HstoreMode, ValueModes};
use flotilla_postgres::Value;
use serde_json::json;

use super::default_value::default_value;
use super::value_type::{DateForm, Shape, ValueType};
use crate::change::{Column, Table};
use crate::events::json::write_text;
use crate::events::loss::{Loss, Losses};
use crate::events::mask::Mask;
use crate::events::value::{ColumnError, ValueError, text_of};

/// The replacement for an unchanged value in an array of `uuid`: the placeholder as a UUID of version 3.
const UNCHANGED_UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";

/// A column, and the parts of its field that do not depend on the value.
pub(super) struct FieldWriter {
    /// In the row.
    pub(super) place: usize,
    name: String,
    /// The name in JSON, with its colon.
    label: Vec<u8>,
    value_type: ValueType,
    mask: Option<Mask>,
    is_required: bool,
    /// The replacement for NULL.
    null: Vec<u8>,
    /// The replacement for a large value that PostgreSQL did not send again.
    unchanged: Vec<u8>,
    /// What an event lacks that has `null`, or `unchanged`, in place of the value.
    null_loss: Option<Loss>,
    unchanged_loss: Option<Loss>,
    pub(super) schema: serde_json::Value,
}

impl FieldWriter {
    /// `None` if Debezium leaves out columns of this type.
    pub(super) fn new(
        settings: &ConnectorSettings,
        table: &Table,
        place: usize,
        is_key: bool,
        losses: &mut Losses,
    ) -> Option<Self> {
        let column = &table.columns[place];
        let modes = &settings.values;
        let mask = Mask::of(settings, table, column).filter(|_| !is_key);
        let known = ValueType::of(&column.definition, column.type_modifier, modes);
        let is_included = modes.has_unknown_types && mask.is_none();
        let Some(value_type) =
            known.or_else(|| is_included.then_some(ValueType::Unknown(modes.binary)))
        else {
            if mask.is_none() {
                losses.note(table, place, Loss::UnknownType);
            }
            return None;
        };
        let default = default_json(&value_type, column);
        let mut null = null_json(&value_type, column, default.as_deref(), modes);
        let mut unchanged = unchanged_json(&value_type, modes);
        let replaces_null = modes.null_is_default || modes.chain_replaces_null;
        let mut null_loss = (replaces_null && default.is_some() && !column.is_required)
            .then_some(Loss::NullAsDefault);
        let mut unchanged_loss = Some(if unchanged == b"null" {
            Loss::UnchangedAsNull
        } else {
            Loss::Unchanged
        });
        let mut schema = schema(&value_type, column, default.as_deref());
        if let Some(mask) = &mask {
            let (parameter, value) = mask.parameter();
            schema["parameters"][parameter] = value.into();
        }
        if mask.is_some() && !value_type.is_text() {
            losses.note(table, place, Loss::NotMasked);
        }
        let mask = mask.filter(|_| value_type.is_text());
        if let Some(constant) = mask.as_ref().and_then(Mask::constant) {
            null = json!(constant).to_string().into_bytes();
            unchanged.clone_from(&null);
            null_loss = None;
            unchanged_loss = None;
        }
        let field_name = settings.avro.field_names.apply(&column.name);
        schema["field"] = field_name.as_ref().into();
        let mut label = Vec::new();
        write_text(&field_name, &mut label);
        label.push(b':');
        Some(Self {
            place,
            name: column.name.clone(),
            label,
            value_type,
            mask,
            is_required: column.is_required,
            null,
            unchanged,
            null_loss,
            unchanged_loss,
            schema,
        })
    }

    /// Whether the field is required, but null in place of a large value that has not changed.
    pub(super) fn lacks_placeholder(&self) -> bool {
        self.is_required && self.unchanged == b"null"
    }

    /// Whether it is usual that PostgreSQL stores values of its type outside of their rows.
    pub(super) fn is_often_large(&self) -> bool {
        matches!(
            self.value_type,
            ValueType::Array { .. }
                | ValueType::Vector { .. }
                | ValueType::Shape(Shape::Path | Shape::Polygon)
                | ValueType::Geometry
                | ValueType::Geography
        )
    }

    /// The losses that ordinary values of the column have.
    pub(super) fn likely_losses(&self, has_full_identity: bool) -> impl Iterator<Item = Loss> {
        let is_left_out = self.is_often_large() && !has_full_identity;
        let unchanged = self.unchanged_loss.filter(|_| is_left_out);
        self.null_loss.into_iter().chain(unchanged)
    }

    pub(super) fn make_optional(&mut self) {
        self.is_required = false;
        self.null = b"null".to_vec();
        self.schema["optional"] = true.into();
    }

    /// Returns what the field lacks of the value.
    pub(super) fn write(
        &self,
        value: &Value,
        out: &mut Vec<u8>,
    ) -> Result<Option<Loss>, ColumnError> {
        out.extend_from_slice(&self.label);
        let start = out.len();
        match self.write_value(value, out) {
            // Debezium takes such a value for NULL. In a required column it is an error there too. The default of the column
            // would look like a real value.
            Err(ValueError::NotFinite) if !self.is_required => {
                out.truncate(start);
                out.extend_from_slice(b"null");
                Ok(Some(Loss::NotFinite))
            }
            written => written.map_err(|error| ColumnError::new(&self.name, error)),
        }
    }

    fn write_value(&self, value: &Value, out: &mut Vec<u8>) -> Result<Option<Loss>, ValueError> {
        match (text_of(value)?, &self.mask) {
            (Some(text), None) => {
                let start = out.len();
                self.value_type.write(text, out)?;
                return Ok(self.value_type.loss(text, &out[start..]));
            }
            (Some(text), Some(mask)) => write_text(&mask.apply(text), out),
            (None, _) if *value == Value::Unchanged => {
                out.extend_from_slice(&self.unchanged);
                return Ok(self.unchanged_loss);
            }
            (None, _) => {
                out.extend_from_slice(&self.null);
                return Ok(self.null_loss);
            }
        }
        Ok(None)
    }
}

impl ValueType {
    /// Whether values are strings that can be masked.
    fn is_text(&self) -> bool {
        matches!(self, Self::Text { .. } | Self::Enum { .. })
    }
}

fn default_json(value_type: &ValueType, column: &Column) -> Option<Vec<u8>> {
    let mut json = Vec::new();
    // Kafka Connect has no defaults for objects.
    let default = default_value(column).filter(|_| *value_type != ValueType::VariableDecimal)?;
    value_type.write(&default, &mut json).ok()?;
    Some(json)
}

fn null_json(
    value_type: &ValueType,
    column: &Column,
    default: Option<&[u8]>,
    modes: &ValueModes,
) -> Vec<u8> {
    match default {
        Some(default) if column.is_required || modes.null_is_default => default.to_vec(),
        // Only unknown values of an old row can be missing in a required column.
        _ if column.is_required => {
            let shortest = ValueType::ZonedTimestamp { digits: None };
            let is_zoned = matches!(value_type, ValueType::ZonedTimestamp { .. });
            let mut json = Vec::new();
            let written = if is_zoned { &shortest } else { value_type }
                .write(value_type.fallback(), &mut json);
            written.map_or_else(|_| b"null".to_vec(), |()| json)
        }
        _ => b"null".to_vec(),
    }
}

fn unchanged_json(value_type: &ValueType, modes: &ValueModes) -> Vec<u8> {
    let placeholder = modes.placeholder.as_str();
    let json = match value_type {
        ValueType::Text { .. } | ValueType::Enum { .. } | ValueType::Bytes(BinaryMode::Hex) => {
            json!(placeholder)
        }
        ValueType::Bytes(_) => bytes_json(value_type, placeholder),
        ValueType::Unknown(mode) => bytes_json(&ValueType::Bytes(*mode), placeholder),
        ValueType::Hstore(HstoreMode::Map) => json!({ placeholder: placeholder }),
        ValueType::Hstore(HstoreMode::Json) => {
            json!(json!({ placeholder: placeholder }).to_string())
        }
        ValueType::Array { element, .. } => match &**element {
            ValueType::Text {
                name: Some("io.debezium.data.Uuid"),
            } => json!([UNCHANGED_UUID]),
            ValueType::Text { .. } => json!([placeholder]),
            ValueType::Bytes(_) => json!([bytes_json(element, placeholder)]),
            ValueType::Int32 | ValueType::Int64 | ValueType::Date(DateForm::Days) => {
                json!(placeholder.as_bytes())
            }
            _ => serde_json::Value::Null,
        },
        _ => serde_json::Value::Null,
    };
    json.to_string().into_bytes()
}

/// The placeholder, encoded like the values.
fn bytes_json(value_type: &ValueType, placeholder: &str) -> serde_json::Value {
    let mut json = Vec::new();
    let digits = crate::events::value::write_hex(placeholder.as_bytes());
    let written = value_type.write(&format!("\\x{digits}"), &mut json);
    written
        .ok()
        .and_then(|()| serde_json::from_slice(&json).ok())
        .unwrap_or_default()
}

fn schema(value_type: &ValueType, column: &Column, default: Option<&[u8]>) -> serde_json::Value {
    let mut schema = value_type.schema();
    schema.insert("optional".to_owned(), (!column.is_required).into());
    if let Some(default) = default.and_then(|default| serde_json::from_slice(default).ok()) {
        schema.insert("default".to_owned(), default);
    }
    schema.into()
}
