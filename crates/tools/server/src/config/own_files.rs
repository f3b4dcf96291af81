//! Flotilla's own settings in TOML, YAML or JSON: sections with names and values.

use std::collections::BTreeMap;
use std::path::Path;

use flotilla_cli::read_yaml;
use flotilla_config::units::whole;
use flotilla_json::{parse_strict, without_comments};
use serde_json::Value as Tree;

use super::error::ConfigError;
use super::written::{Origin, Value, Written};

/// The format of a file that is parsed to a JSON tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Language {
    Json,
    Yaml,
}

impl Language {
    pub(super) fn parse(self, file: &Path, text: &str) -> Result<Tree, ConfigError> {
        let (language, parsed) = match self {
            Self::Json => (
                "JSON",
                parse_strict(&without_comments(text)).map_err(|error| error.to_string()),
            ),
            Self::Yaml => ("YAML", read_yaml(text)),
        };
        parsed.map_err(|detail| syntax(file, language, detail))
    }
}

pub(super) fn read_toml(file: &Path, text: &str, written: &mut Written) -> Result<(), ConfigError> {
    let table: toml::Table = text.parse().map_err(|error: toml::de::Error| {
        let mut detail = error.to_string().trim_end().to_owned();
        // The message quotes the line.
        if detail.contains('\u{a0}') {
            detail.push_str("; the line has a no-break space (U+00A0): replace it with a space");
        }
        syntax(file, "TOML", detail)
    })?;
    let origin = Origin::File(file.to_path_buf());
    for (section, content) in table {
        match content {
            toml::Value::Table(settings) => {
                for (name, value) in settings {
                    let key = format!("{section}.{name}");
                    written.set(&key, from_toml(value), origin.clone())?;
                }
            }
            // Every setting is in a section. The resulting error suggests the most similar setting.
            value => written.set(&section, from_toml(value), origin.clone())?,
        }
    }
    written.note_file(file.to_path_buf());
    Ok(())
}

/// Like [`read_toml`], for a file that is already parsed.
pub(super) fn read_tree(file: &Path, tree: Tree, written: &mut Written) -> Result<(), ConfigError> {
    let origin = Origin::File(file.to_path_buf());
    let sections = match tree {
        Tree::Object(sections) => sections,
        // A file with comments only.
        Tree::Null => serde_json::Map::new(),
        _ => {
            let detail = "expected sections such as node and listen, each with settings";
            return Err(ConfigError::NoSections {
                file: file.to_path_buf(),
                detail,
            });
        }
    };
    for (section, content) in sections {
        match content {
            Tree::Object(settings) => {
                for (name, value) in settings {
                    let key = format!("{section}.{name}");
                    written.set(&key, from_tree(value), origin.clone())?;
                }
            }
            // YAML reads a section without settings as null.
            Tree::Null if Written::is_section(&section) => {}
            value => written.set(&section, from_tree(value), origin.clone())?,
        }
    }
    written.note_file(file.to_path_buf());
    Ok(())
}

pub(super) fn from_tree(value: Tree) -> Value {
    match value {
        Tree::String(text) => Value::Text(text),
        Tree::Number(number) => match number.as_i64().or_else(|| number.as_f64().and_then(whole)) {
            Some(number) => Value::Integer(number),
            None => Value::Other(number.to_string()),
        },
        Tree::Array(items) if items.iter().all(Tree::is_object) => {
            let tables = items.into_iter().filter_map(|item| match item {
                Tree::Object(table) => Some(table),
                _ => None,
            });
            let read = |table: serde_json::Map<String, Tree>| -> BTreeMap<String, Value> {
                let columns = table.into_iter();
                columns
                    .map(|(name, value)| (name, from_tree(value)))
                    .collect()
            };
            Value::Tables(tables.map(read).collect())
        }
        other => Value::Other(other.to_string()),
    }
}

fn from_toml(value: toml::Value) -> Value {
    match value {
        toml::Value::String(text) => Value::Text(text),
        toml::Value::Integer(number) => Value::Integer(number),
        toml::Value::Float(number) => match whole(number) {
            Some(number) => Value::Integer(number),
            None => Value::Other(number.to_string()),
        },
        toml::Value::Array(items) if items.iter().all(toml::Value::is_table) => {
            Value::Tables(items.into_iter().map(from_table).collect())
        }
        other => Value::Other(other.to_string()),
    }
}

fn from_table(value: toml::Value) -> BTreeMap<String, Value> {
    match value {
        toml::Value::Table(table) => table
            .into_iter()
            .map(|(name, value)| (name, from_toml(value)))
            .collect(),
        other => unreachable!("invariant: {other} was seen to be a table"),
    }
}

fn syntax(file: &Path, language: &'static str, detail: String) -> ConfigError {
    ConfigError::Syntax {
        file: file.to_path_buf(),
        language,
        detail,
    }
}
