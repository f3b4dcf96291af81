//! A parsed Protobuf schema.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_json::{DecimalSpan, Shape, Step};

use crate::compatibility::{self, Incompatibility};
use crate::compile::Compiled;
use crate::error::{DecodeError, EncodeError, ParseError};
use crate::payload::indexes::{self, split_indexes};
use crate::payload::{from_json, to_json};
use crate::print::{Form, print};
use crate::shape::{message_names, shapes};
use crate::table::Table;

/// A `.proto` file with its imports resolved.
///
/// A `body` is what follows the schema id in a record: the message indexes, and then the message.
#[derive(Debug)]
pub struct Schema {
    table: Table,
    canonical: String,
    normalized: String,
    descriptor: Vec<u8>,
    missing_imports: Vec<String>,
    /// Whether it is valid only with the last of several references that have one name.
    needs_last_references: bool,
}

impl Schema {
    /// Parses the text of a `.proto` file, or a `FileDescriptorProto` in base64.
    ///
    /// `references` has the import path and the text of every file that is imported, directly or not. The files
    /// below `google/protobuf/`, `google/type/` and `confluent/` are built in.
    ///
    /// Of several references with one path, the last one counts if it only adds to the first one, or if the schema needs it.
    pub fn parse(text: &str, references: &[(&str, &str)]) -> Result<Self, ParseError> {
        let with_first = Self::read(text, references);
        let last: BTreeMap<_, _> = references.iter().copied().collect();
        if last.len() == references.len() {
            return with_first;
        }
        match (with_first, Self::read(text, &Vec::from_iter(last))) {
            (Ok(first), Ok(last)) if last.table.includes(&first.table) => Ok(Self {
                table: last.table,
                ..first
            }),
            (Err(_), Ok(last)) => Ok(Self {
                needs_last_references: true,
                ..last
            }),
            (with_first, _) => with_first,
        }
    }

    fn read(text: &str, references: &[(&str, &str)]) -> Result<Self, ParseError> {
        let mut compiled = Compiled::new(text, references)?;
        let mut canonical = print(&compiled, Form::Canonical);
        // The canonical text is what gets stored. So it must be valid, and it alone decides what the schema means.
        if canonical != text {
            compiled = Compiled::new(&canonical, references).map_err(without_position)?;
            canonical = print(&compiled, Form::Canonical);
        }
        Ok(Self {
            table: Table::new(&compiled.indexed_file(), &compiled.implicit_messages),
            canonical,
            normalized: print(&compiled, Form::Normalized),
            descriptor: compiled.serialize()?,
            missing_imports: compiled.missing_imports,
            needs_last_references: false,
        })
    }

    /// The text to store. It has no comments. It is the same for a file and for its descriptor, unless the file
    /// has options without a definition, or a map before a nested message.
    pub fn canonical_text(&self) -> String {
        self.canonical.clone()
    }

    /// The canonical text with sorted imports, options, fields and enum values, and with fully qualified type names.
    pub fn normalized_text(&self) -> String {
        self.normalized.clone()
    }

    /// The normalized text, and the messages that count for message indexes. The normalized text does not show whether the
    /// entry of a map counts.
    pub fn positioned_text(&self) -> String {
        format!("{}\n{}", self.normalized, indexes::describe(&self.table))
    }

    /// The imports that are neither among the references nor built in. The schema uses none of their types.
    pub fn missing_imports(&self) -> &[String] {
        &self.missing_imports
    }

    /// Whether nodes that support only format level 3 cannot parse the canonical text.
    pub fn needs_format_level_4(&self) -> bool {
        self.needs_last_references || !self.missing_imports.is_empty()
    }

    /// The `FileDescriptorProto` in base64.
    pub fn serialized_text(&self) -> String {
        STANDARD.encode(&self.descriptor)
    }

