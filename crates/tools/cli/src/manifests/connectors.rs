//! The connectors of a topics file, in the form of Kafka Connect's files.
//!
//! ```yaml
//! connectors:
//!   - name: shop
//!     config:
//!       database.url: postgres://app:${file:shop}@db/shop
//!       table.include.list: public.orders
//! ```
//!
//! Placeholders have the same meaning as in `connector create`, not as in the rest of the file: the nodes insert what this
//! process does not know.

use std::collections::BTreeMap;

use flotilla_cdc_config::{
    ConnectorFile, ConnectorFileError, ConnectorSettings, Generation, PropertyErrors,
    PropertyMessage,
};
use flotilla_client::WorkName;
use flotilla_client::admin::ConnectorSpec;

use super::diagnostics::{Diagnostics, Position};
use super::list::{self, Named};
use super::node::{Node, Value};
use super::section::{Section, add_unknown};
use crate::connectors::with_variables;
use crate::notation::{Variables, expand_variables};

const CONFIG: &str = "config";
const DESCRIPTION: &str = "description";
const INITIAL_STATE: &str = "initial_state";
const NAME: &str = "name";
const PAUSED: &str = "paused";
const KNOWN_KEYS: [&str; 4] = [CONFIG, DESCRIPTION, NAME, PAUSED];
/// Kafka Connect adds these keys when it shows a connector.
const RESPONSE_KEYS: [&str; 2] = ["tasks", "type"];

/// The connectors, and what the user should know about their properties.
pub(super) fn read(
    node: Node,
    variables: Variables<'_>,
    diagnostics: &mut Diagnostics,
) -> (Vec<ConnectorSpec>, Vec<(Position, PropertyMessage)>) {
    let mut warnings = Vec::new();
    let connectors = list::read(node, "connector", diagnostics, |section, diagnostics| {
        read_one(section, variables, diagnostics, &mut warnings)
    });
    (connectors, warnings)
}

fn read_one(
    mut section: Section,
    variables: Variables<'_>,
    diagnostics: &mut Diagnostics,
    warnings: &mut Vec<(Position, PropertyMessage)>,
) -> Option<Named<ConnectorSpec>> {
    let start = section.position;
    // The description is only for readers of the file.
    let _ = section.take_text(DESCRIPTION, |_| Ok::<_, String>(()), diagnostics);
    let paused = read_paused(&mut section, diagnostics);
    let node = Node::new(start, Value::Map(section.into_entries()));
    let positions = positions(&node, diagnostics);
    let position_of = |key: &str| positions.get(key).copied().unwrap_or(start);
    let file = to_json(&node, warnings);
    let file = match ConnectorFile::read(file) {
        Ok(file) => file,
        Err(ConnectorFileError::Properties(errors)) => {
            add_errors(errors, &positions, start, diagnostics);
            return None;
        }
        Err(error) => {
            diagnostics.add(start, error);
            return None;
        }
    };
    let Some(name) = file.name else {
        diagnostics.add(start, "the connector has no name");
        return None;
    };
    let position = position_of(NAME);
    let name = expand_variables(&name, variables).map_err(|error| error.to_string());
    let name = name.and_then(|name| WorkName::parse(&name).map_err(|error| error.to_string()));
    let name = name
        .map_err(|error| diagnostics.add(position, error))
        .ok()?;
    let properties = with_variables(file.properties.set, variables);
    match ConnectorSettings::parse(name.as_str(), &properties) {
        Ok(parsed) => {
            let found = parsed.warnings.into_iter();
            warnings.extend(found.map(|warning| (position_of(&warning.property), warning)));
        }
        // Only the cluster knows whether the connector has these properties already.
        Err(errors)
            if Generation::Earlier
                .check(name.as_str(), &properties)
                .is_ok() =>
        {
            warnings.extend(errors.0.into_iter().map(|mut error| {
                error.message +=
                    "; the cluster refuses this unless the connector exists and is unchanged";
                (position_of(&error.property), error)
            }));
        }
        Err(errors) => {
            add_errors(errors, &positions, position, diagnostics);
            return None;
        }
    }
    Some(Named {
        name: name.to_string(),
        position,
        item: ConnectorSpec {
            name,
            properties,
            paused,
        },
    })
}

/// The connector as JSON, with its values as they are typed. [`positions`] reports the keys that are left out.
fn to_json(node: &Node, warnings: &mut Vec<(Position, PropertyMessage)>) -> serde_json::Value {
    let entries = match &node.value {
        Value::Map(entries) => entries,
        Value::List(_) => return serde_json::Value::Array(Vec::new()),
        _ => return node.to_typed().into(),
    };
    let has_config = entries.iter().any(|(key, _)| key.name == CONFIG);
    let mut object = serde_json::Map::new();
    for (key, value) in entries {
        if has_config && !KNOWN_KEYS.contains(&key.name.as_str()) {
            continue;
        }
        if value.is_missing() {
            let warning = PropertyMessage {
                property: key.name.clone(),
                message:
                    "has no value and is not set; put a value that begins with # or & in quotes"
                        .to_owned(),
            };
            warnings.push((key.position, warning));
        }
        object.insert(key.name.clone(), to_json(value, warnings));
    }
    object.into()
}

fn read_paused(section: &mut Section, diagnostics: &mut Diagnostics) -> Option<bool> {
    let node = section.take(PAUSED, diagnostics)?;
    let Value::Bool(is_paused) = node.value else {
        let message = format!("{PAUSED} must be true or false, not {}", node.kind());
        diagnostics.add(node.position, message);
        return None;
    };
    Some(is_paused)
}

