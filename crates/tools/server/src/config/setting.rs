//! One setting: its key, its values and its description.

use std::fmt::Display;

use super::checked::Checked;
use super::error::ConfigError;
use super::kind::Kind;
use super::resolved::ServerConfig;
use super::written::{Value, Written};

/// A setting that takes values of kind `K`.
pub(crate) struct Setting<K> {
    /// `section.name`, as in the file.
    pub(crate) key: &'static str,
    pub(crate) kind: K,
    /// As an operator would write it. `None` if the default depends on other settings or on the machine. The
    /// description then explains it.
    pub(crate) default: Option<&'static (dyn Display + Sync)>,
    /// Returns the value in effect, as it is printed.
    pub(crate) in_effect: fn(&Checked, &ServerConfig) -> toml::Value,
    /// The effect, in sentences.
    pub(crate) doc: &'static str,
}

/// A setting with a value of any kind, for lists of settings.
pub(crate) trait AnySetting: Sync {
    fn key(&self) -> &'static str;
    fn doc(&self) -> &'static str;
    /// The allowed values as text, with unit and range.
    fn takes(&self) -> String;
    fn default_text(&self) -> Option<String>;
    /// The value in effect, as it is printed.
    fn in_effect(&self, checked: &Checked, config: &ServerConfig) -> toml::Value;
    /// The keys of its tables, if the value is a list of tables.
    fn columns(&self) -> &'static [&'static str];
    /// Returns an error if the given value has the wrong kind or is out of range.
    fn check(&self, written: &Written) -> Result<(), ConfigError>;
}

impl<K: Kind> Setting<K> {
    /// The given value, or else the default.
    pub(crate) fn read(&self, written: &Written) -> Result<Option<K::Value>, ConfigError> {
        let Some((value, origin)) = written.get(self.key) else {
            let default = self.default.map(|text| {
                let value = self.kind.read(&Value::Text(text.to_string()));
                value.expect("invariant: a default is a valid value")
            });
            return Ok(default);
        };
        match self.kind.read(value) {
            Some(value) => Ok(Some(value)),
            None => Err(ConfigError::Value {
                key: self.key,
                found: value.to_string(),
                origin: origin.clone(),
                expected: format!("expected {}", self.kind.takes()),
            }),
        }
    }
}

impl<K: Kind + Sync> AnySetting for Setting<K> {
    fn key(&self) -> &'static str {
        self.key
    }

    fn doc(&self) -> &'static str {
        self.doc
    }

    fn takes(&self) -> String {
        self.kind.takes()
    }

    fn default_text(&self) -> Option<String> {
        self.default.map(ToString::to_string)
    }

    fn in_effect(&self, checked: &Checked, config: &ServerConfig) -> toml::Value {
        (self.in_effect)(checked, config)
    }

    fn columns(&self) -> &'static [&'static str] {
        self.kind.columns()
    }

    fn check(&self, written: &Written) -> Result<(), ConfigError> {
        self.read(written).map(drop)
    }
}

impl dyn AnySetting {
    /// The environment variable of this setting.
    pub(crate) fn variable(&self) -> String {
        variable(self.key())
    }
}

/// The environment variable of a key.
pub(crate) fn variable(key: &str) -> String {
    format!("FLOTILLA_{}", key.replace('.', "_").to_ascii_uppercase())
}

/// Defines the settings and the list of them.
///
/// A setting is printed with its given value, or else its default. If the value in effect depends on other settings or on
/// the machine, `resolved` says where it is in the resolved configuration.
macro_rules! settings {
    ($(
        $name:ident: $kind:ty = $value:expr, $key:literal, default $default:expr,
        $(resolved |$config:ident| $resolved:expr,)? $doc:literal;
    )*) => {
        $(
            #[doc = $doc]
            pub(crate) static $name: Setting<$kind> = Setting {
                key: $key,
                kind: $value,
                default: $default,
                in_effect: in_effect!($name $(, $config, $resolved)?),
                doc: $doc,
            };
        )*

        pub(crate) static ALL: &[&dyn AnySetting] = &[$(&$name),*];
    };
}

macro_rules! in_effect {
    ($name:ident) => {
        |checked, _| checked.get(&$name).to_toml()
    };
    ($name:ident, $config:ident, $resolved:expr) => {
        |_, $config| $resolved.to_toml()
    };
}

pub(super) use {in_effect, settings};
