//! A row as text, for changes that cannot be converted.

use flotilla_cdc_config::ConnectorSettings;
use flotilla_postgres::{Row, Value};

use super::mask::Mask;
use crate::change::Table;

/// A JSON object with the text of each value. As in events, columns are excluded and masked.
pub(crate) fn shown_row(settings: &ConnectorSettings, table: &Table, row: &Row) -> String {
    let selection = &settings.selection;
    let values = table.columns.iter().zip(&row.0);
    let values = values.filter(|(column, value)| {
        **value != Value::Unchanged
            && selection.selects_column(&table.schema, &table.name, &column.name)
    });
    let values = values.map(|(column, value)| {
        let text = match (value, Mask::of(settings, table, column)) {
            (Value::Text(text), mask) => {
                let text = String::from_utf8_lossy(text);
                Some(mask.map_or_else(|| text.to_string(), |mask| mask.apply(&text).into_owned()))
            }
            (_, mask) => mask.and_then(|mask| mask.constant()),
        };
        (column.name.clone(), text.into())
    });
    serde_json::Value::Object(values.collect()).to_string()
}
