//! Reduces a schema to the parts that affect validation.
//!
//! The keywords are processed according to the draft. Unsupported contents are refused. Annotations, identifiers
//! and definitions are removed. The library therefore sees only keywords that are checked here, and two schemas
//! with the same effect are equal values, regardless of their descriptions.
//!
//! The target of a reference is reduced once and linked by its number. Under `unevaluatedProperties` and
//! `unevaluatedItems` it replaces the reference instead, because the library must see everything that applies to
//! the same value.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value};

use crate::SchemaError;
use crate::document::{Document, Target, link};
use crate::draft::Draft;
use crate::keywords::Keyword;
use crate::limits::{SCHEMA_NODES_MAX, SCHEMA_REFERENCES_DEPTH_MAX, SCHEMA_UNEVALUATED_DEPTH_MAX};
use crate::patterns::Patterns;
use crate::pointer::join;
use crate::references::{References, Scope};
use crate::relaxation::Strictness;
use crate::{formats, meta_schema};

/// Reduces a whole schema. Parts that do not have the form of a schema are kept, so that the meta-schema refuses
/// them.
pub(crate) fn reduce(
    schema: &Value,
    draft: Draft,
    scope: Scope,
    strictness: Strictness,
) -> Result<Document, SchemaError> {
    let mut reduction = Reduction {
        draft,
        scope,
        document: schema,
        checks_formats: formats::are_checked(schema)?,
        strictness,
        patterns: Patterns::new(strictness),
        references: None,
        unevaluated_depth: 0,
        is_unused: false,
        is_in_place: false,
        is_read_at_first: true,
        followed: Vec::new(),
        followed_nodes: 0,
        checked: HashSet::new(),
        numbers: HashMap::new(),
        places: Vec::new(),
    };
    let root = reduction.schema(schema, "")?;
    let mut targets = Vec::new();
    while let Some(at) = reduction.places.get(targets.len()).cloned() {
        let target = schema.pointer(&at).unwrap_or(&Value::Null);
        let schema = reduction.schema(target, &at)?;
        targets.push(Target { at, schema });
    }
    let (programs, unsupported_pattern) = reduction.patterns.finish();
    Ok(Document {
        draft,
        root,
        has_references: reduction.references.is_some(),
        targets,
        is_read_at_first: reduction.is_read_at_first && !reduction.checks_formats,
        referred_nodes: 0,
        programs,
        unsupported_pattern,
    })
}

struct Reduction<'a> {
    draft: Draft,
    scope: Scope,
    document: &'a Value,
    checks_formats: bool,
    strictness: Strictness,
    patterns: Patterns,
    /// Created for the first reference.
    references: Option<References<'a>>,
    unevaluated_depth: usize,
    /// Whether the current schema is an unreferenced definition, which does not affect validation.
    is_unused: bool,
    /// Whether targets replace references here.
    is_in_place: bool,
    /// Whether the first release supports every keyword so far.
    is_read_at_first: bool,
    /// The positions of the surrounding schemas that have replaced a reference.
    followed: Vec<String>,
    followed_nodes: usize,
    /// Targets that are schemas, although no keyword defines them as such.
    checked: HashSet<String>,
    /// The numbers of targets by position.
    numbers: HashMap<String, usize>,
    places: Vec<String>,
}

impl<'a> Reduction<'a> {
    fn schema(&mut self, schema: &Value, at: &str) -> Result<Value, SchemaError> {
        let Value::Object(keywords) = schema else {
            return Ok(schema.clone());
        };
        self.check_dialect(schema, at)?;
        self.is_read_at_first &= is_taken_at_first(keywords, self.draft);
        self.count_followed(keywords, at)?;
        if self.draft <= Draft::Draft7
            && let Some(reference) = keywords.get("$ref")
        {
            // In these drafts, all other keywords next to a reference are ignored.
            return self.reference("$ref", reference, at);
        }
        let unevaluated = ["unevaluatedItems", "unevaluatedProperties"];
        let asks_again = self.draft > Draft::Draft7
            && unevaluated.iter().any(|name| keywords.contains_key(*name));
        self.unevaluated_depth += usize::from(asks_again);
        if self.unevaluated_depth > SCHEMA_UNEVALUATED_DEPTH_MAX {
            let pointer = at.to_owned();
            return Err(SchemaError::TooManyUnevaluated { pointer });
        }
        let was_in_place = self.is_in_place;
        self.is_in_place |= asks_again;
        let reduced = self.keywords(keywords, at)?;
        self.is_in_place = was_in_place;
        self.unevaluated_depth -= usize::from(asks_again);
        Ok(reduced)
    }