    /// An estimate of the memory that the schema takes.
    pub fn memory_bytes(&self) -> usize {
        let texts = self.canonical.capacity() + self.normalized.capacity();
        size_of::<Self>() + texts + self.descriptor.capacity() + self.table.memory_bytes()
    }

    /// The reasons why this schema cannot read what `writer` wrote. It is empty if it can.
    pub fn incompatibilities(&self, writer: &Self) -> Vec<Incompatibility> {
        compatibility::incompatibilities(&self.table, &writer.table)
    }

    pub fn validate(&self, body: &[u8]) -> Result<(), DecodeError> {
        let (indexes, message) = split_indexes(body)?;
        self.validate_message(indexes, message)
    }

    /// Validates a message whose encoded indexes are elsewhere, such as in a header.
    pub fn validate_message(&self, indexes: &[u8], message: &[u8]) -> Result<(), DecodeError> {
        indexes::validate_selected(&self.table, indexes, message)
    }

    /// Validates a body and writes it as JSON.
    ///
    /// This follows the JSON mapping of Protobuf, with these differences: fields have their original names, 64-bit
    /// integers are numbers, Confluent's decimal is a string, and `Any` and `FieldMask` are ordinary messages.
    /// A field that is not set is left out only if it has presence and declares no default.
    pub fn to_json(&self, body: &[u8], json_bytes_max: usize) -> Result<String, DecodeError> {
        let (indexes, message) = split_indexes(body)?;
        self.message_to_json(indexes, message, json_bytes_max)
    }

    /// Like [`Self::to_json`], for a message whose encoded indexes are elsewhere.
    pub fn message_to_json(
        &self,
        indexes: &[u8],
        message: &[u8],
        json_bytes_max: usize,
    ) -> Result<String, DecodeError> {
        Ok(self
            .message_to_json_with_decimals(indexes, message, json_bytes_max)?
            .0)
    }

    /// Like [`Self::message_to_json`], and tells where the JSON has decimals.
    pub fn message_to_json_with_decimals(
        &self,
        indexes: &[u8],
        message: &[u8],
        json_bytes_max: usize,
    ) -> Result<(String, Vec<DecimalSpan>), DecodeError> {
        let id = indexes::find(&self.table, indexes, message)?;
        to_json(&self.table, id, message, json_bytes_max)
    }

    /// The full name of the message that encoded indexes select.
    pub fn message_name(&self, indexes: &[u8], message: &[u8]) -> Result<&str, DecodeError> {
        let id = indexes::find(&self.table, indexes, message)?;
        Ok(&self.table.message(id).full_name)
    }

    /// The full names of the messages of the file, with the nested ones.
    pub fn message_names(&self) -> Vec<String> {
        message_names(&self.table)
    }

    /// What the JSON has at `path`, for each message that is not just a part of another one. Decimals count as numbers.
    pub fn shapes(&self, path: &[Step]) -> BTreeMap<String, Shape> {
        shapes(&self.table, path)
    }

    /// Encodes JSON as a body with the first message of the file.
    ///
    /// It takes what [`Self::to_json`] writes, and also names in lowerCamelCase and numbers in strings.
    pub fn from_json(&self, json: &[u8]) -> Result<Vec<u8>, EncodeError> {
        let id = *self.table.top_level.first().ok_or(EncodeError::NoMessage)?;
        let mut body = indexes::encode(&[0]);
        body.extend(from_json(&self.table, id, json)?);
        Ok(body)
    }

    /// Encodes JSON as a body with a message of the file. Its name can lack the package.
    pub fn from_json_as(&self, message: &str, json: &[u8]) -> Result<Vec<u8>, EncodeError> {
        let (id, mut body) = indexes::find_by_name(&self.table, message)?;
        body.extend(from_json(&self.table, id, json)?);
        Ok(body)
    }
}

/// A position in the canonical text would mislead the author of the original.
fn without_position(mut error: ParseError) -> ParseError {
    if let ParseError::Invalid { position, .. } = &mut error {
        *position = None;
    }
    error
}
