//! A parsed schema of any type.

use std::borrow::Cow;
use std::fmt;

use flotilla_schema::limits::SUBJECT_SCHEMA_BYTES_MAX;
use flotilla_types::{SchemaId, SchemaType};

use crate::resolved::{ResolvedForm, inline_json};
use crate::stored_only::{StoredOnly, compact_text};
use crate::{Decimals, DecodeError, EncodeError, Framed, ParseError, json_schema, prefix};

pub struct Schema(pub(crate) Parsed);

pub(crate) enum Parsed {
    Avro(Box<flotilla_avro::Schema>),
    Protobuf(Box<flotilla_protobuf::Schema>),
    Json(Box<flotilla_schema::Schema>),
    StoredOnly(Box<StoredOnly>),
}

impl Schema {
    /// `references` has the name and the text of each schema that this one refers to, directly or not, dependencies first.
    ///
    /// This refuses an invalid schema. One that nodes cannot work with has a [`limitation`](Self::limitation).
    pub fn parse(
        schema_type: SchemaType,
        text: &str,
        references: &[(&str, &str)],
    ) -> Result<Self, ParseError> {
        match Self::compile(schema_type, text, references) {
            Err(error) if error.is_unsupported() => Self::stored_only(schema_type, text, error),
            result => result,
        }
    }

    /// Like [`parse`](Self::parse), for a schema that a registry has already. Its id must be served, even if it is invalid.
    pub fn parse_stored(
        schema_type: SchemaType,
        text: &str,
        references: &[(&str, &str)],
    ) -> Result<Self, ParseError> {
        Self::compile(schema_type, text, references)
            .or_else(|error| Self::stored_only(schema_type, text, error))
    }

    fn stored_only(
        schema_type: SchemaType,
        text: &str,
        reason: ParseError,
    ) -> Result<Self, ParseError> {
        let schema = StoredOnly::new(schema_type, text, reason)?;
        Ok(Self(Parsed::StoredOnly(Box::new(schema))))
    }

    fn compile(
        schema_type: SchemaType,
        text: &str,
        references: &[(&str, &str)],
    ) -> Result<Self, ParseError> {
        // White space is not stored, so it does not count.
        let compact = if text.len() > SUBJECT_SCHEMA_BYTES_MAX {
            compact_text(schema_type, text)
        } else {
            None
        };
        let text = compact.as_deref().unwrap_or(text);
        Ok(Self(match schema_type {
            SchemaType::Avro => {
                Parsed::Avro(Box::new(flotilla_avro::Schema::parse(text, references)?))
            }
            SchemaType::Protobuf => Parsed::Protobuf(Box::new(flotilla_protobuf::Schema::parse(
                text, references,
            )?)),
            SchemaType::Json => Parsed::Json(Box::new(flotilla_schema::Schema::parse_with(
                text, references,
            )?)),
        }))
    }

    pub const fn schema_type(&self) -> SchemaType {
        match &self.0 {
            Parsed::Avro(_) => SchemaType::Avro,
            Parsed::Protobuf(_) => SchemaType::Protobuf,
            Parsed::Json(_) => SchemaType::Json,
            Parsed::StoredOnly(schema) => schema.schema_type,
        }
    }

    /// What nodes cannot do with the schema, and why.
    pub fn limitation(&self) -> Option<String> {
        let reason = match &self.0 {
            Parsed::Avro(_) | Parsed::Protobuf(_) => return None,
            Parsed::Json(schema) => schema.limitation()?.to_string(),
            Parsed::StoredOnly(schema) => schema.reason.to_string(),
        };
        let operations = match self.schema_type() {
            SchemaType::Json => "validate or encode",
            SchemaType::Avro | SchemaType::Protobuf => "validate, encode or decode",
        };
        Some(format!(
            "nodes serve the schema, but cannot {operations} records with it: {reason}"
        ))
    }

    /// Why [`parse`](Self::parse) would refuse the schema.
    pub fn invalidity(&self) -> Option<&ParseError> {
        self.incomparability()
            .filter(|error| !error.is_unsupported())
    }