    fn keywords(&mut self, keywords: &Map<String, Value>, at: &str) -> Result<Value, SchemaError> {
        let mut reduced = Map::new();
        let mut referred = Vec::new();
        for (name, value) in keywords {
            if Keyword::of(name, self.draft) == Keyword::Reference {
                referred.push(self.reference(name, value, at)?);
            } else if let Some(value) = self.keyword(name, value, &join(at, name))? {
                reduced.insert(name.clone(), value);
            }
        }
        if self.draft == Draft::Draft4 {
            say_bounds_as_later(&mut reduced);
        }
        if reduced.is_empty() && referred.len() == 1 {
            return Ok(referred.remove(0));
        }
        if !referred.is_empty() {
            let all = reduced
                .entry("allOf")
                .or_insert_with(|| Value::Array(Vec::new()));
            if let Value::Array(all) = all {
                all.extend(referred);
            }
        }
        Ok(Value::Object(reduced))
    }

    fn check_dialect(&self, schema: &Value, at: &str) -> Result<(), SchemaError> {
        let unknown = |keyword: &str, found: String| SchemaError::UnknownDraft {
            pointer: join(at, keyword),
            found,
        };
        if schema.get("$vocabulary").is_some() {
            return Err(unknown("$vocabulary", "a vocabulary of its own".to_owned()));
        }
        let Some(named) = schema.get("$schema") else {
            return Ok(());
        };
        match Draft::of(schema) {
            Ok(draft) if draft == self.draft => Ok(()),
            _ => Err(unknown(
                "$schema",
                format!("{named} inside a schema of another draft"),
            )),
        }
    }

    /// The reduced value of a keyword, if it affects validation.
    fn keyword(
        &mut self,
        name: &str,
        value: &Value,
        at: &str,
    ) -> Result<Option<Value>, SchemaError> {
        let was_in_place = self.is_in_place;
        self.is_in_place &= Keyword::applies_in_place(name);
        let reduced = match Keyword::of(name, self.draft) {
            Keyword::Annotation if name == "format" && self.checks_formats => {
                formats::check(value, self.draft, at)?;
                Some(value.clone())
            }
            Keyword::Annotation | Keyword::Dialect | Keyword::Reference => None,
            Keyword::Assertion => Some(value.clone()),
            Keyword::Pattern => {
                if let Value::String(pattern) = value {
                    self.patterns.admit(pattern, at)?;
                }
                Some(value.clone())
            }
            Keyword::Schema => Some(self.schema(value, at)?),
            Keyword::Schemas | Keyword::SchemaOrSchemas => Some(self.schemas(value, at)?),
            Keyword::SchemaMap | Keyword::Dependencies => Some(self.schema_map(value, at)?),
            Keyword::PatternMap => {
                if let Value::Object(schemas) = value {
                    for pattern in schemas.keys() {
                        self.patterns.admit(pattern, &join(at, pattern))?;
                    }
                }
                Some(self.schema_map(value, at)?)
            }
            unused @ (Keyword::UnusedSchema | Keyword::UnusedSchemaMap) => {
                let was_unused = std::mem::replace(&mut self.is_unused, true);
                if unused == Keyword::UnusedSchema {
                    self.schema(value, at)?;
                } else {
                    self.schema_map(value, at)?;
                }
                self.is_unused = was_unused;
                None
            }
        };
        self.is_in_place = was_in_place;
        Ok(reduced)
    }

    fn schemas(&mut self, value: &Value, at: &str) -> Result<Value, SchemaError> {
        let Value::Array(schemas) = value else {
            return self.schema(value, at);
        };
        let reduced = schemas.iter().enumerate();
        reduced
            .map(|(index, schema)| self.schema(schema, &join(at, index)))
            .collect()
    }