/// The positions of all keys of a connector, and of its properties. Reports unknown keys beside `config`.
fn positions(connector: &Node, diagnostics: &mut Diagnostics) -> BTreeMap<String, Position> {
    let mut positions = BTreeMap::new();
    let Value::Map(entries) = &connector.value else {
        return positions;
    };
    let config = entries.iter().find(|(key, _)| key.name == CONFIG);
    for (key, node) in entries {
        positions.insert(key.name.clone(), node.position);
        let mut known = KNOWN_KEYS.iter().chain(&RESPONSE_KEYS);
        if config.is_none() || known.any(|known| *known == key.name) {
            continue;
        }
        if key.name == INITIAL_STATE {
            let message = format!("{INITIAL_STATE} has no effect here: write `{PAUSED}: true`");
            diagnostics.add(key.position, message);
        } else if key.name.contains('.') {
            let message = format!(
                "{} is beside {CONFIG}, where it has no effect: move it into {CONFIG}",
                key.name
            );
            diagnostics.add(key.position, message);
        } else {
            add_unknown(key, KNOWN_KEYS.into_iter(), diagnostics);
        }
    }
    if let Some((
        _,
        Node {
            value: Value::Map(properties),
            ..
        },
    )) = config
    {
        for (key, node) in properties {
            positions.entry(key.name.clone()).or_insert(node.position);
        }
    }
    positions
}

/// Reports errors at the properties that they are about. The others, such as missing properties, are reported together,
/// because only one error of each position is shown.
fn add_errors(
    errors: PropertyErrors,
    positions: &BTreeMap<String, Position>,
    start: Position,
    diagnostics: &mut Diagnostics,
) {
    let mut others = Vec::new();
    for error in errors.0 {
        match positions.get(&error.property) {
            Some(position) => diagnostics.add(*position, error),
            None => others.push(error),
        }
    }
    if !others.is_empty() {
        diagnostics.add(start, PropertyErrors(others));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_text(text: &str) -> Result<(Vec<ConnectorSpec>, Vec<String>), Vec<String>> {
        let variables = |name: &str| match name {
            "TEAM" => Some("shop".to_owned()),
            "DB_USER" => Some("app".to_owned()),
            _ => None,
        };
        let mut diagnostics = Diagnostics::default();
        let (connectors, warnings) = read(Node::parse(text).unwrap(), &variables, &mut diagnostics);
        let errors = diagnostics.into_errors("f");
        if !errors.is_empty() {
            return Err(errors.iter().map(|error| error.message()).collect());
        }
        let warnings = warnings.iter();
        let warnings = warnings.map(|(position, warning)| format!("{}: {warning}", position.line));
        Ok((connectors, warnings.collect()))
    }

    #[test]
    fn a_file_for_kafka_connect_can_be_pasted() {
        let file = r#"{
            "name": "${TEAM}-orders",
            "config": {
                "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
                "tasks.max": 1,
                "database.hostname": "${DB_HOST:-db}",
                "database.user": "${DB_USER}",
                "database.password": "${file:shop}",
                "database.dbname": "shop",
                "topic.prefix": "shop",
                "slot.nam": "orders",
                "slot.name": null
            },
            "tasks": [], "type": "source"
        }"#;
        let (connectors, warnings) = read_text(&format!("- {file}")).unwrap();
        let connector = &connectors[0];
        assert_eq!(connector.name.as_str(), "shop-orders");
        assert_eq!(connector.paused, None);
        for (property, expected) in [
            ("tasks.max", "1"),
            ("database.hostname", "${DB_HOST:-db}"),
            ("database.user", "app"),
            ("database.password", "${file:shop}"),
        ] {
            assert_eq!(connector.properties[property], expected);
        }
        assert!(!connector.properties.contains_key("slot.name"));
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert!(warnings[0].starts_with("11: slot.nam: "), "{warnings:?}");
    }

    #[test]
    fn properties_are_accepted_without_config_key() {
        let text = "- name: shop\n  paused: true\n  database.url: postgres://app@db/shop\n";
        let (connectors, _) = read_text(text).unwrap();
        assert_eq!(connectors[0].paused, Some(true));
        let properties = [("database.url", "postgres://app@db/shop")];
        let properties = properties.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(connectors[0].properties, BTreeMap::from(properties));
    }

    #[test]
    fn all_errors_are_reported_with_positions() {
        let text = "- name: a
  config:
    database.url: postgres://app@db/shop
    database.port: many
    table.include.list: [public.a]
- name: b
  config:
    database.url: postgres://app@db/shop
    snapshot.mode: sometimes
    database.port: many
- name: c
  pausd: true
  config:
    database.port: 5432
- config: {}
- name: d e
  initial_state: PAUSED
  config:
    database.url: postgres://app@db/shop
- name: f
  database.url: postgres://app@db/shop
- name: f
  paused: 1
  database.url: postgres://app@db/shop
";
        let diagnostics = read_text(text).unwrap_err();
        let expected = [
            "f:5:25: table.include.list: must be text, not a list",
            "f:9:20: snapshot.mode: ",
            "f:10:20: database.port: ",
            "f:11:9: database.",
            "f:12:3: unknown key pausd; did you mean paused?",
            "f:15:3: the connector has no name",
            "f:16:9: ",
            "f:17:3: initial_state has no effect here: write `paused: true`",
            "f:22:9: duplicate connector f: the first one is in line 20",
            "f:23:11: paused must be true or false, not a number",
        ];
        assert_eq!(diagnostics.len(), expected.len(), "{diagnostics:#?}");
        for (error, expected) in diagnostics.iter().zip(expected) {
            assert!(error.starts_with(expected), "{error} is not {expected}");
        }
    }
}
