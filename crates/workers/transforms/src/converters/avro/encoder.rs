//! Turns the JSON of a payload into Avro in one pass, without building its values.

use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flotilla_avro::write;

use super::default_of;
use crate::error::TransformError;
use crate::scalar::Scalar;
use crate::schema::{Kind, Schema};

/// The indexes 0 and 1 of a union, as Avro writes them.
const FIRST: u8 = 0;
const SECOND: u8 = 2;
const END_OF_ITEMS: u8 = 0;

pub(super) struct Encoder {
    root: Node,
}

struct Node {
    shape: Shape,
    /// The index of the type in the union with null.
    branch: Option<u8>,
    /// The bytes for null. `None` if a value is required.
    null: Option<Box<[u8]>>,
}

enum Shape {
    Int,
    Long,
    Float,
    Double,
    Boolean,
    String,
    Bytes,
    /// Confluent's serializers write a key or a value of only bytes without their length.
    RawBytes,
    Array(Box<Node>),
    Map(Box<Node>),
    Record(Vec<Field>),
}

struct Field {
    name: String,
    /// All before the value, as in `,"id":`.
    label: Box<[u8]>,
    node: Node,
}

/// The JSON that is left, and the Avro so far.
struct Pass<'a> {
    rest: &'a [u8],
    out: &'a mut Vec<u8>,
    /// The fields around a value that does not fit, from the inside.
    path: Vec<&'a str>,
}

impl Encoder {
    pub(super) fn new(schema: &Schema, null_is_default: bool) -> Self {
        let mut root = Node::new(schema, null_is_default);
        if matches!(root.shape, Shape::Bytes) && root.branch.is_none() {
            root.shape = Shape::RawBytes;
        }
        Self { root }
    }

    pub(super) fn encode(&self, json: &[u8]) -> Result<Vec<u8>, TransformError> {
        let mut out = Vec::with_capacity(json.len() / 2 + 16);
        convert(json, &mut out, |pass| pass.value(&self.root))?;
        Ok(out)
    }

    pub(super) fn encode_first_fields(
        &self,
        json: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), TransformError> {
        convert(json, out, |pass| {
            let Shape::Record(fields) = &self.root.shape else {
                return None;
            };
            pass.out.extend(self.root.branch);
            pass.open_record(fields)
        })
    }
}

/// `read` must take all of the JSON.
fn convert<'a>(
    json: &'a [u8],
    out: &'a mut Vec<u8>,
    read: impl FnOnce(&mut Pass<'a>) -> Option<()>,
) -> Result<(), TransformError> {
    let mut pass = Pass {
        rest: json,
        out,
        path: Vec::new(),
    };
    if read(&mut pass).is_some() && pass.rest.is_empty() {
        return Ok(());
    }
    let error = TransformError::new(if pass.rest.starts_with(b"null") {
        "it is null, but its schema requires a value"
    } else {
        "its value does not have the type of its schema"
    });
    if pass.path.is_empty() {
        return Err(error);
    }
    pass.path.reverse();
    Err(error.within(format_args!("field `{}`", pass.path.join("."))))
}

impl Node {
    fn new(schema: &Schema, null_is_default: bool) -> Self {
        let default = default_of(schema);
        let (own_index, null_index) = if default.is_some() {
            (FIRST, SECOND)
        } else {
            (SECOND, FIRST)
        };
        let branch = schema.is_optional.then_some(own_index);
        let null = match default {
            Some(default) if null_is_default || !schema.is_optional => {
                let mut bytes = Vec::from_iter(branch);
                write_scalar(default, &mut bytes);
                Some(bytes.into())
            }
            _ => schema.is_optional.then(|| [null_index].into()),
        };
        let inner = |schema| Box::new(Self::new(schema, null_is_default));
        let shape = match &schema.kind {
            Kind::Int8 | Kind::Int16 | Kind::Int32 => Shape::Int,
            Kind::Int64 => Shape::Long,
            Kind::Float32 => Shape::Float,
            Kind::Float64 => Shape::Double,
            Kind::Boolean => Shape::Boolean,
            Kind::String => Shape::String,
            Kind::Bytes => Shape::Bytes,
            Kind::Array(items) => Shape::Array(inner(items)),
            Kind::Map(values) => Shape::Map(inner(values)),
            Kind::Struct(fields) => {
                let fields = fields.iter().enumerate().map(|(index, (name, schema))| {
                    let separator = if index == 0 { "" } else { "," };
                    Field {
                        name: name.to_string(),
                        label: format!("{separator}\"{name}\":").into_bytes().into(),
                        node: Self::new(schema, null_is_default),
                    }
                });
                Shape::Record(fields.collect())
            }
        };
        Self {
            shape,
            branch,
            null,
        }
    }
}

