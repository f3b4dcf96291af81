//! The access rules of a topics file, as `acl list` prints them.
//!
//! ```yaml
//! rules:
//!   - key:shop publish topic:orders
//! ```

use std::fmt::Write as _;

use flotilla_state::access::AccessRule;
use serde_json::Value as Json;

use super::diagnostics::Diagnostics;
use super::export::{quoted, unexpanded};
use super::node::{Node, Value};

pub(super) fn read(node: &Node, diagnostics: &mut Diagnostics) -> Vec<String> {
    let Value::List(items) = &node.value else {
        diagnostics.add(
            node.position,
            format_args!("rules must be a list, not {}", node.kind()),
        );
        return Vec::new();
    };
    let mut rules = Vec::new();
    for item in items {
        match item.as_text().map(AccessRule::parse) {
            Some(Ok(rule)) => rules.push(rule.to_string()),
            Some(Err(_)) if item.as_text().is_some_and(has_several_actions) => {
                diagnostics.add(item.position, "write one rule for each action");
            }
            Some(Err(error)) => diagnostics.add(item.position, error),
            None => diagnostics.add(
                item.position,
                "a rule must be text, such as \"key:shop publish topic:orders\"",
            ),
        }
    }
    rules
}

pub(super) fn write_yaml(rules: &[String], text: &mut String) -> std::fmt::Result {
    writeln!(text, "rules:{}", if rules.is_empty() { " []" } else { "" })?;
    for rule in rules {
        writeln!(text, "  - {}", quoted(&unexpanded(rule)))?;
    }
    Ok(())
}

pub(super) fn to_json(rules: &[String]) -> Json {
    rules.iter().map(|rule| unexpanded(rule)).collect()
}

/// `acl grant` takes a list, but `deny-publish,delete` would be ambiguous.
fn has_several_actions(rule: &str) -> bool {
    let action = rule.split_whitespace().nth(1);
    action.is_some_and(|action| action.contains(','))
}
