//! Walks over an encoded value, to validate it or to write it as JSON.
//!
//! Nulls and empty records take no bytes, so the size of the input alone does not bound the work. Each field and each
//! item costs a step, which is paid before the record or the block is read.

mod error;
mod input;
mod output;

use flotilla_json::DecimalSpan;

use self::error::Decoded;
pub use self::error::{DecodeError, DecodeErrorKind};
use self::input::Input;
use self::output::{Discard, Json, Output};
use crate::limits::{
    AVRO_DECIMAL_BYTES_MAX, AVRO_STEPS_BASE, AVRO_STEPS_PER_BYTE, AVRO_VALUE_DEPTH_MAX,
};
use crate::path::Segment;
use crate::types::{Kind, Record, Type, TypeId, Types};

struct Walker<'a, O> {
    types: &'a Types,
    input: Input<'a>,
    output: O,
    steps_left: usize,
    depth: usize,
}

pub(crate) fn validate(types: &Types, root: TypeId, body: &[u8]) -> Result<(), DecodeError> {
    walk(types, root, body, Discard).map_err(|error| *error)?;
    Ok(())
}

pub(crate) fn to_json(
    types: &Types,
    root: TypeId,
    body: &[u8],
    bytes_max: usize,
) -> Result<(String, Vec<DecimalSpan>), DecodeError> {
    let text = String::with_capacity(bytes_max.min(64 + 2 * body.len()));
    let output = Json {
        text,
        bytes_max,
        decimals: Vec::new(),
    };
    let json = walk(types, root, body, output).map_err(|error| *error)?;
    Ok((json.text, json.decimals))
}

/// The branch of a value whose type is a union.
pub(crate) fn branch_index(body: &[u8]) -> Option<usize> {
    usize::try_from(Input(body).int().ok()?).ok()
}

fn walk<O: Output>(types: &Types, root: TypeId, body: &[u8], output: O) -> Decoded<O> {
    let mut walker = Walker {
        types,
        input: Input(body),
        output,
        steps_left: body
            .len()
            .saturating_mul(AVRO_STEPS_PER_BYTE)
            .saturating_add(AVRO_STEPS_BASE),
        depth: 0,
    };
    walker.value(root)?;
    match walker.input.remaining() {
        0 => Ok(walker.output),
        size => Err(DecodeErrorKind::TrailingBytes(size).into()),
    }
}

