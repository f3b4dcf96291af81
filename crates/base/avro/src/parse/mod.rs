//! Reads the text of schemas into one table of types. A name may be used before its definition.

mod attributes;
mod error;
mod redefinition;
mod wrappers;

use std::collections::{BTreeMap, HashMap, HashSet};

use flotilla_json::{Node, NodeKind};

use self::attributes::invalid;
pub use self::error::ParseError;
use crate::json::{self, Object, excerpt};
use crate::limits::{AVRO_SCHEMA_BYTES_MAX, AVRO_SCHEMA_PARTS_MAX};
use crate::name::Name;
use crate::types::{Declaration, Enum, Field, Fixed, Kind, Record, Type, TypeId, Types};

#[derive(Default)]
pub(crate) struct Parser {
    types: Types,
    /// The types with a complete definition, and the primitive types that were used.
    defined: HashMap<String, TypeId>,
    /// The names that were used before the end of their definition. Their entries in `types` are placeholders.
    awaited: BTreeMap<String, TypeId>,
    /// Later definitions of a name. They are compared when no placeholder is left.
    redefinitions: Vec<(TypeId, Type)>,
    part_count: usize,
}

impl Parser {
    /// Reads one schema, which can use the types of the schemas before it.
    pub(crate) fn read(&mut self, text: &str) -> Result<TypeId, ParseError> {
        if text.len() > AVRO_SCHEMA_BYTES_MAX {
            return Err(ParseError::TooLarge);
        }
        let text = flotilla_json::without_comments(text);
        let node = Node::parse(&text).map_err(|error| ParseError::NotJson(error.to_string()))?;
        let root = self.read_type(&node, "")?;
        if let Some((name, _)) = self.awaited.pop_first() {
            return Err(ParseError::Undefined(name));
        }
        for (id, second) in self.redefinitions.drain(..) {
            if !redefinition::is_equal(&self.types, &self.types[id], &second) {
                return Err(ParseError::Redefined(second.kind.label().to_owned()));
            }
        }
        Ok(root)
    }

    pub(crate) fn finish(mut self) -> Types {
        wrappers::mark(&mut self.types);
        self.types
    }

    fn count(&mut self, parts: usize) -> Result<(), ParseError> {
        self.part_count += parts;
        if self.part_count > AVRO_SCHEMA_PARTS_MAX {
            return Err(ParseError::TooManyParts);
        }
        Ok(())
    }

    fn add(&mut self, new: Type) -> Result<TypeId, ParseError> {
        self.count(1)?;
        Ok(self.types.push(new))
    }

    fn read_type(&mut self, node: &Node<'_>, namespace: &str) -> Result<TypeId, ParseError> {
        if let Some(name) = json::text(node) {
            return self.find(&name, namespace);
        }
        if let NodeKind::Array(branches) = &node.kind {
            return self.read_union(branches, namespace);
        }
        let not_a_type = || ParseError::NotAType(excerpt(node.text));
        let object = Object::new(node).ok_or_else(not_a_type)?;
        let keyword = object.text("type").ok_or_else(not_a_type)?;
        let kind = match &*keyword {
            "record" | "error" => self.read_record(&object, namespace)?,
            "enum" => self.read_enum(&object, namespace)?,
            "fixed" => self.read_fixed(&object, namespace)?,
            "array" => Kind::Array(self.read_member(&object, "an array", "items", namespace)?),
            "map" => Kind::Map(self.read_member(&object, "a map", "values", namespace)?),
            other => match Kind::primitive(other) {
                Some(kind) => kind,
                // As in Java, the other attributes beside a name have no effect.
                None => return self.find(other, namespace),
            },
        };
        self.define(attributes::annotate(kind, &object))
    }

    fn read_member(
        &mut self,
        object: &Object<'_>,
        owner: &str,
        key: &'static str,
        namespace: &str,
    ) -> Result<TypeId, ParseError> {
        let node = object
            .get(key)
            .ok_or_else(|| invalid(owner, key, "a type"))?;
        self.read_type(node, namespace)
    }

    /// A name without a dot means a type of the current namespace or, if there is none, a complete type without a namespace.
    fn find(&mut self, name: &str, namespace: &str) -> Result<TypeId, ParseError> {
        if let Some(kind) = Kind::primitive(name) {
            if let Some(&id) = self.defined.get(name) {
                return Ok(id);
            }
            let id = self.add(Type::plain(kind))?;
            self.defined.insert(name.to_owned(), id);
            return Ok(id);
        }
        attributes::check_length(name)?;
        let qualified = Name::new(name, namespace);
        let candidates = [qualified.full(), name];
        if let Some(&id) = candidates.iter().find_map(|name| self.defined.get(*name)) {
            return Ok(id);
        }
        let awaited = qualified.full();
        if let Some(&id) = self.awaited.get(awaited) {
            return Ok(id);
        }
        let id = self.add(Type::plain(Kind::Null))?;
        self.awaited.insert(awaited.to_owned(), id);
        Ok(id)
    }

    fn define(&mut self, new: Type) -> Result<TypeId, ParseError> {
        let Some(declaration) = new.kind.declaration() else {
            return self.add(new);
        };
        let name = declaration.name.full().to_owned();
        if let Some(&id) = self.defined.get(&name) {
            self.count(1)?;
            self.redefinitions.push((id, new));
            return Ok(id);
        }
        let id = match self.awaited.remove(&name) {
            Some(id) => {
                self.types.replace(id, new);
                id
            }
            None => self.add(new)?,
        };
        self.defined.insert(name, id);
        Ok(id)
    }