    /// Why the compatibility of the schema with others of its type is unknown.
    pub fn incomparability(&self) -> Option<&ParseError> {
        match &self.0 {
            Parsed::StoredOnly(schema) => Some(&schema.reason),
            Parsed::Avro(_) | Parsed::Protobuf(_) | Parsed::Json(_) => None,
        }
    }

    /// What the author of the schema should know: its limitation, and the parts that have no effect.
    pub fn own_warnings(&self) -> Vec<String> {
        match &self.0 {
            Parsed::Avro(schema) => schema.ignored_decimals(),
            Parsed::Protobuf(schema) => {
                let describe = |name| {
                    format!(
                        "the import {name:?} is not among the references, so its options are not checked"
                    )
                };
                schema.missing_imports().iter().map(describe).collect()
            }
            Parsed::Json(_) | Parsed::StoredOnly(_) => Vec::from_iter(self.limitation()),
        }
    }

    /// Whether nodes that support only format level 3 cannot parse the text from which this was parsed.
    pub fn needs_format_level_4(&self) -> bool {
        match &self.0 {
            Parsed::Avro(_) => false,
            Parsed::Protobuf(schema) => schema.needs_format_level_4(),
            Parsed::Json(schema) => schema.needs_format_level_4(),
            Parsed::StoredOnly(_) => true,
        }
    }

    /// The text that the registry stores. Schemas with the same text and references are the same.
    pub fn canonical_text(&self) -> String {
        match &self.0 {
            Parsed::Avro(schema) => schema.canonical_text(),
            Parsed::Protobuf(schema) => schema.canonical_text(),
            Parsed::Json(schema) => json_schema::canonical_text(schema),
            Parsed::StoredOnly(schema) => schema.text.clone(),
        }
    }

    /// Like [`canonical_text`](Self::canonical_text), with a fixed order where the order has no meaning.
    pub fn normalized_text(&self) -> String {
        match &self.0 {
            Parsed::Avro(schema) => schema.normalized_text(),
            Parsed::Protobuf(schema) => schema.normalized_text(),
            Parsed::Json(schema) => json_schema::sorted(schema.text()),
            Parsed::StoredOnly(schema) => schema.normalized_text(),
        }
    }

    /// `references` are those with which the schema was parsed.
    pub fn resolved_form(&self, references: &[(&str, &str)]) -> ResolvedForm {
        let inlined = match &self.0 {
            Parsed::Avro(schema) => schema.resolved_text(),
            Parsed::Protobuf(schema) => {
                return ResolvedForm {
                    text: schema.positioned_text(),
                    includes_references: false,
                };
            }
            _ if self.schema_type() == SchemaType::Json => {
                inline_json(&self.canonical_text(), references)
            }
            Parsed::Json(_) | Parsed::StoredOnly(_) => None,
        };
        ResolvedForm {
            includes_references: inlined.is_some(),
            text: inlined.unwrap_or_else(|| self.normalized_text()),
        }
    }

    /// The descriptor of a Protobuf schema in base64.
    pub fn serialized_text(&self) -> Option<String> {
        match &self.0 {
            Parsed::Protobuf(schema) => Some(schema.serialized_text()),
            Parsed::Avro(_) | Parsed::Json(_) | Parsed::StoredOnly(_) => None,
        }
    }

    /// Fails if a default of an Avro schema does not fit its field. Parsing allows that, because other registries have such schemas.
    pub fn check_defaults(&self) -> Result<(), ParseError> {
        match &self.0 {
            Parsed::Avro(schema) => Ok(schema.check_defaults()?),
            Parsed::Protobuf(_) | Parsed::Json(_) | Parsed::StoredOnly(_) => Ok(()),
        }
    }

    /// An estimate, for caches.
    pub fn memory_bytes(&self) -> usize {
        match &self.0 {
            Parsed::Avro(schema) => schema.memory_bytes(),
            Parsed::Protobuf(schema) => schema.memory_bytes(),
            Parsed::Json(schema) => schema.memory_bytes(),
            Parsed::StoredOnly(schema) => size_of::<StoredOnly>() + schema.text.len(),
        }
    }

