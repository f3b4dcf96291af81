//! A parsed schema, and all that can be done with it.

use std::collections::BTreeMap;

use flotilla_json::{DecimalSpan, Shape, Step};

use crate::compare::{self, Incompatibility};
use crate::decode::{self, DecodeError};
use crate::encode::{self, EncodeError, EncodeErrorKind, Encoder};
use crate::json::{KeyOrder, excerpt};
use crate::limits::AVRO_REFERENCES_BYTES_MAX;
use crate::parse::{ParseError, Parser};
use crate::print::print;
use crate::shape::shapes;
use crate::types::{Kind, TypeId, Types};

/// An Avro schema with the types of its references.
#[derive(Debug)]
pub struct Schema {
    types: Types,
    root: TypeId,
    /// The roots of the references.
    referenced: Vec<TypeId>,
    canonical_text: String,
}

impl Schema {
    /// `references` has the name and the text of all direct and indirect references, dependencies first.
    ///
    /// Like Confluent's registry, this accepts a default that does not fit its field. See [`Self::check_defaults`].
    pub fn parse(text: &str, references: &[(&str, &str)]) -> Result<Self, ParseError> {
        let schema = Self::read(text, references)?;
        if schema.canonical_text == text {
            return Ok(schema);
        }
        // The canonical text moves each definition to its first use, where it can hide a type without a namespace.
        match Self::read(&schema.canonical_text, references) {
            Ok(stored)
                if stored.canonical_text == schema.canonical_text
                    && stored.same_encoding(&schema) =>
            {
                Ok(schema)
            }
            Err(ParseError::TooManyParts) => Err(ParseError::TooManyParts),
            _ => Err(ParseError::AmbiguousName),
        }
    }

    fn read(text: &str, references: &[(&str, &str)]) -> Result<Self, ParseError> {
        let references_bytes: usize = references.iter().map(|(_, text)| text.len()).sum();
        if references_bytes > AVRO_REFERENCES_BYTES_MAX {
            return Err(ParseError::ReferencesTooLarge);
        }
        let mut parser = Parser::default();
        let mut referenced = Vec::new();
        for (name, text) in references {
            referenced.push(parser.read(text).map_err(|error| ParseError::InReference {
                name: excerpt(name),
                error: Box::new(error),
            })?);
        }
        let root = parser.read(text)?;
        let types = parser.finish();
        let canonical_text = print(&types, root, &referenced, KeyOrder::AsWritten)?;
        Ok(Self {
            types,
            root,
            referenced,
            canonical_text,
        })
    }

    /// Checks that each default fits its field. Confluent's registry does so when it normalizes a new schema.
    pub fn check_defaults(&self) -> Result<(), ParseError> {
        let mut encoder = Encoder::new(&self.types, self.canonical_text.len());
        for current in self.types.iter() {
            let Kind::Record(record) = &current.kind else {
                continue;
            };
            if let Some(field) = record
                .fields
                .iter()
                .find(|field| !encoder.has_valid_default(field))
            {
                return Err(ParseError::InvalidDefault {
                    field: format!("{}.{}", current.kind.label(), field.name),
                    default: excerpt(field.default.as_deref().unwrap_or_default()),
                });
            }
        }
        Ok(())
    }

    /// What Java's `Schema.toString` prints, with references by name. It keeps documentation, defaults and properties.
    pub fn canonical_text(&self) -> String {
        self.canonical_text.clone()
    }

    /// The canonical text with properties, aliases and the keys of defaults in sorted order.
    pub fn normalized_text(&self) -> String {
        print(&self.types, self.root, &self.referenced, KeyOrder::Sorted)
            .expect("the order changes neither the size nor the depth of the canonical text")
    }

    /// The normalized text with the referenced types written out. `None` if that exceeds the limits of a schema.
    pub fn resolved_text(&self) -> Option<String> {
        print(&self.types, self.root, &[], KeyOrder::Sorted).ok()
    }