    fn read_union(&mut self, nodes: &[Node<'_>], namespace: &str) -> Result<TypeId, ParseError> {
        let mut branches = Vec::new();
        let mut ids = HashSet::new();
        let mut labels = HashSet::new();
        for node in nodes {
            if matches!(node.kind, NodeKind::Array(_)) {
                return Err(ParseError::NestedUnion);
            }
            let id = self.read_type(node, namespace)?;
            let kind = &self.types[id].kind;
            // A placeholder has only the name by which it was used.
            let written = json::text(node).or_else(|| Object::new(node)?.text("type"));
            let label = match written {
                Some(name) if kind.declaration().is_none() => name.into_owned(),
                _ => kind.label().to_owned(),
            };
            let is_placeholder = matches!(kind, Kind::Null) && label != "null";
            if !ids.insert(id) || !(is_placeholder || labels.insert(label.clone())) {
                return Err(ParseError::DuplicateBranch(label));
            }
            branches.push(id);
        }
        self.add(Type::plain(Kind::Union(branches.into())))
    }

    fn read_declaration(
        &mut self,
        object: &Object<'_>,
        namespace: &str,
    ) -> Result<Declaration, ParseError> {
        let written = object.text("name");
        let written =
            written.ok_or_else(|| invalid("a record, enum or fixed type", "name", "a string"))?;
        let own_namespace = object.text("namespace");
        let name = attributes::name(&written, own_namespace.as_deref().unwrap_or(namespace))?;
        if Kind::primitive(name.full()).is_some() {
            return Err(ParseError::ReservedName(name.full().to_owned()));
        }
        let aliases = attributes::aliases(object, name.full())?;
        self.count(aliases.len())?;
        let aliases = aliases
            .iter()
            .map(|alias| attributes::name(alias, name.namespace()));
        Ok(Declaration {
            aliases: aliases.collect::<Result<_, _>>()?,
            doc: object.text("doc").map(String::from),
            name,
        })
    }

    fn read_record(&mut self, object: &Object<'_>, namespace: &str) -> Result<Kind, ParseError> {
        let declaration = self.read_declaration(object, namespace)?;
        let name = &declaration.name;
        let Some(NodeKind::Array(nodes)) = object.get("fields").map(|node| &node.kind) else {
            return Err(invalid(name.full(), "fields", "an array"));
        };
        self.count(nodes.len())?;
        let mut fields = Vec::with_capacity(nodes.len());
        let mut positions = HashMap::with_capacity(nodes.len());
        for node in nodes {
            let field = self.read_field(node, name)?;
            if positions.insert(field.name.clone(), fields.len()).is_some() {
                return Err(ParseError::DuplicateField {
                    record: name.full().to_owned(),
                    field: field.name,
                });
            }
            fields.push(field);
        }
        Ok(Kind::Record(Box::new(Record {
            declaration,
            is_error: object
                .text("type")
                .is_some_and(|keyword| keyword == "error"),
            fields,
            positions,
        })))
    }

    fn read_field(&mut self, node: &Node<'_>, record: &Name) -> Result<Field, ParseError> {
        let unnamed = || {
            invalid(
                &format!("each field of {}", record.full()),
                "name",
                "a string",
            )
        };
        let object = Object::new(node).ok_or_else(unnamed)?;
        let name = object.text("name").ok_or_else(unnamed)?;
        self.read_named_field(&object, &name, record.namespace())
            .map_err(|error| match error {
                ParseError::InField { .. } | ParseError::TooManyParts => error,
                _ => ParseError::InField {
                    field: format!("{}.{}", record.full(), excerpt(&name)),
                    error: Box::new(error),
                },
            })
    }

    fn read_named_field(
        &mut self,
        object: &Object<'_>,
        name: &str,
        namespace: &str,
    ) -> Result<Field, ParseError> {
        attributes::check_identifier(name)?;
        let type_id = self.read_member(object, "the field", "type", namespace)?;
        let aliases = attributes::aliases(object, "the field")?;
        self.count(aliases.len())?;
        Ok(Field {
            name: name.to_owned(),
            type_id,
            doc: object.text("doc").map(String::from),
            default: attributes::default(object, &self.types[type_id].kind)?,
            order: attributes::order(object)?,
            aliases,
            properties: attributes::field_properties(object),
        })
    }

    fn read_enum(&mut self, object: &Object<'_>, namespace: &str) -> Result<Kind, ParseError> {
        let declaration = self.read_declaration(object, namespace)?;
        let name = declaration.name.full();
        let symbols = object.get("symbols").and_then(attributes::strings);
        let symbols = symbols.ok_or_else(|| invalid(name, "symbols", "an array of strings"))?;
        self.count(symbols.len())?;
        let mut positions = HashMap::with_capacity(symbols.len());
        for (position, symbol) in symbols.iter().enumerate() {
            attributes::check_identifier(symbol)?;
            if positions.insert(symbol.clone(), position).is_some() {
                return Err(ParseError::DuplicateSymbol {
                    name: name.to_owned(),
                    symbol: symbol.clone(),
                });
            }
        }
        let default = object.text("default").map(String::from);
        if default
            .as_ref()
            .is_some_and(|symbol| !positions.contains_key(symbol))
        {
            return Err(invalid(name, "default", "one of its symbols"));
        }
        Ok(Kind::Enum(Box::new(Enum {
            declaration,
            symbols,
            positions,
            default,
        })))
    }

    fn read_fixed(&mut self, object: &Object<'_>, namespace: &str) -> Result<Kind, ParseError> {
        let declaration = self.read_declaration(object, namespace)?;
        let size = object
            .get("size")
            .map(|node| node.text.parse::<i32>().map(usize::try_from));
        let Some(Ok(Ok(size))) = size else {
            return Err(invalid(
                declaration.name.full(),
                "size",
                "a number of bytes",
            ));
        };
        Ok(Kind::Fixed(Box::new(Fixed { declaration, size })))
    }
}
