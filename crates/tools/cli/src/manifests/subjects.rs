//! The subjects of a topics file.
//!
//! ```yaml
//! subjects:
//!   - name: shop/item.proto
//!     schema_file: shop/item.proto
//!   - name: orders-value
//!     schema_file: shop/order.proto
//!     references: [shop/item.proto=shop/item.proto]
//!     compatibility: FULL
//! ```

use std::collections::BTreeSet;
use std::path::Path;

use flotilla_client::internal::subjects::{SchemaReference, SchemaSource};
use flotilla_formats::Schema;
use flotilla_types::{CompatibilityLevel, SchemaType, SubjectName};

use super::diagnostics::{Diagnostics, Position};
use super::list::{self, Named};
use super::node::{Node, Value};
use super::section::Section;
use super::topics_file::{FileContext, schema_text};
use crate::subjects::{parse_reference, source_of, type_of};

const NAME: &str = "name";
const DESCRIPTION: &str = "description";
const SCHEMA: &str = "schema";
const SCHEMA_FILE: &str = "schema_file";
const TYPE: &str = "type";
const REFERENCES: &str = "references";
const COMPATIBILITY: &str = "compatibility";
const KEYS: [&str; 7] = [
    NAME,
    DESCRIPTION,
    SCHEMA,
    SCHEMA_FILE,
    TYPE,
    REFERENCES,
    COMPATIBILITY,
];

#[derive(Clone, Debug, PartialEq)]
pub(super) struct DeclaredSubject {
    pub(super) name: SubjectName,
    /// What a version must have.
    pub(super) source: SchemaSource,
    /// `None` leaves it as it is.
    pub(super) compatibility: Option<CompatibilityLevel>,
    position: Position,
}

/// Each subject comes after those that it refers to.
pub(super) fn read(
    node: Node,
    context: &FileContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Vec<DeclaredSubject> {
    let mut pending = list::read(node, "subject", diagnostics, |section, diagnostics| {
        read_one(section, context, diagnostics)
    });
    let mut ordered = Vec::new();
    while let Some(first) = pending.first() {
        let position = first.position;
        let waiting: BTreeSet<_> = pending
            .iter()
            .map(|subject| subject.name.to_string())
            .collect();
        let (ready, others): (Vec<_>, Vec<_>) = pending.into_iter().partition(|subject| {
            let mut references = subject.source.references.iter();
            references.all(|reference| !waiting.contains(&reference.subject))
        });
        if ready.is_empty() {
            diagnostics.add(
                position,
                "the references of this subject lead to a cycle: remove one of them",
            );
            break;
        }
        ordered.extend(ready);
        pending = others;
    }
    ordered
}

fn read_one(
    mut section: Section,
    context: &FileContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Option<Named<DeclaredSubject>> {
    if !section.has(NAME) {
        diagnostics.add(section.position, "the subject has no name");
    }
    let name = section.take_text(NAME, SubjectName::parse, diagnostics);
    // The description is only for readers of the file.
    let _ = section.take_text(DESCRIPTION, |_| Ok::<_, String>(()), diagnostics);
    let compatibility = section.take_text(COMPATIBILITY, CompatibilityLevel::parse, diagnostics);
    let source = read_source(&mut section, context, diagnostics);
    section.close(KEYS.into_iter(), diagnostics);
    let (name, position) = name?;
    Some(Named {
        name: name.to_string(),
        position,
        item: DeclaredSubject {
            name,
            source: source?,
            compatibility: compatibility.map(|(level, _)| level),
            position,
        },
    })
}

fn read_source(
    section: &mut Section,
    context: &FileContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Option<SchemaSource> {
    if section.has(SCHEMA) == section.has(SCHEMA_FILE) {
        diagnostics.add(
            section.position,
            format_args!("the subject needs either {SCHEMA_FILE} or {SCHEMA}"),
        );
    }
    let has_type = section.has(TYPE);
    let given_type = section.take_text(TYPE, SchemaType::parse, diagnostics);
    let references = section.take(REFERENCES, diagnostics);
    let references = references.map_or_else(Vec::new, |node| read_references(&node, diagnostics));
    let inline = section.take(SCHEMA, diagnostics);
    let file = section.take_text(
        SCHEMA_FILE,
        |path| Ok::<_, String>(path.to_owned()),
        diagnostics,
    );
    let (text, position) = match (&file, inline) {
        (Some((path, position)), _) => (context.read(path), *position),
        (None, Some(node)) => (schema_text(&node), node.position),
        (None, None) => return None,
    };
    let text = text
        .map_err(|message| diagnostics.add(position, message))
        .ok()?;
    let schema_type = match given_type {
        Some((schema_type, _)) => Some(schema_type),
        None if has_type => return None,
        None => file.and_then(|(path, _)| type_of(Path::new(&path), &text)),
    };
    let Some(schema_type) = schema_type else {
        diagnostics.add(
            position,
            "the type of the schema is unknown: add `type`, with avro, protobuf or json",
        );
        return None;
    };
    let source = source_of(schema_type, &text);
    // Only the cluster has what references lead to.
    if references.is_empty()
        && let Err(error) = Schema::parse(schema_type, &source.text, &[])
    {
        diagnostics.add(position, error);
    }
    Some(SchemaSource {
        references,
        ..source
    })
}

fn read_references(node: &Node, diagnostics: &mut Diagnostics) -> Vec<SchemaReference> {
    const FORM: &str =
        "references must be a list with NAME=SUBJECT or NAME=SUBJECT:VERSION for each";
    let Value::List(items) = &node.value else {
        diagnostics.add(node.position, FORM);
        return Vec::new();
    };
    let mut references = Vec::new();
    for item in items {
        match item.as_text().map(parse_reference) {
            Some(Ok(reference)) => references.push(reference),
            Some(Err(error)) => diagnostics.add(item.position, error),
            None => diagnostics.add(item.position, FORM),
        }
    }
    references
}