    fn schema_map(&mut self, value: &Value, at: &str) -> Result<Value, SchemaError> {
        let Value::Object(schemas) = value else {
            return Ok(value.clone());
        };
        let mut reduced = Map::new();
        for (name, schema) in schemas {
            reduced.insert(name.clone(), self.schema(schema, &join(at, name))?);
        }
        Ok(Value::Object(reduced))
    }

    /// The reduced value of a reference in the schema at `at`.
    fn reference(&mut self, keyword: &str, value: &Value, at: &str) -> Result<Value, SchemaError> {
        let pointer = join(at, keyword);
        let (place, target) = self.resolve(keyword, value, at)?;
        if self.is_unused {
            return Ok(Value::Bool(true));
        }
        if target.is_boolean() {
            return Ok(target.clone());
        }
        if !self.is_in_place {
            let next = self.places.len();
            let number = *self.numbers.entry(place.clone()).or_insert(next);
            if number == next {
                self.places.push(place);
            }
            return Ok(link(number));
        }
        if self.followed.contains(&place) {
            return Err(SchemaError::ReferenceLoop { pointer });
        }
        if self.followed.len() == SCHEMA_REFERENCES_DEPTH_MAX {
            return Err(SchemaError::TooManyReferences { pointer });
        }
        self.followed.push(place.clone());
        let reduced = self.schema(target, &place)?;
        self.followed.pop();
        Ok(reduced)
    }

    /// The target of a reference, and its position.
    fn resolve(
        &mut self,
        keyword: &str,
        value: &Value,
        at: &str,
    ) -> Result<(String, &'a Value), SchemaError> {
        let pointer = join(at, keyword);
        let Value::String(reference) = value else {
            let message = "a reference is text, like \"#/$defs/address\"".to_owned();
            return Err(SchemaError::NotASchema { pointer, message });
        };
        let document = self.document;
        let draft = self.draft;
        let scope = self.scope;
        let references = self
            .references
            .get_or_insert_with(|| References::of(document, draft, scope));
        let place = references
            .resolve(keyword, reference, at)
            .map_err(|why| SchemaError::reference(pointer, reference, why))?;
        let target = document.pointer(&place).unwrap_or(&Value::Null);
        if !references.has_schema(&place) && self.checked.insert(place.clone()) {
            meta_schema::check(target, draft, &place, self.strictness)?;
        }
        Ok((place, target))
    }

    /// Counts values that replace references, because they may occur several times.
    fn count_followed(
        &mut self,
        keywords: &Map<String, Value>,
        at: &str,
    ) -> Result<(), SchemaError> {
        if !self.followed.is_empty() {
            self.followed_nodes += 1 + keywords.len();
        }
        if self.followed_nodes > SCHEMA_NODES_MAX {
            let pointer = at.to_owned();
            return Err(SchemaError::TooManyReferences { pointer });
        }
        Ok(())
    }
}

/// Whether the first release supported the keywords of one schema. It supported no references in any draft.
fn is_taken_at_first(keywords: &Map<String, Value>, draft: Draft) -> bool {
    let references = ["$ref", "$dynamicRef", "$recursiveRef"];
    let named = keywords.get("$schema").and_then(Value::as_str);
    let is_named_exactly =
        named.is_none_or(|named| named.strip_suffix('#').unwrap_or(named) == draft.uri());
    draft >= Draft::Draft7
        && is_named_exactly
        && !references.iter().any(|name| keywords.contains_key(*name))
}

/// In draft 4, `exclusiveMinimum` is a boolean that changes the meaning of `minimum`. Converts it to the later
/// form.
fn say_bounds_as_later(reduced: &mut Map<String, Value>) {
    for (bound, exclusive) in [
        ("minimum", "exclusiveMinimum"),
        ("maximum", "exclusiveMaximum"),
    ] {
        if reduced.remove(exclusive) == Some(Value::Bool(true))
            && let Some(number) = reduced.remove(bound)
        {
            reduced.insert(exclusive.to_owned(), number);
        }
    }
}
