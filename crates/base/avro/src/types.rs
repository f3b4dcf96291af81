//! The types of a schema, in one table. Types refer to each other by index, so recursion needs no pointers.

use std::collections::HashMap;
use std::ops::Index;

use crate::decimal::Decimal;
use crate::name::Name;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct TypeId(u32);

#[derive(Debug, Default)]
pub(crate) struct Types(Vec<Type>);

#[derive(Debug)]
pub(crate) struct Type {
    pub(crate) kind: Kind,
    /// Only bytes and fixed types can be decimals.
    pub(crate) decimal: Option<Decimal>,
    pub(crate) properties: Properties,
    /// For each branch of a union, whether JSON names it in a wrapper. Empty if none has one.
    pub(crate) wrapped: Box<[bool]>,
}

/// The attributes that Avro does not define, and `logicalType`: names with compact JSON, in the order of the text.
pub(crate) type Properties = Box<[(String, String)]>;

#[derive(Debug)]
#[repr(u8)]
pub(crate) enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(TypeId),
    Map(TypeId),
    Union(Box<[TypeId]>),
    Record(Box<Record>),
    Enum(Box<Enum>),
    Fixed(Box<Fixed>),
}

/// What records, enums and fixed types have in common.
#[derive(Debug)]
pub(crate) struct Declaration {
    pub(crate) name: Name,
    pub(crate) doc: Option<String>,
    pub(crate) aliases: Vec<Name>,
}

#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) declaration: Declaration,
    /// Its type is written as `error`.
    pub(crate) is_error: bool,
    pub(crate) fields: Vec<Field>,
    pub(crate) positions: HashMap<String, usize>,
}

#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) type_id: TypeId,
    pub(crate) doc: Option<String>,
    /// Compact JSON. It may not fit the type.
    pub(crate) default: Option<String>,
    /// `None` is ascending.
    pub(crate) order: Option<&'static str>,
    pub(crate) aliases: Vec<String>,
    pub(crate) properties: Properties,
}

#[derive(Debug)]
pub(crate) struct Enum {
    pub(crate) declaration: Declaration,
    pub(crate) symbols: Vec<String>,
    pub(crate) positions: HashMap<String, usize>,
    pub(crate) default: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Fixed {
    pub(crate) declaration: Declaration,
    pub(crate) size: usize,
}

impl Types {
    pub(crate) fn push(&mut self, new: Type) -> TypeId {
        let index = u32::try_from(self.0.len()).expect("the parser limits the number of types");
        self.0.push(new);
        TypeId(index)
    }

    pub(crate) fn replace(&mut self, id: TypeId, new: Type) {
        self.0[id.0 as usize] = new;
    }

    pub(crate) fn set_wrapped(&mut self, id: TypeId, wrapped: Box<[bool]>) {
        self.0[id.0 as usize].wrapped = wrapped;
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = TypeId> {
        (0..).map(TypeId).take(self.0.len())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Type> {
        self.0.iter()
    }

    /// An estimate.
    pub(crate) fn memory_bytes(&self) -> usize {
        let heap_bytes: usize = self.iter().map(Type::heap_bytes).sum();
        self.0.capacity() * size_of::<Type>() + heap_bytes
    }
}

impl Index<TypeId> for Types {
    type Output = Type;

    #[inline]
    fn index(&self, id: TypeId) -> &Type {
        &self.0[id.0 as usize]
    }
}

impl Type {
    pub(crate) fn plain(kind: Kind) -> Self {
        Self {
            kind,
            decimal: None,
            properties: Properties::default(),
            wrapped: Box::default(),
        }
    }

    #[inline]
    pub(crate) fn wraps(&self, branch: usize) -> bool {
        self.wrapped.get(branch) == Some(&true)
    }

    /// In JSON.
    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        let (_, json) = self.properties.iter().find(|(key, _)| key == name)?;
        Some(json)
    }

    /// As in Java, only a string is a logical type.
    pub(crate) fn logical_type(&self) -> Option<&str> {
        let json = self.property("logicalType")?;
        json.strip_prefix('"')?.strip_suffix('"')
    }

    fn heap_bytes(&self) -> usize {
        let own_bytes = match &self.kind {
            Kind::Union(branches) => size_of_val(&**branches) + self.wrapped.len(),
            Kind::Record(record) => record.fields.iter().map(Field::memory_bytes).sum(),
            Kind::Enum(enumeration) => 2 * strings_bytes(&enumeration.symbols),
            _ => 0,
        };
        let declaration_bytes = self.kind.declaration().map_or(0, |declaration| {
            let names = declaration.aliases.iter().chain([&declaration.name]);
            size_of::<Enum>()
                + strings_bytes(names.map(Name::full))
                + strings_bytes(&declaration.doc)
        });
        own_bytes + declaration_bytes + properties_bytes(&self.properties)
    }
}

impl Kind {
    pub(crate) fn primitive(name: &str) -> Option<Self> {
        match name {
            "null" => Some(Self::Null),
            "boolean" => Some(Self::Boolean),
            "int" => Some(Self::Int),
            "long" => Some(Self::Long),
            "float" => Some(Self::Float),
            "double" => Some(Self::Double),
            "bytes" => Some(Self::Bytes),
            "string" => Some(Self::String),
            _ => None,
        }
    }

