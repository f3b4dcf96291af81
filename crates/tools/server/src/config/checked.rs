//! Settings whose values are valid individually.

use super::error::ConfigError;
use super::kind::Kind;
use super::setting::Setting;
use super::settings;
use super::written::Written;

/// Settings with values of the right kind and within their range.
#[derive(Debug)]
pub(crate) struct Checked(Written);

impl Checked {
    pub(crate) fn check(written: Written) -> Result<Self, ConfigError> {
        for setting in settings::ALL {
            setting.check(&written)?;
        }
        Ok(Self(written))
    }

    /// The given value, or else the default, or else `None`.
    pub(crate) fn optional<K: Kind>(&self, setting: &Setting<K>) -> Option<K::Value> {
        setting
            .read(&self.0)
            .expect("invariant: the value was checked")
    }

    /// The given value, or else the default.
    pub(crate) fn get<K: Kind>(&self, setting: &Setting<K>) -> K::Value {
        self.optional(setting)
            .expect("invariant: the setting has a default")
    }
}
