//! Decimals are strings in JSON, so that no reader rounds them. Filters must compare them as numbers.

use std::ops::Range;

use crate::DecodeError;

/// Where the JSON of a payload has the digits of decimals, in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decimals(pub(crate) Vec<Range<usize>>);

impl Decimals {
    /// `json` without the quotes around these decimals. Fails if a filter could not read it, and would take it for null.
    pub fn json_for_filter(&self, json: &str) -> Result<String, DecodeError> {
        let mut unquoted = String::with_capacity(json.len());
        let mut copied = 0;
        for digits in &self.0 {
            unquoted.push_str(&json[copied..digits.start - 1]);
            unquoted.push_str(&json[digits.clone()]);
            copied = digits.end + 1;
        }
        unquoted.push_str(&json[copied..]);
        flotilla_json::check_readable(&unquoted).map_err(DecodeError::NotForFilters)?;
        Ok(unquoted)
    }
}