impl<O: Output> Walker<'_, O> {
    /// Inlined into the loops over fields and items, so that only records, arrays and maps cost a call.
    #[inline(always)]
    fn value(&mut self, id: TypeId) -> Decoded<()> {
        let mut current = &self.types[id];
        if let Kind::Union(branches) = &current.kind {
            let index = self.input.int()?;
            let branch = item(branches, index).ok_or(DecodeErrorKind::UnknownBranch(index))?;
            if item(&current.wrapped, index) == Some(&true) {
                return self.wrapped(*branch);
            }
            current = &self.types[*branch];
        }
        match &current.kind {
            Kind::Null => self.output.literal("null"),
            Kind::Boolean => match self.input.array()? {
                [0] => self.output.literal("false"),
                [1] => self.output.literal("true"),
                [byte] => return Err(DecodeErrorKind::InvalidBoolean(byte).into()),
            },
            Kind::Int => self.output.integer(self.input.int()?),
            Kind::Long => self.output.integer(self.input.long()?),
            Kind::Float => self.output.float(f32::from_le_bytes(self.input.array()?)),
            Kind::Double => self.output.float(f64::from_le_bytes(self.input.array()?)),
            Kind::String => self.output.string(self.input.bytes()?)?,
            Kind::Bytes => self.bytes(current)?,
            Kind::Fixed(fixed) => self
                .output
                .bytes(self.input.take(fixed.size)?, current.decimal)?,
            Kind::Enum(enumeration) => {
                let index = self.input.int()?;
                let symbol = item(&enumeration.symbols, index);
                self.output
                    .name(symbol.ok_or(DecodeErrorKind::UnknownSymbol(index))?);
            }
            Kind::Record(record) => self.record(record)?,
            Kind::Array(items) => self.array(*items)?,
            Kind::Map(values) => self.map(*values)?,
            Kind::Union(_) => unreachable!("the parser refuses a union in a union"),
        }
        self.output.check_size()
    }

    #[inline(always)]
    fn bytes(&mut self, current: &Type) -> Decoded<()> {
        let bytes = self.input.bytes()?;
        if bytes.len() > AVRO_DECIMAL_BYTES_MAX && current.decimal.is_some() {
            return Err(DecodeErrorKind::DecimalTooLong.into());
        }
        self.output.bytes(bytes, current.decimal)
    }

    /// The wrapper counts as a level, so that the JSON can be parsed again.
    #[inline(never)]
    fn wrapped(&mut self, branch: TypeId) -> Decoded<()> {
        let name = self.types[branch].kind.label();
        self.open("{")?;
        // A namespace can have characters that need escapes.
        self.output.string(name.as_bytes())?;
        self.output.literal(":");
        self.value(branch)
            .map_err(|error| error.inside(Segment::field(name)))?;
        self.close("}");
        self.output.check_size()
    }

    #[inline(never)]
    fn record(&mut self, record: &Record) -> Decoded<()> {
        self.spend(record.fields.len())?;
        let encoded = self.input.0;
        self.open("{")?;
        for field in &record.fields {
            self.output.separate();
            self.output.name(&field.name);
            self.output.literal(":");
            self.value(field.type_id)
                .map_err(|error| error.inside(Segment::field(&field.name)))?;
        }
        if O::HAS_TEXT && record.is_variable_scale_decimal(self.types) {
            let mut fields = Input(encoded);
            self.output
                .note_decimal_object(fields.int()?, fields.bytes()?);
        }
        self.close("}");
        Ok(())
    }

    #[inline(never)]
    fn array(&mut self, items: TypeId) -> Decoded<()> {
        self.open("[")?;
        self.blocks(|walker, index| {
            walker
                .value(items)
                .map_err(|error| error.inside(Segment::Item(index)))
        })?;
        self.close("]");
        Ok(())
    }

    #[inline(never)]
    fn map(&mut self, values: TypeId) -> Decoded<()> {
        self.open("{")?;
        self.blocks(|walker, _| {
            let key = walker.input.bytes()?;
            walker.output.string(key)?;
            walker.output.literal(":");
            walker
                .value(values)
                .map_err(|error| error.inside(Segment::field(&String::from_utf8_lossy(key))))
        })?;
        self.close("}");
        Ok(())
    }

    /// A negative count is followed by the size of the block. Readers that skip the block rely on it.
    fn blocks(&mut self, read_item: impl Fn(&mut Self, usize) -> Decoded<()>) -> Decoded<()> {
        let mut start = 0;
        loop {
            let signed_count = self.input.long()?;
            if signed_count == 0 {
                return Ok(());
            }
            let declared_size = if signed_count < 0 {
                Some(self.input.length()?)
            } else {
                None
            };
            let count = usize::try_from(signed_count.unsigned_abs()).unwrap_or(usize::MAX);
            self.spend(count)?;
            let before = self.input.remaining();
            for index in start..start + count {
                self.output.separate();
                read_item(self, index)?;
            }
            if declared_size.is_some_and(|size| size != before - self.input.remaining()) {
                return Err(DecodeErrorKind::WrongBlockSize.into());
            }
            start += count;
        }
    }

    fn spend(&mut self, steps: usize) -> Decoded<()> {
        self.steps_left = self
            .steps_left
            .checked_sub(steps)
            .ok_or(DecodeErrorKind::TooManyItems)?;
        Ok(())
    }

    fn open(&mut self, bracket: &str) -> Decoded<()> {
        if self.depth == AVRO_VALUE_DEPTH_MAX {
            return Err(DecodeErrorKind::TooDeep.into());
        }
        self.depth += 1;
        self.output.literal(bracket);
        Ok(())
    }

    fn close(&mut self, bracket: &str) {
        self.depth -= 1;
        self.output.literal(bracket);
    }
}

fn item<T>(items: &[T], index: i64) -> Option<&T> {
    items.get(usize::try_from(index).ok()?)
}