    pub(crate) fn keyword(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Record(_) => "record",
            Self::Enum(_) => "enum",
            Self::Fixed(_) => "fixed",
        }
    }

    pub(crate) fn declaration(&self) -> Option<&Declaration> {
        match self {
            Self::Record(record) => Some(&record.declaration),
            Self::Enum(enumeration) => Some(&enumeration.declaration),
            Self::Fixed(fixed) => Some(&fixed.declaration),
            _ => None,
        }
    }

    /// The full name, or the keyword of a type without a name. It is unique in a union.
    pub(crate) fn label(&self) -> &str {
        self.declaration()
            .map_or_else(|| self.keyword(), |declaration| declaration.name.full())
    }

    pub(crate) fn is_same_kind(&self, other: &Self) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other)
    }
}

impl Declaration {
    /// Whether a reader with this declaration accepts the name of a writer's type. Namespaces count only in aliases.
    pub(crate) fn accepts(&self, writer: &Name) -> bool {
        // In Java, an alias without a namespace matches nothing if its type has one.
        let is_reachable = !writer.namespace().is_empty() || self.name.namespace().is_empty();
        self.name.simple() == writer.simple() || (is_reachable && self.aliases.contains(writer))
    }
}

impl Record {
    /// Whether this is Debezium's record for a decimal whose column has no fixed scale.
    pub(crate) fn is_variable_scale_decimal(&self, types: &Types) -> bool {
        self.declaration.name.full() == "io.debezium.data.VariableScaleDecimal"
            && matches!(self.fields.as_slice(), [scale, value]
                if matches!(types[scale.type_id].kind, Kind::Int) && matches!(types[value.type_id].kind, Kind::Bytes))
    }

    /// The fields of this record that a reader's field matches, by its name or by an alias.
    pub(crate) fn sources<'a>(&'a self, reader: &'a Field) -> impl Iterator<Item = &'a Field> {
        std::iter::once(&reader.name)
            .chain(&reader.aliases)
            .filter_map(|name| self.positions.get(name))
            .map(|&position| &self.fields[position])
    }
}

impl Field {
    fn memory_bytes(&self) -> usize {
        // The record's index has the name too.
        let names = [&self.name, &self.name].into_iter().chain(&self.aliases);
        let texts = names.chain(&self.doc).chain(&self.default);
        size_of::<Self>() + strings_bytes(texts) + properties_bytes(&self.properties)
    }
}

fn properties_bytes(properties: &Properties) -> usize {
    strings_bytes(properties.iter().flat_map(|(name, json)| [name, json]))
}

fn strings_bytes(strings: impl IntoIterator<Item = impl AsRef<str>>) -> usize {
    const OVERHEAD_BYTES: usize = size_of::<String>() + 16;
    let sizes = strings.into_iter().map(|text| text.as_ref().len());
    sizes.map(|size| size + OVERHEAD_BYTES).sum()
}
