//! An object that stands for a decimal is a number, except for an expression that reads its fields.

use flotilla_json::{DECIMAL_FIELD, Step};
use serde_json::Value as Json;

use crate::{FieldUse, Usage};

/// `uses` are those inside of `json`.
pub(crate) fn replace_by_numbers<'a>(json: &mut Json, uses: impl Iterator<Item = &'a FieldUse>) {
    for used in uses.filter(|used| !matches!(used.usage, Usage::Presence | Usage::Member(_))) {
        replace_at(json, &used.field.path);
    }
}

fn replace_at(json: &mut Json, path: &[Step]) {
    match path.split_first() {
        None => {
            if let Some(number) = json.get_mut(DECIMAL_FIELD)
                && number.is_number()
            {
                *json = number.take();
            }
        }
        Some((Step::Field(name), rest)) => {
            if let Some(field) = json.get_mut(name) {
                replace_at(field, rest);
            }
        }
        Some((Step::Item, rest)) => {
            for item in json.as_array_mut().into_iter().flatten() {
                replace_at(item, rest);
            }
        }
    }
}
