//! Resolves references within a schema, and to the documents that `bundle` has joined with it.
//!
//! A reference identifies its target by a JSON pointer, by an anchor, or by the URI of a nested schema.
//! `$dynamicRef` and `$recursiveRef` depend on the surrounding schemas only if several of them have the same
//! anchor. With one anchor, they are ordinary references.

use std::collections::{HashMap, HashSet};

use jsonschema::{Uri, uri};
use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::draft::Draft;
use crate::pointer::join;
use crate::subschemas::subschemas;

/// The key of the root under which a bundle has the referenced schemas.
pub(crate) const DOCUMENTS: &str = "$references";

/// Why a reference cannot be resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unresolved {
    /// It refers to another document.
    Remote,
    /// It refers to another document than those of the bundle.
    Undeclared,
    /// The target does not exist.
    Missing,
    /// The target depends on the position where the reference is evaluated.
    Dynamic,
}

/// What a reference can refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    Schema,
    Bundle,
}

/// A part of the document with its own URI. The first one is the document itself.
struct Resource {
    at: String,
    uri: Uri<String>,
}

pub(crate) struct References<'a> {
    root: &'a Value,
    draft: Draft,
    scope: Scope,
    /// Nested resources come after the surrounding ones.
    resources: Vec<Resource>,
    /// The positions of anchors, by the position of their resource and their name.
    anchors: HashMap<(String, String), String>,
    /// Number of schemas with a dynamic anchor of this name.
    dynamic_anchors: HashMap<String, usize>,
    /// The positions of all schemas.
    schemas: HashSet<String>,
}

impl<'a> References<'a> {
    pub(crate) fn of(root: &'a Value, draft: Draft, scope: Scope) -> Self {
        let mut references = Self {
            root,
            draft,
            scope,
            resources: Vec::new(),
            anchors: HashMap::new(),
            dynamic_anchors: HashMap::new(),
            schemas: HashSet::new(),
        };
        let unnamed = uri::from_str("").expect("invariant: the library has a URI for this");
        references.resources.push(Resource {
            at: String::new(),
            uri: unnamed,
        });
        references.index(root, "", 0);
        if scope == Scope::Bundle {
            references.index_documents();
        }
        references
    }

    /// The name of a document is its URI, unless the document has an identifier.
    fn index_documents(&mut self) {
        let unnamed = uri::from_str("").expect("invariant: the library has a URI for this");
        let documents = self.root.get(DOCUMENTS).and_then(Value::as_object);
        for (name, document) in documents.into_iter().flatten() {
            let at = position_of(name);
            let uri = uri::resolve_against(&unnamed.borrow(), name);
            self.resources.push(Resource {
                at: at.clone(),
                uri: uri.unwrap_or_else(|_| unnamed.clone()),
            });
            self.index(document, &at, self.resources.len() - 1);
        }
    }

    /// Records the names of the schema at `at` and of its nested schemas. `resource` is the surrounding resource.
    fn index(&mut self, schema: &Value, at: &str, resource: usize) {
        let resource = self.index_names(schema, at, resource);
        self.schemas.insert(at.to_owned());
        for inner in subschemas(schema, at, self.draft) {
            self.index(inner.schema, &inner.at, resource);
        }
    }

    /// Returns the resource to which the schema belongs.
    fn index_names(&mut self, schema: &Value, at: &str, resource: usize) -> usize {
        let text = |keyword: &str| schema.get(keyword).and_then(Value::as_str);
        let mut resource = resource;
        let is_replaced = self.draft <= Draft::Draft7 && schema.get("$ref").is_some();
        if let Some(identifier) = text(self.draft.identifier()).filter(|_| !is_replaced) {
            let (name, anchor) = identifier.split_once('#').unwrap_or((identifier, ""));
            if !name.is_empty() {
                resource = self.add_resource(name, at, resource);
            }
            if self.draft <= Draft::Draft7 && !anchor.is_empty() {
                self.add_anchor(anchor, at, resource);
            }
        }
        if self.draft >= Draft::Draft201909 {
            if let Some(anchor) = text("$anchor") {
                self.add_anchor(anchor, at, resource);
            }
            if schema.get("$recursiveAnchor") == Some(&Value::Bool(true)) {
                *self.dynamic_anchors.entry(String::new()).or_default() += 1;
            }
        }
        if self.draft >= Draft::Draft202012
            && let Some(anchor) = text("$dynamicAnchor")
        {
            self.add_anchor(anchor, at, resource);
            *self.dynamic_anchors.entry(anchor.to_owned()).or_default() += 1;
        }
        resource
    }

    /// Invalid URIs are ignored.
    fn add_resource(&mut self, name: &str, at: &str, around: usize) -> usize {
        let base = self.resources[around].uri.borrow();
        let Ok(uri) = uri::resolve_against(&base, name) else {
            return around;
        };
        if at.is_empty() {
            self.resources[0].uri = uri;
            return 0;
        }
        let at = at.to_owned();
        self.resources.push(Resource { at, uri });
        self.resources.len() - 1
    }

    fn add_anchor(&mut self, anchor: &str, at: &str, resource: usize) {
        let resource = self.resources[resource].at.clone();
        let anchor = (resource, anchor.to_owned());
        self.anchors.entry(anchor).or_insert_with(|| at.to_owned());
    }