    /// The decimals that count as plain bytes, because their attributes are invalid.
    pub fn ignored_decimals(&self) -> Vec<String> {
        compare::ignored_decimals(&self.types)
    }

    /// The full name of a record, an enum or a fixed type.
    pub fn name(&self) -> Option<&str> {
        let declaration = self.types[self.root].kind.declaration()?;
        Some(declaration.name.full())
    }

    /// An estimate, for caches.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.types.memory_bytes() + self.canonical_text.capacity()
    }

    /// Why a reader with this schema cannot read all data of `writer`. Empty if it can.
    pub fn incompatibilities(&self, writer: &Self) -> Vec<Incompatibility> {
        compare::incompatibilities(self.rooted(), writer.rooted())
    }

    /// What a reader with this schema gets wrong although it is compatible: a changed scale or logical type, or an invalid default.
    pub fn warnings(&self, writer: &Self) -> Vec<String> {
        compare::warnings(self.rooted(), writer.rooted())
    }

    /// Whether both schemas give each value the same bytes. The names of types, documentation, defaults and
    /// properties can differ, except for logical types and the scale of a decimal.
    pub fn same_encoding(&self, other: &Self) -> bool {
        compare::same_encoding(self.rooted(), other.rooted())
    }

    /// Checks that `body` is exactly one value. It allocates only for an error.
    pub fn validate(&self, body: &[u8]) -> Result<(), DecodeError> {
        decode::validate(&self.types, self.root, body)
    }

    /// Decodes a value.
    ///
    /// A branch of a union has no wrapper, unless it is named and could be taken for another one: then it is
    /// `{"full.Name": value}`. Bytes are base64. Decimals, NaN and the infinities are strings. Other logical types are
    /// shown as their underlying type.
    pub fn to_json(&self, body: &[u8], json_bytes_max: usize) -> Result<String, DecodeError> {
        Ok(self.to_json_with_decimals(body, json_bytes_max)?.0)
    }

    /// Like [`Self::to_json`], and tells where the JSON has decimals.
    pub fn to_json_with_decimals(
        &self,
        body: &[u8],
        json_bytes_max: usize,
    ) -> Result<(String, Vec<DecimalSpan>), DecodeError> {
        decode::to_json(&self.types, self.root, body, json_bytes_max)
    }

    /// The name of a value's type, and whether its JSON is in a wrapper with this name. For a union, it is the name or the keyword
    /// of the value's branch. `None` for another type without a name.
    pub fn type_of(&self, body: &[u8]) -> Option<(&str, bool)> {
        let root = &self.types[self.root];
        let Kind::Union(branches) = &root.kind else {
            return Some((self.name()?, false));
        };
        let index = decode::branch_index(body)?;
        let branch = &self.types[*branches.get(index)?];
        Some((branch.kind.label(), root.wraps(index)))
    }

    /// What the JSON has at `path`, for each type that a value can have. Decimals count as numbers.
    pub fn shapes(&self, path: &[Step]) -> BTreeMap<String, Shape> {
        shapes(&self.types, self.root, path)
    }

    /// Whether a value is nothing but bytes.
    pub fn is_bytes(&self) -> bool {
        matches!(self.types[self.root].kind, Kind::Bytes)
    }

    /// The inverse of [`Self::to_json`]. Missing fields get their defaults, and a decimal can also be a number.
    /// An integer can be written like `12.0`, and a timestamp or a date as in RFC 3339.
    ///
    /// If several branches of a union fit, it prefers one that loses nothing. Named branches that fit equally well are
    /// an error. Any branch can be in a wrapper with its keyword, or its full or short name.
    pub fn from_json(&self, json: &[u8]) -> Result<Vec<u8>, EncodeError> {
        let body = encode::from_json(&self.types, self.root, json)?;
        // Thousands of items that take no bytes can be encoded, but not decoded.
        if self.validate(&body).is_err() {
            return Err(EncodeErrorKind::TooManySteps.into());
        }
        Ok(body)
    }

    fn rooted(&self) -> (&Types, TypeId) {
        (&self.types, self.root)
    }
}
