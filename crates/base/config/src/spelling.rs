//! Brings settings as people write them into their exact form, with the keys of the cluster and without units.
//!
//! Only that form is sent and replicated, because nodes of an earlier release know no other. Keys and ranges are not checked
//! here: what is not known stays as it is.

use std::collections::BTreeMap;

use crate::units::UnitError;

/// The end of keys with milliseconds. A duration with a unit does not need it.
pub(crate) const MILLIS: &str = "_ms";

/// Why settings have no exact form.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SpellingError {
    #[error("{name} cannot be {value:?}: {expected}")]
    Unit {
        name: String,
        value: String,
        expected: UnitError,
    },
    #[error("{first} and {second} are the same setting: remove one")]
    Twice { first: String, second: String },
}

pub(crate) fn exact(
    written: &BTreeMap<String, String>,
    exact_key: fn(&str) -> String,
    exact_value: fn(&str, &str) -> Result<String, UnitError>,
) -> Result<BTreeMap<String, String>, SpellingError> {
    let mut names = BTreeMap::new();
    let mut settings = BTreeMap::new();
    for (name, value) in written {
        let key = exact_key(name);
        if let Some(first) = names.insert(key.clone(), name) {
            return Err(SpellingError::Twice {
                first: first.clone(),
                second: name.clone(),
            });
        }
        let exact = exact_value(name, value).map_err(|expected| SpellingError::Unit {
            name: name.clone(),
            value: value[..value.floor_char_boundary(100)].to_owned(),
            expected,
        })?;
        settings.insert(key, exact);
    }
    Ok(settings)
}

pub(crate) fn has_unit(written: &str) -> bool {
    written.starts_with(|first: char| first.is_ascii_digit())
        && written.ends_with(|last: char| last.is_ascii_alphabetic())
}
