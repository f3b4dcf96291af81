//! Settings in the body of a request.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::problem::Problem;

/// The items of a list need far more memory than its text.
const LIST_BYTES_MAX: usize = 64 << 10;

/// Keys with their values: strings, numbers, booleans, lists of these, or null. The document of the API only names strings,
/// because generators make awkward types of anything else.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct SettingsBody(BTreeMap<String, Box<RawValue>>);

/// Settings as the cluster takes them.
#[derive(Debug, Default)]
pub(crate) struct SettingChanges {
    pub(crate) set: BTreeMap<String, String>,
    /// The keys with null.
    pub(crate) reset: Vec<String>,
}

impl SettingsBody {
    /// For something new, which has nothing to reset.
    pub(crate) fn read_new(self) -> Result<BTreeMap<String, String>, Problem> {
        let changes = self.read()?;
        match changes.reset.first() {
            Some(key) => Err(Problem::invalid(format!(
                "{key} is null: leave it out to get its default"
            ))),
            None => Ok(changes.set),
        }
    }

    pub(crate) fn read(self) -> Result<SettingChanges, Problem> {
        let mut changes = SettingChanges::default();
        for (key, json) in self.0 {
            if json.get() == "null" {
                changes.reset.push(key);
                continue;
            }
            let Some(value) = scalar(&json).or_else(|| list(&json)) else {
                return Err(Problem::invalid(format!(
                    "the value of {key} must be a string, a number, true, false, or a short list of these"
                )));
            };
            changes.set.insert(key, value);
        }
        Ok(changes)
    }
}

/// A number keeps its digits.
fn scalar(json: &RawValue) -> Option<String> {
    match json.get().as_bytes().first()? {
        b'"' => serde_json::from_str(json.get()).ok(),
        b'[' | b'{' | b'n' => None,
        _ => Some(json.get().to_owned()),
    }
}

fn list(json: &RawValue) -> Option<String> {
    if json.get().len() > LIST_BYTES_MAX {
        return None;
    }
    let items: Vec<&RawValue> = serde_json::from_str(json.get()).ok()?;
    let items: Option<Vec<_>> = items.into_iter().map(scalar).collect();
    Some(items?.join(","))
}
