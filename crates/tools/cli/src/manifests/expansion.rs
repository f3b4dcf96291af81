//! `${NAME}` and `${NAME:-default}` in a topics file.
//!
//! The values of the parsed tree are expanded, not the text of the file, so a variable cannot add keys or topics.
//! Inline schemas and connectors are not expanded, because `${` has another meaning there.

use super::diagnostics::Diagnostics;
use super::node::{Node, Value};
use super::topics_file::CONNECTORS;
use crate::notation::{Variables, expand_variables};

/// The keys whose values are not expanded.
const UNEXPANDED: [&str; 2] = ["schema", CONNECTORS];

/// Expands every value of the tree.
pub(super) fn expand(node: &mut Node, variables: Variables<'_>, diagnostics: &mut Diagnostics) {
    match &mut node.value {
        Value::Text(text) => match expand_variables(text, variables) {
            Ok(expanded) => *text = expanded,
            Err(error) => diagnostics.add(node.position, error),
        },
        Value::List(items) => {
            for item in items {
                expand(item, variables, diagnostics);
            }
        }
        Value::Map(entries) => {
            let is_expanded = |key: &str| !UNEXPANDED.contains(&key);
            for (_, value) in entries.iter_mut().filter(|(key, _)| is_expanded(&key.name)) {
                expand(value, variables, diagnostics);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schemas_are_not_expanded() {
        let text = "name: ${COUNT}\nschema:\n  pattern: ${COUNT}\n";
        let mut node = Node::parse(text).unwrap();
        let mut diagnostics = Diagnostics::default();
        expand(&mut node, &|_| Some("3".to_owned()), &mut diagnostics);
        assert!(diagnostics.is_empty());
        assert_eq!(
            serde_json::to_string(&node).unwrap(),
            r#"{"name":"3","schema":{"pattern":"${COUNT}"}}"#
        );
    }
}
