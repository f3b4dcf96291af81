//! Values that the nodes insert into properties, such as passwords.
//!
//! `${env:NAME}` and `${NAME}` are variables of the environment, `${file:PATH}` is the content of a file, and
//! `${file:PATH:KEY}` is one property of a file, as in Kafka Connect. `:-` separates a default, as in `${PORT:-5432}`.
//!
//! Without `env:`, the name has capital letters, digits and `_` only. Other names, such as `${routedByValue}`, belong to the
//! property itself.

use std::fmt;

use crate::{Properties, PropertyErrors, PropertyMessage};

/// A value that the node has to insert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placeholder {
    pub source: PlaceholderSource,
    /// Applies if there is no value, or an empty one.
    pub default: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlaceholderSource {
    Variable {
        name: String,
    },
    /// With a key, the file contains lines of the form `key=value`.
    File {
        path: String,
        key: Option<String>,
    },
}

/// The placeholders of a value, in their order.
pub fn placeholders(value: &str) -> Vec<Placeholder> {
    let parts = split(value).into_iter();
    let placeholders = parts.filter_map(|part| match part {
        Part::Text(_) => None,
        Part::Placeholder(placeholder) => Some(placeholder),
    });
    placeholders.collect()
}

/// Inserts values for the placeholders of all properties. `resolve` returns the value, or why there is none.
pub fn substitute(
    properties: &Properties,
    resolve: impl Fn(&Placeholder) -> Result<String, String>,
) -> Result<Properties, PropertyErrors> {
    let mut substituted = Properties::new();
    let mut errors = Vec::new();
    for (property, value) in properties {
        match insert(value, property == "database.url", &resolve) {
            Ok(value) => {
                substituted.insert(property.clone(), value);
            }
            Err(message) => errors.push(PropertyMessage {
                property: property.clone(),
                message,
            }),
        }
    }
    if errors.is_empty() {
        Ok(substituted)
    } else {
        Err(PropertyErrors(errors))
    }
}

/// What the value says by itself: its text, and the defaults of its placeholders.
pub(crate) fn literal(value: &str) -> String {
    insert(value, false, &|_| Ok(String::new())).unwrap_or_default()
}

/// A part in braces that no node replaces, as in `${hostname}` or `${vault:password}`.
pub(crate) fn unreplaced(value: &str) -> Option<&str> {
    split(value).into_iter().find_map(|part| match part {
        Part::Text(text) => {
            let start = text.find("${")?;
            let length = text[start..].find('}')? + 1;
            Some(&text[start..start + length])
        }
        Part::Placeholder(_) => None,
    })
}

fn insert(
    value: &str,
    is_url: bool,
    resolve: &impl Fn(&Placeholder) -> Result<String, String>,
) -> Result<String, String> {
    let parts = split(value);
    let is_part_of_url = is_url && parts.len() > 1;
    let mut inserted = String::with_capacity(value.len());
    for part in parts {
        match part {
            Part::Text(text) => inserted.push_str(text),
            Part::Placeholder(placeholder) => {
                let value = match (resolve(&placeholder), &placeholder.default) {
                    (Ok(value), Some(default)) if value.is_empty() => default.clone(),
                    (Ok(value), _) => value,
                    (Err(_), Some(default)) => default.clone(),
                    (Err(reason), None) => {
                        return Err(format!("`{placeholder}` has no value: {reason}"));
                    }
                };
                if is_part_of_url {
                    inserted.push_str(&escaped_for_url(&value));
                } else {
                    inserted.push_str(&value);
                }
            }
        }
    }
    Ok(inserted)
}

/// A password may contain characters that have a meaning in a URL.
fn escaped_for_url(value: &str) -> String {
    let mut escaped = String::with_capacity(value.len());
    for character in value.chars() {
        match character {
            '%' | '@' | '/' | '?' | '#' | '&' | '+' | ' ' => {
                escaped.push_str(&format!("%{:02X}", u32::from(character)));
            }
            _ => escaped.push(character),
        }
    }
    escaped
}

enum Part<'a> {
    Text(&'a str),
    Placeholder(Placeholder),
}