    /// Why a reader with this schema cannot read the records of `writer`. Empty if it can, or if one of them has an
    /// [`incomparability`](Self::incomparability).
    pub fn incompatibilities(&self, writer: &Self) -> Vec<String> {
        match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => {
                texts(&reader.incompatibilities(writer))
            }
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => {
                texts(&reader.incompatibilities(writer))
            }
            (Parsed::Json(reader), Parsed::Json(writer)) => {
                match flotilla_schema::check_reads(reader, writer) {
                    Ok(()) => Vec::new(),
                    Err(found) => texts(&found.0),
                }
            }
            _ if self.schema_type() == writer.schema_type() => Vec::new(),
            _ => vec![format!(
                "the reader's schema has the type {}, but the writer's has the type {}",
                self.schema_type(),
                writer.schema_type()
            )],
        }
    }

    /// Compatible changes after which a reader with this schema gets other values than `writer` has written.
    pub fn warnings(&self, writer: &Self) -> Vec<String> {
        match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.warnings(writer),
            _ => Vec::new(),
        }
    }

    /// Whether both schemas encode every value as the same bytes.
    pub fn same_encoding(&self, other: &Self) -> bool {
        if let (Parsed::Avro(own), Parsed::Avro(other)) = (&self.0, &other.0) {
            return own.same_encoding(other);
        }
        self.schema_type() == other.schema_type() && self.canonical_text() == other.canonical_text()
    }

    pub fn validate(&self, framed: &Framed<'_>) -> Result<(), DecodeError> {
        let body = framed.body();
        match (&self.0, framed.indexes()) {
            (Parsed::Avro(schema), _) => schema.validate(&avro_value(schema, body))?,
            (Parsed::Protobuf(schema), None) => schema.validate(body)?,
            (Parsed::Protobuf(schema), Some(indexes)) => schema.validate_message(indexes, body)?,
            (Parsed::Json(schema), _) => schema.validate(body)?,
            (Parsed::StoredOnly(schema), _) => return Err(schema.refusal().into()),
        }
        Ok(())
    }

    /// The payload as JSON in one line.
    pub fn to_json(
        &self,
        framed: &Framed<'_>,
        json_bytes_max: usize,
    ) -> Result<String, DecodeError> {
        Ok(self.to_json_with_decimals(framed, json_bytes_max)?.0)
    }

    /// Like [`to_json`](Self::to_json), and tells which of its values are decimals.
    pub fn to_json_with_decimals(
        &self,
        framed: &Framed<'_>,
        json_bytes_max: usize,
    ) -> Result<(String, Decimals), DecodeError> {
        let body = framed.body();
        let (json, decimals) = match &self.0 {
            Parsed::Avro(schema) => {
                schema.to_json_with_decimals(&avro_value(schema, body), json_bytes_max)?
            }
            Parsed::Protobuf(schema) => {
                let (indexes, message) = framed.protobuf_parts()?;
                schema.message_to_json_with_decimals(indexes, message, json_bytes_max)?
            }
            Parsed::StoredOnly(schema) if schema.schema_type != SchemaType::Json => {
                return Err(schema.refusal().into());
            }
            Parsed::Json(_) | Parsed::StoredOnly(_) => {
                (json_schema::to_json(body, json_bytes_max)?, Vec::new())
            }
        };
        Ok((json, Decimals(decimals)))
    }

    /// Encodes JSON as a payload with the prefix of `id`. A Protobuf schema encodes its first message.
    pub fn from_json(&self, id: SchemaId, json: &[u8]) -> Result<Vec<u8>, EncodeError> {
        Ok(match &self.0 {
            Parsed::Avro(schema) => with_prefix(id, avro_body(schema, &schema.from_json(json)?)),
            Parsed::Protobuf(schema) => with_prefix(id, &schema.from_json(json)?),
            Parsed::Json(schema) => {
                schema.validate(json)?;
                with_prefix(id, json)
            }
            Parsed::StoredOnly(schema) => return Err(schema.refusal().into()),
        })
    }

    /// Like [`from_json`](Self::from_json), for the message of a Protobuf schema that has this name.
    pub fn from_json_as(
        &self,
        id: SchemaId,
        message: &str,
        json: &[u8],
    ) -> Result<Vec<u8>, EncodeError> {
        match &self.0 {
            Parsed::Protobuf(schema) => Ok(with_prefix(id, &schema.from_json_as(message, json)?)),
            Parsed::StoredOnly(schema) => Err(schema.refusal().into()),
            Parsed::Avro(_) | Parsed::Json(_) => Err(EncodeError::NoMessages),
        }
    }
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Schema").field(&self.schema_type()).finish()
    }
}

