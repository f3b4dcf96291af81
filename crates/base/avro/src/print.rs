//! Writes a schema as Java's `Schema.toString` does: compact, and with each type defined at its first use.

use std::collections::HashSet;

use crate::json::{self, KeyOrder, separate, write_key, write_string};
use crate::limits::{AVRO_SCHEMA_BYTES_MAX, AVRO_SCHEMA_DEPTH_MAX};
use crate::parse::ParseError;
use crate::types::{Declaration, Field, Kind, Properties, Type, TypeId, Types};

struct Printer<'a> {
    types: &'a Types,
    /// The types that are written by name.
    known: HashSet<TypeId>,
    /// Applies to properties, defaults and aliases.
    order: KeyOrder,
    out: String,
}

/// Fails if the parser would refuse the result, which can be deeper and longer than the original text.
pub(crate) fn print(
    types: &Types,
    root: TypeId,
    referenced: &[TypeId],
    order: KeyOrder,
) -> Result<String, ParseError> {
    let mut printer = Printer {
        types,
        known: referenced.iter().copied().collect(),
        order,
        out: String::new(),
    };
    printer.write_type(root, "", 0)?;
    printer.check_limits(0)?;
    Ok(printer.out)
}

// `depth` is the number of objects and arrays that are open.
impl Printer<'_> {
    fn check_limits(&self, depth: usize) -> Result<(), ParseError> {
        if depth > AVRO_SCHEMA_DEPTH_MAX {
            return Err(ParseError::TooDeep);
        }
        if self.out.len() > AVRO_SCHEMA_BYTES_MAX {
            return Err(ParseError::TooLarge);
        }
        Ok(())
    }

    fn open(&mut self, bracket: char, depth: usize) -> Result<usize, ParseError> {
        self.check_limits(depth + 1)?;
        self.out.push(bracket);
        Ok(depth + 1)
    }

    fn write_type(&mut self, id: TypeId, namespace: &str, depth: usize) -> Result<(), ParseError> {
        self.check_limits(depth)?;
        let current = &self.types[id];
        if let Some(declaration) = current.kind.declaration()
            && !self.known.insert(id)
        {
            write_string(&mut self.out, declaration.name.relative_to(namespace));
        } else if let Kind::Union(branches) = &current.kind {
            let depth = self.open('[', depth)?;
            for &branch in branches {
                separate(&mut self.out);
                self.write_type(branch, namespace, depth)?;
            }
            self.out.push(']');
        } else if current.properties.is_empty() && Kind::primitive(current.kind.keyword()).is_some()
        {
            write_string(&mut self.out, current.kind.keyword());
        } else {
            self.write_object(current, namespace, depth)?;
        }
        Ok(())
    }

    fn write_object(
        &mut self,
        current: &Type,
        namespace: &str,
        depth: usize,
    ) -> Result<(), ParseError> {
        let depth = self.open('{', depth)?;
        let is_error = matches!(&current.kind, Kind::Record(record) if record.is_error);
        self.write_text(
            "type",
            Some(if is_error {
                "error"
            } else {
                current.kind.keyword()
            }),
        );
        if let Some(declaration) = current.kind.declaration() {
            self.write_declaration(declaration, namespace);
        }
        match &current.kind {
            Kind::Array(items) => {
                write_key(&mut self.out, "items");
                self.write_type(*items, namespace, depth)?;
            }
            Kind::Map(values) => {
                write_key(&mut self.out, "values");
                self.write_type(*values, namespace, depth)?;
            }
            Kind::Record(record) => {
                write_key(&mut self.out, "fields");
                let depth = self.open('[', depth)?;
                for field in &record.fields {
                    self.write_field(field, record.declaration.name.namespace(), depth)?;
                }
                self.out.push(']');
            }
            Kind::Enum(enumeration) => {
                self.write_list("symbols", &enumeration.symbols, depth)?;
                self.write_text("default", enumeration.default.as_deref());
            }
            Kind::Fixed(fixed) => {
                write_key(&mut self.out, "size");
                self.out.push_str(&fixed.size.to_string());
            }
            _ => {}
        }
        self.write_properties(&current.properties, depth)?;
        if let Some(Declaration { name, aliases, .. }) = current.kind.declaration() {
            let aliases = aliases
                .iter()
                .map(|alias| alias.relative_to(name.namespace()));
            self.write_aliases(aliases.collect(), depth)?;
        }
        self.out.push('}');
        Ok(())
    }

    fn write_declaration(&mut self, declaration: &Declaration, namespace: &str) {
        let name = &declaration.name;
        self.write_text("name", Some(name.simple()));
        if name.namespace() != namespace {
            self.write_text("namespace", Some(name.namespace()));
        }
        self.write_text("doc", declaration.doc.as_deref());
    }

    fn write_field(
        &mut self,
        field: &Field,
        namespace: &str,
        depth: usize,
    ) -> Result<(), ParseError> {
        separate(&mut self.out);
        let depth = self.open('{', depth)?;
        self.write_text("name", Some(&field.name));
        write_key(&mut self.out, "type");
        self.write_type(field.type_id, namespace, depth)?;
        self.write_text("doc", field.doc.as_deref());
        if let Some(default) = &field.default {
            self.write_json("default", default, depth)?;
        }
        self.write_text("order", field.order);
        self.write_aliases(field.aliases.iter().map(String::as_str).collect(), depth)?;
        self.write_properties(&field.properties, depth)?;
        self.out.push('}');
        Ok(())
    }

    fn write_aliases(&mut self, mut aliases: Vec<&str>, depth: usize) -> Result<(), ParseError> {
        if aliases.is_empty() {
            return Ok(());
        }
        let mut known = HashSet::new();
        aliases.retain(|alias| known.insert(*alias));
        if self.order == KeyOrder::Sorted {
            aliases.sort_unstable();
        }
        self.write_list("aliases", &aliases, depth)
    }

    fn write_properties(
        &mut self,
        properties: &Properties,
        depth: usize,
    ) -> Result<(), ParseError> {
        let mut properties: Vec<_> = properties.iter().collect();
        if self.order == KeyOrder::Sorted {
            properties.sort_unstable();
        }
        properties
            .into_iter()
            .try_for_each(|(key, value)| self.write_json(key, value, depth))
    }

    fn write_json(&mut self, key: &str, value: &str, depth: usize) -> Result<(), ParseError> {
        let node = json::reread(value);
        self.check_limits(depth + json::depth(&node))?;
        write_key(&mut self.out, key);
        self.out.push_str(&json::compact(&node, self.order));
        Ok(())
    }

    fn write_list(
        &mut self,
        key: &str,
        items: &[impl AsRef<str>],
        depth: usize,
    ) -> Result<(), ParseError> {
        write_key(&mut self.out, key);
        self.open('[', depth)?;
        for item in items {
            separate(&mut self.out);
            write_string(&mut self.out, item.as_ref());
        }
        self.out.push(']');
        Ok(())
    }

    fn write_text(&mut self, key: &str, text: Option<&str>) {
        if let Some(text) = text {
            write_key(&mut self.out, key);
            write_string(&mut self.out, text);
        }
    }
}