/// Each function returns `None` if the JSON does not fit.
impl<'a> Pass<'a> {
    fn value(&mut self, node: &'a Node) -> Option<()> {
        if let Some(rest) = self.rest.strip_prefix(b"null") {
            self.out.extend_from_slice(node.null.as_deref()?);
            self.rest = rest;
            return Some(());
        }
        if let Some(branch) = node.branch {
            self.out.push(branch);
        }
        match &node.shape {
            Shape::Int => {
                let number = i32::try_from(self.integer()?).ok()?;
                write::int(self.out, number);
            }
            Shape::Long => {
                let number = self.integer()?;
                write::long(self.out, number);
            }
            Shape::Float => {
                let number = self.word()?;
                write::float(self.out, number);
            }
            Shape::Double => {
                let number = self.word()?;
                write::double(self.out, number);
            }
            Shape::Boolean => {
                let flag = self.word()?;
                write::boolean(self.out, flag);
            }
            Shape::String => self.string()?,
            Shape::Bytes => {
                let start = self.out.len();
                self.base64()?;
                write::insert_index(self.out, start, self.out.len() - start);
            }
            Shape::RawBytes => self.base64()?,
            Shape::Array(items) => self.items(*b"[]", |pass| pass.value(items))?,
            Shape::Map(values) => self.items(*b"{}", |pass| {
                pass.string()?;
                pass.skip(b':')?;
                pass.value(values)
            })?,
            Shape::Record(fields) => {
                self.open_record(fields)?;
                self.skip(b'}')?;
            }
        }
        Some(())
    }

    /// Ends before the closing brace, or where the JSON ends after a field.
    fn open_record(&mut self, fields: &'a [Field]) -> Option<()> {
        self.skip(b'{')?;
        for field in fields {
            self.rest = self.rest.strip_prefix(&*field.label)?;
            if self.value(&field.node).is_none() {
                self.path.push(&field.name);
                return None;
            }
            if self.rest.is_empty() {
                break;
            }
        }
        Some(())
    }

    /// Writes all items as one block.
    fn items(
        &mut self,
        [open, close]: [u8; 2],
        item: impl Fn(&mut Self) -> Option<()>,
    ) -> Option<()> {
        self.skip(open)?;
        let start = self.out.len();
        let mut count = 0;
        while self.skip(close).is_none() {
            if count > 0 {
                self.skip(b',')?;
            }
            item(self)?;
            count += 1;
        }
        if count > 0 {
            write::insert_index(self.out, start, count);
        }
        self.out.push(END_OF_ITEMS);
        Some(())
    }

    fn integer(&mut self) -> Option<i64> {
        let is_negative = self.skip(b'-').is_some();
        let mut magnitude: u64 = 0;
        let mut length = 0;
        while let Some(digit @ b'0'..=b'9') = self.rest.get(length) {
            magnitude = magnitude
                .checked_mul(10)?
                .checked_add(u64::from(digit - b'0'))?;
            length += 1;
        }
        if length == 0 || matches!(self.rest.get(length), Some(b'.' | b'e' | b'E')) {
            return None;
        }
        self.rest = &self.rest[length..];
        if is_negative {
            0_i64.checked_sub_unsigned(magnitude)
        } else {
            magnitude.try_into().ok()
        }
    }

    /// A boolean or a float. Floats that are not finite are strings.
    fn word<T: FromStr>(&mut self) -> Option<T> {
        let end = self
            .rest
            .iter()
            .position(|byte| matches!(byte, b',' | b'}' | b']'));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        let value = std::str::from_utf8(word)
            .ok()?
            .trim_matches('"')
            .parse()
            .ok()?;
        self.rest = rest;
        Some(value)
    }

    fn string(&mut self) -> Option<()> {
        self.skip(b'"')?;
        let mut run = self.until_special()?;
        if self.skip(b'"').is_some() {
            write::bytes(self.out, run);
            return Some(());
        }
        let start = self.out.len();
        loop {
            self.out.extend_from_slice(run);
            if self.skip(b'"').is_some() {
                write::insert_index(self.out, start, self.out.len() - start);
                return Some(());
            }
            let character = self.escape()?;
            self.out
                .extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            run = self.until_special()?;
        }
    }

    /// Takes the bytes before the next quote or backslash.
    fn until_special(&mut self) -> Option<&'a [u8]> {
        let (run, rest) = self.rest.split_at(memchr::memchr2(b'"', b'\\', self.rest)?);
        self.rest = rest;
        Some(run)
    }

    /// Connectors write a code only for control characters, so there are no surrogate pairs.
    fn escape(&mut self) -> Option<char> {
        let ([_, letter], rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        match letter {
            b'n' => Some('\n'),
            b'r' => Some('\r'),
            b't' => Some('\t'),
            b'b' => Some('\u{8}'),
            b'f' => Some('\u{c}'),
            b'"' | b'\\' | b'/' => Some(char::from(*letter)),
            b'u' => {
                let (digits, rest) = rest.split_first_chunk::<4>()?;
                self.rest = rest;
                char::from_u32(u32::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?)
            }
            _ => None,
        }
    }

    fn base64(&mut self) -> Option<()> {
        self.skip(b'"')?;
        let text = self.until_special()?;
        STANDARD.decode_vec(text, self.out).ok()?;
        self.skip(b'"')
    }

    fn skip(&mut self, expected: u8) -> Option<()> {
        self.rest = self.rest.strip_prefix(&[expected])?;
        Some(())
    }
}

fn write_scalar(scalar: &Scalar, out: &mut Vec<u8>) {
    match scalar {
        Scalar::Boolean(flag) => write::boolean(out, *flag),
        Scalar::Integer(number) => write::long(out, *number),
        Scalar::Float32(number) => write::float(out, *number),
        Scalar::Float64(number) => write::double(out, *number),
        Scalar::Decimal(decimal) => write::bytes(out, &decimal.unscaled),
        Scalar::Text(text) => write::string(out, text),
        Scalar::Bytes(bytes) => write::bytes(out, bytes),
    }
}