fn texts(reasons: &[impl ToString]) -> Vec<String> {
    reasons.iter().map(ToString::to_string).collect()
}

/// Confluent's serializers write a value of only bytes without its length.
pub fn avro_value<'a>(schema: &flotilla_avro::Schema, body: &'a [u8]) -> Cow<'a, [u8]> {
    if !schema.is_bytes() {
        return Cow::Borrowed(body);
    }
    let mut value = Vec::new();
    flotilla_avro::write::bytes(&mut value, body);
    Cow::Owned(value)
}

/// The inverse of [`avro_value`]. `value` must be valid for the schema.
pub fn avro_body<'a>(schema: &flotilla_avro::Schema, value: &'a [u8]) -> &'a [u8] {
    if !schema.is_bytes() {
        return value;
    }
    let continued = value.iter().take_while(|byte| **byte >= 0x80).count();
    &value[continued + 1..]
}

fn with_prefix(id: SchemaId, body: &[u8]) -> Vec<u8> {
    [&prefix(id), body].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    const AVRO: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}"#;
    const PROTOBUF: &str = r#"syntax = "proto3"; message Order { int32 id = 1; } message Refund { string reason = 1; }"#;
    /// As Kafka Connect's converter writes it.
    const JSON: &str = r#"{"$schema": "http://json-schema.org/draft-07/schema#", "$id": "order", "title": "shop.Order",
        "type": "object", "connect.version": 1, "properties": {
        "id": {"connect.index": 0, "oneOf": [{"type": "null"}, {"type": "integer", "connect.type": "int32"}]}}}"#;

    fn all() -> [Schema; 3] {
        [
            (SchemaType::Avro, AVRO),
            (SchemaType::Protobuf, PROTOBUF),
            (SchemaType::Json, JSON),
        ]
        .map(|(schema_type, text)| Schema::parse(schema_type, text, &[]).unwrap())
    }

    fn id() -> SchemaId {
        SchemaId::new(7)
    }

    #[test]
    fn json_round_trips_through_every_type() {
        let bodies: [&[u8]; 3] = [b"\x0a", b"\x00\x08\x05", br#"{"id":5}"#];
        for (schema, body) in all().iter().zip(bodies) {
            let payload = schema.from_json(id(), br#"{"id":5}"#).unwrap();
            assert_eq!(payload, [&[0, 0, 0, 0, 7], body].concat());
            let framed = Framed::parse(&payload, None).unwrap();
            schema.validate(&framed).unwrap();
            assert_eq!(schema.to_json(&framed, 100).unwrap(), r#"{"id":5}"#);
            assert!(schema.to_json(&framed, 4).is_err(), "{schema:?}");
            assert!(schema.from_json(id(), br#"{"id":"five"}"#).is_err());
            let cut = Framed::parse(&payload[..payload.len() - 1], None).unwrap();
            assert!(schema.validate(&cut).is_err() && schema.to_json(&cut, 100).is_err());
        }
    }

    #[test]
    fn avro_of_only_bytes_has_no_length() {
        let schema = Schema::parse(SchemaType::Avro, r#""bytes""#, &[]).unwrap();
        let payload = schema.from_json(id(), br#""aGVsbG8=""#).unwrap();
        assert_eq!(payload[5..], *b"hello");
        let framed = Framed::parse(&payload, None).unwrap();
        schema.validate(&framed).unwrap();
        assert_eq!(schema.to_json(&framed, 100).unwrap(), r#""aGVsbG8=""#);
    }

    #[test]
    fn filters_get_decimals_as_numbers() {
        let avro = r#"{"type":"record","name":"Order","fields":[{"name":"code","type":"string"},
            {"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}}]}"#;
        let protobuf = r#"syntax = "proto3"; import "confluent/type/decimal.proto";
            message Order { string code = 1; confluent.type.Decimal total = 2; }"#;
        for (schema_type, text) in [(SchemaType::Avro, avro), (SchemaType::Protobuf, protobuf)] {
            let schema = Schema::parse(schema_type, text, &[]).unwrap();
            let order = r#"{"code":"7","total":"-250.50"}"#;
            let payload = schema.from_json(id(), order.as_bytes()).unwrap();
            let framed = Framed::parse(&payload, None).unwrap();
            let (json, decimals) = schema.to_json_with_decimals(&framed, 100).unwrap();
            assert_eq!(json, order);
            assert_eq!(
                decimals.json_for_filter(&json).unwrap(),
                r#"{"code":"7","total":-250.50}"#
            );
        }
        let deep = "[".repeat(200) + &"]".repeat(200);
        assert!(Decimals::default().json_for_filter(&deep).is_err());
    }

    #[test]
    fn header_selects_the_protobuf_message() {
        let [_, schema, _] = all();
        let header = [&[1], &[9; 16][..], &[2, 2]].concat();
        let framed = Framed::parse(b"\x0a\x01x", Some(&header)).unwrap();
        schema.validate(&framed).unwrap();
        assert_eq!(schema.to_json(&framed, 100).unwrap(), r#"{"reason":"x"}"#);
        let encoded = schema.from_json_as(id(), "Refund", br#"{"reason":"x"}"#);
        assert_eq!(encoded.unwrap()[5..], *b"\x02\x02\x0a\x01x");
    }

    #[test]
    fn schemas_of_different_types_are_incompatible() {
        for (reader_index, reader) in all().iter().enumerate() {
            for (writer_index, writer) in all().iter().enumerate() {
                let is_same = reader_index == writer_index;
                assert_eq!(reader.incompatibilities(writer).is_empty(), is_same);
                assert_eq!(reader.same_encoding(writer), is_same);
            }
        }
    }

    fn json_reads(reader: &str, writer: &str) -> bool {
        let parse = |text| Schema::parse(SchemaType::Json, text, &[]).unwrap();
        parse(reader).incompatibilities(&parse(writer)).is_empty()
    }

    #[test]
    fn open_object_of_json_schema_must_stay_open() {
        let object = |rest: &str| format!(r#"{{"properties":{{"id":{{"type":"integer"}}{rest}}}"#);
        let open = object("}");
        let closed = object(r#"},"additionalProperties":false"#);
        let strings = object(r#"},"additionalProperties":{"type":"string"}"#);
        let described = object(r#"},"additionalProperties":{"title":"Anything"}"#);
        let wider = object(r#","note":{"type":"string"}}"#);
        let wider_closed = object(r#","note":{"type":"string"}},"additionalProperties":false"#);
        assert!(!json_reads(&closed, &open));
        assert!(!json_reads(&strings, &open));
        assert!(json_reads(&described, &open));
        assert!(json_reads(&wider, &open));
        assert!(json_reads(&open, &closed));
        assert!(json_reads(&wider_closed, &closed));
    }

    #[test]
    fn json_schema_without_values_is_read_by_any_other() {
        assert!(json_reads(r#"{"not":true}"#, r#"{"not":{}}"#));
        assert!(json_reads("false", r#"{"not":true}"#));
        assert!(!json_reads(r#"{"not":true}"#, "true"));
    }

    #[test]
    fn only_the_normalized_text_of_json_schema_sorts_keys() {
        let text = r#"{ "type": "string", "title": "a b" }"#;
        let schema = Schema::parse(SchemaType::Json, text, &[]).unwrap();
        assert_eq!(
            schema.canonical_text(),
            r#"{"type":"string","title":"a b"}"#
        );
        assert_eq!(
            schema.normalized_text(),
            r#"{"title":"a b","type":"string"}"#
        );
    }
}
