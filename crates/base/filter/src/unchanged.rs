//! A captured update has a placeholder, or nothing, for a large value that it has not changed. That is no reason to filter it out.

use flotilla_batch::Header;
use flotilla_json::Step;
use flotilla_types::capture_headers::{UNCHANGED_HEADER, list_entries, list_entry};
use serde_json::Value as Json;

use crate::FieldUse;

/// The paths of the unchanged columns that the expression reads. It is unknown where a transformation has put the row.
pub(crate) fn read_columns<'a>(headers: &[Header], uses: &'a [FieldUse]) -> Vec<&'a [Step]> {
    let header = headers.iter().find(|header| header.key == UNCHANGED_HEADER);
    let Some(list) = header.and_then(|header| header.value.as_deref()) else {
        return Vec::new();
    };
    let is_listed = |step: &Step| match step {
        Step::Field(name) => list_entries(list).any(|entry| entry == list_entry(name).as_bytes()),
        Step::Item => false,
    };
    let in_message = uses.iter().filter(|used| used.field.is_in_message());
    let paths = in_message.filter_map(|used| {
        let path = &used.field.path;
        Some(&path[..=path.iter().position(is_listed)?])
    });
    paths.collect()
}

/// No large value is a boolean, so every use of the column fails, except a test of its presence.
pub(crate) fn make_unknown(json: &mut Json, path: &[Step]) {
    match (json, path) {
        (Json::Object(fields), [Step::Field(name)]) => {
            fields.insert(name.clone(), Json::Bool(true));
        }
        (Json::Object(fields), [Step::Field(name), rest @ ..]) => {
            if let Some(inner) = fields.get_mut(name) {
                make_unknown(inner, rest);
            }
        }
        _ => {}
    }
}