    /// The position of the target of `reference`, which is the value of `keyword` in the schema at `at`.
    pub(crate) fn resolve(
        &self,
        keyword: &str,
        reference: &str,
        at: &str,
    ) -> Result<String, Unresolved> {
        let (name, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let around = self.resource_around(at);
        let resource = if name.is_empty() {
            around
        } else {
            self.resource_named(name, around)?
        };
        let fragment = percent_decoded(fragment).ok_or(Unresolved::Missing)?;
        let place = if fragment.is_empty() || fragment.starts_with('/') {
            format!("{}{fragment}", resource.at)
        } else {
            let anchor = (resource.at.clone(), fragment.clone());
            let place = self.anchors.get(&anchor);
            place.cloned().ok_or(Unresolved::Missing)?
        };
        let target = self.root.pointer(&place).ok_or(Unresolved::Missing)?;
        let is_dynamic = match keyword {
            "$dynamicRef" => {
                target.get("$dynamicAnchor").and_then(Value::as_str) == Some(&fragment)
            }
            "$recursiveRef" => target.get("$recursiveAnchor") == Some(&Value::Bool(true)),
            _ => false,
        };
        if is_dynamic
            && self
                .dynamic_anchors
                .get(&fragment)
                .is_some_and(|count| *count > 1)
        {
            return Err(Unresolved::Dynamic);
        }
        Ok(place)
    }

    /// Whether the keywords define a schema at this position.
    pub(crate) fn has_schema(&self, at: &str) -> bool {
        self.schemas.contains(at)
    }

    /// The resource with this URI, or else the document with this name.
    fn resource_named(&self, name: &str, around: &Resource) -> Result<&Resource, Unresolved> {
        if let Ok(uri) = uri::resolve_against(&around.uri.borrow(), name)
            && let Some(resource) = self.resources.iter().find(|resource| resource.uri == uri)
        {
            return Ok(resource);
        }
        if self.scope == Scope::Schema {
            return Err(Unresolved::Remote);
        }
        let at = position_of(name);
        let mut resources = self.resources.iter();
        let document = resources.find(|resource| resource.at == at);
        document.ok_or(Unresolved::Undeclared)
    }

    fn resource_around(&self, at: &str) -> &Resource {
        let is_around = |resource: &&Resource| {
            let inside = at.strip_prefix(&resource.at);
            inside.is_some_and(|inside| inside.is_empty() || inside.starts_with('/'))
        };
        let mut inner_first = self.resources.iter().rev();
        let around = inner_first.find(is_around);
        around.expect("invariant: the document is around everything")
    }
}

/// The position of the referenced schema with this name.
fn position_of(name: &str) -> String {
    join(&join("", DOCUMENTS), name)
}

fn percent_decoded(text: &str) -> Option<String> {
    // The library keeps an invalid escape as it is.
    let mut escapes = text.split('%').skip(1).map(str::as_bytes);
    let is_hex = |digits: &[u8]| digits.iter().all(u8::is_ascii_hexdigit);
    if !escapes.all(|rest| rest.get(..2).is_some_and(is_hex)) {
        return None;
    }
    Some(percent_decode_str(text).decode_utf8().ok()?.into_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn percent_signs_are_decoded_once() {
        assert_eq!(percent_decoded("/a%25b%2Fc").as_deref(), Some("/a%b/c"));
        assert_eq!(
            percent_decoded("/Map<string,any>").as_deref(),
            Some("/Map<string,any>")
        );
        assert_eq!(percent_decoded("/%C3%A9").as_deref(), Some("/é"));
        for wrong in ["%", "%2", "%zz", "%+1", "%ff"] {
            assert_eq!(percent_decoded(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn relative_reference_is_resolved_against_the_enclosing_id() {
        let schema = json!({
            "$id": "https://example.com/orders/order.json",
            "$defs": {
                "item": {"$id": "item.json", "$defs": {"price": {"$anchor": "price"}}},
                "b": {"$id": "/b.json"},
            },
        });
        let references = References::of(&schema, Draft::Draft202012, Scope::Schema);
        let from = |at: &str, reference: &str| references.resolve("$ref", reference, at);
        for (at, reference, place) in [
            ("", "#", ""),
            ("", "order.json", ""),
            ("", "item.json", "/$defs/item"),
            ("", "item.json#price", "/$defs/item/$defs/price"),
            ("/$defs/item", "#price", "/$defs/item/$defs/price"),
            (
                "/$defs/item/$defs/price",
                "#/$defs/price",
                "/$defs/item/$defs/price",
            ),
            (
                "/$defs/b",
                "https://example.com/orders/order.json#/$defs/b",
                "/$defs/b",
            ),
        ] {
            assert_eq!(
                from(at, reference).as_deref(),
                Ok(place),
                "{reference} at {at}"
            );
        }
        assert_eq!(from("", "#price"), Err(Unresolved::Missing));
        assert_eq!(from("", "#/$defs/c"), Err(Unresolved::Missing));
        assert_eq!(from("", "price.json"), Err(Unresolved::Remote));
        assert_eq!(from("/$defs/b", "item.json"), Err(Unresolved::Remote));
    }
}
