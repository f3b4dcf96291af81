//! One file, read from its text or from its descriptor. Its names are not resolved yet.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost_types::field_descriptor_proto::Type;
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};

use super::declarations::{Declarations, Origin};
use super::imports::Import;
use super::{map_entries, scan};
use crate::error::{ParseError, Position};
use crate::limits::PROTOBUF_SCHEMA_BYTES_MAX;

/// The resolver searches all positions once for each error and for each option. A file with more has none.
const POSITIONS_MAX: usize = 10_000;

pub(super) struct Source {
    /// A `FileDescriptorProto`. The decoded form would lose custom options.
    pub(super) encoded: Vec<u8>,
    pub(super) imports: Vec<Import>,
    /// The encoded `source_code_info` field, which gives an error its line.
    pub(super) positions: Vec<u8>,
    pub(super) origin: Origin,
    /// The full names of the messages that `map<…>` and groups declare.
    pub(super) implicit_messages: Vec<String>,
}

impl Source {
    pub(super) fn read(text: &str, declarations: &mut Declarations) -> Result<Self, ParseError> {
        if text.len() > PROTOBUF_SCHEMA_BYTES_MAX {
            return Err(ParseError::Limit {
                max: PROTOBUF_SCHEMA_BYTES_MAX,
                unit: "bytes",
            });
        }
        if is_base64(text.trim()) {
            let encoded = STANDARD.decode(text.trim());
            let encoded = encoded.map_err(|_| ParseError::NotADescriptor)?;
            Self::from_descriptor(encoded, declarations)
        } else {
            Self::from_text(text, declarations)
        }
    }

    pub(super) fn from_descriptor(
        encoded: Vec<u8>,
        declarations: &mut Declarations,
    ) -> Result<Self, ParseError> {
        let file = FileDescriptorProto::decode(encoded.as_slice());
        let file = file.map_err(|_| ParseError::NotADescriptor)?;
        match file.syntax.as_deref() {
            None | Some("proto2" | "proto3") => {}
            Some("editions") => return Err(ParseError::Editions),
            // The resolver panics on these.
            Some(_) => {
                return Err(ParseError::Invalid {
                    position: None,
                    reason: "the syntax of the descriptor is neither proto2 nor proto3".to_owned(),
                });
            }
        }
        declarations.check(&file, Origin::Descriptor)?;
        Ok(Self {
            encoded,
            imports: Import::all_of(&file),
            positions: Vec::new(),
            origin: Origin::Descriptor,
            implicit_messages: Vec::new(),
        })
    }

    /// A file that has nothing but imports.
    pub(super) fn of_imports(imports: Vec<Import>) -> Self {
        Self {
            encoded: Vec::new(),
            imports,
            positions: Vec::new(),
            origin: Origin::Descriptor,
            implicit_messages: Vec::new(),
        }
    }

    fn from_text(text: &str, declarations: &mut Declarations) -> Result<Self, ParseError> {
        let text = scan::prepare(text)?;
        let mut file = protox_parse::parse("", &text).map_err(|error| ParseError::Invalid {
            position: error.span().map(|span| position_of(&text, span.start)),
            reason: error.to_string(),
        })?;
        let mut source_code_info = file.source_code_info.take();
        source_code_info.take_if(|info| info.location.len() > POSITIONS_MAX);
        let positions = FileDescriptorProto {
            source_code_info,
            ..FileDescriptorProto::default()
        };
        file.extension.iter_mut().for_each(shorten_default);
        file.message_type.iter_mut().for_each(adjust);
        declarations.check(&file, Origin::Text)?;
        let package = file.package().to_owned();
        let implicit_messages = map_entries::find_implicit(&package, &mut file.message_type);
        Ok(Self {
            encoded: file.encode_to_vec(),
            imports: Import::all_of(&file),
            positions: positions.encode_to_vec(),
            origin: Origin::Text,
            implicit_messages,
        })
    }
}

/// Every declaration has a character that base64 lacks.
fn is_base64(text: &str) -> bool {
    let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte);
    !text.is_empty() && text.bytes().all(is_digit)
}

fn position_of(text: &str, offset: usize) -> Position {
    let before = &text[..text.floor_char_boundary(offset)];
    let last_line = before.rsplit('\n').next().unwrap_or_default();
    Position {
        line: before.matches('\n').count() + 1,
        column: last_line.chars().count() + 1,
    }
}

fn adjust(message: &mut DescriptorProto) {
    map_entries::mark_explicit(message);
    message.field.iter_mut().for_each(shorten_default);
    message.extension.iter_mut().for_each(shorten_default);
    message.nested_type.iter_mut().for_each(adjust);
}

/// The parser writes `1e100` with all its digits, and Protobuf for Python refuses such a descriptor.
fn shorten_default(field: &mut FieldDescriptorProto) {
    if field.type_name.is_none()
        && matches!(field.r#type(), Type::Double | Type::Float)
        && let Ok(value) = field.default_value().parse::<f64>()
    {
        field.default_value = Some(format!("{value:?}").to_lowercase());
    }
}