fn split(value: &str) -> Vec<Part<'_>> {
    let mut parts = Vec::new();
    let mut text_start = 0;
    let mut position = 0;
    while let Some(found) = value[position..].find("${") {
        let start = position + found;
        let inner = start + 2;
        let Some(length) = value[inner..].find('}') else {
            break;
        };
        position = inner;
        if let Some(placeholder) = Placeholder::parse(&value[inner..inner + length]) {
            if text_start < start {
                parts.push(Part::Text(&value[text_start..start]));
            }
            parts.push(Part::Placeholder(placeholder));
            position = inner + length + 1;
            text_start = position;
        }
    }
    if text_start < value.len() {
        parts.push(Part::Text(&value[text_start..]));
    }
    parts
}

impl Placeholder {
    /// Reads the text between the braces.
    fn parse(text: &str) -> Option<Self> {
        let (text, default) = match text.split_once(":-") {
            Some((text, default)) => (text, Some(default.to_owned())),
            None => (text, None),
        };
        let text = text.trim();
        let source = if let Some(name) = text.strip_prefix("env:") {
            let name = name.trim().to_owned();
            (!name.is_empty()).then_some(PlaceholderSource::Variable { name })?
        } else if let Some(file) = text.strip_prefix("file:") {
            let (path, key) = match file.split_once(':') {
                Some((path, key)) => (path, Some(key.trim().to_owned())),
                None => (file, None),
            };
            let path = path.trim().to_owned();
            (!path.is_empty()).then_some(PlaceholderSource::File { path, key })?
        } else {
            let is_variable = text
                .starts_with(|first: char| first.is_ascii_uppercase() || first == '_')
                && text
                    .chars()
                    .all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_');
            let name = text.to_owned();
            is_variable.then_some(PlaceholderSource::Variable { name })?
        };
        Some(Self { source, default })
    }
}

/// Without the default, which may be a password.
impl fmt::Display for Placeholder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            PlaceholderSource::Variable { name } => write!(f, "${{env:{name}}}"),
            PlaceholderSource::File { path, key: None } => write!(f, "${{file:{path}}}"),
            PlaceholderSource::File {
                path,
                key: Some(key),
            } => write!(f, "${{file:{path}:{key}}}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_found() {
        let variable = |name: &str, default: Option<&str>| Placeholder {
            source: PlaceholderSource::Variable {
                name: name.to_owned(),
            },
            default: default.map(str::to_owned),
        };
        let file = |path: &str, key: Option<&str>| Placeholder {
            source: PlaceholderSource::File {
                path: path.to_owned(),
                key: key.map(str::to_owned),
            },
            default: None,
        };
        for (value, expected) in [
            ("", vec![]),
            ("plain", vec![]),
            ("${routedByValue}", vec![]),
            ("${product}.${schema}.${table}", vec![]),
            ("${1}_${", vec![]),
            ("$${DB_HOST}", vec![variable("DB_HOST", None)]),
            ("${env:dbHost}", vec![variable("dbHost", None)]),
            ("${DB_PORT:-5432}", vec![variable("DB_PORT", Some("5432"))]),
            ("${a${DB_PORT:-}", vec![variable("DB_PORT", Some(""))]),
            ("${file:/run/password}", vec![file("/run/password", None)]),
            (
                "${file:/run/db.properties:password}",
                vec![file("/run/db.properties", Some("password"))],
            ),
            ("${A}:${B}", vec![variable("A", None), variable("B", None)]),
        ] {
            assert_eq!(placeholders(value), expected, "{value}");
        }
    }

    #[test]
    fn placeholders_are_substituted() {
        let resolve = |placeholder: &Placeholder| match &placeholder.source {
            PlaceholderSource::Variable { name } if name == "PASSWORD" => {
                Ok("p@ss/w:rd".to_owned())
            }
            PlaceholderSource::Variable { name } if name == "EMPTY" => Ok(String::new()),
            _ => Err("it is not set".to_owned()),
        };
        let properties =
            |value: &str| Properties::from([("database.url".to_owned(), value.to_owned())]);
        for (value, expected) in [
            (
                "postgres://app:${PASSWORD}@${HOST:-db}/app",
                "postgres://app:p%40ss%2Fw:rd@db/app",
            ),
            ("${PASSWORD}", "p@ss/w:rd"),
            ("${EMPTY:-default}", "default"),
            ("a${EMPTY}b${other}", "ab${other}"),
        ] {
            assert_eq!(
                substitute(&properties(value), resolve).unwrap(),
                properties(expected)
            );
        }
        let errors = substitute(&properties("${env:HOST}"), resolve).unwrap_err();
        assert_eq!(
            errors.to_string(),
            "database.url: `${env:HOST}` has no value: it is not set"
        );
    }
}
