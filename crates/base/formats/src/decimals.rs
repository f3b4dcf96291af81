//! Decimals are strings or objects in JSON, so that no reader rounds them. Filters must compare them as numbers.

use flotilla_json::DecimalSpan;

use crate::DecodeError;

/// Where the JSON of a payload has decimals, in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decimals(pub(crate) Vec<DecimalSpan>);

impl Decimals {
    /// `json` with numbers in place of these decimals. Fails if a filter could not read it, and would take it for null.
    pub fn json_for_filter(&self, json: &str) -> Result<String, DecodeError> {
        let mut replaced = String::with_capacity(json.len());
        let mut copied = 0;
        for decimal in &self.0 {
            replaced.push_str(&json[copied..decimal.span.start]);
            replaced.push_str(&decimal.replacement);
            copied = decimal.span.end;
        }
        replaced.push_str(&json[copied..]);
        flotilla_json::check_readable(&replaced).map_err(DecodeError::NotForFilters)?;
        Ok(replaced)
    }
}
