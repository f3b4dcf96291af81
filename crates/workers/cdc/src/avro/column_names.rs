//! The doctor's check for columns whose names Avro does not allow.

use flotilla_cdc_config::{ConnectorSettings, NameAdjustment, is_avro_name};
use flotilla_postgres::{PostgresError, Session};

use crate::hidden::{self, CatalogColumn};

/// The warning lists up to this number of columns.
const LISTED_MAX: usize = 5;

pub(crate) async fn column_name_warning(
    session: &Session,
    settings: &ConnectorSettings,
) -> Result<Option<String>, PostgresError> {
    let Some(chain) = &settings.chain else {
        return Ok(None);
    };
    if !settings.has_avro() || settings.avro.field_names != NameAdjustment::None {
        return Ok(None);
    }
    let has_avro_keys = chain.converters.key.avro().is_some();
    let has_avro_values = chain.converters.value.avro().is_some();
    let selection = &settings.selection;
    let is_field = |column: &&CatalogColumn| {
        let is_value = selection.selects_column(&column.schema, &column.table, &column.name);
        selection.selects_table(&column.schema, &column.table)
            && !settings.is_outbox(&column.table_name())
            && ((has_avro_values && is_value) || (has_avro_keys && column.is_key))
    };
    let columns = hidden::captured_columns(session, settings).await?;
    let fields = columns.iter().filter(is_field);
    Ok(warning(
        fields.map(|column| (column.table_name(), column.name.as_str())),
    ))
}

/// Takes the names of tables and columns.
fn warning<'a>(columns: impl Iterator<Item = (String, &'a str)>) -> Option<String> {
    let mut forbidden = columns.filter(|(_, name)| !is_avro_name(name));
    let listed = forbidden.by_ref().take(LISTED_MAX);
    let listed = Vec::from_iter(listed.map(|(table, name)| format!("{table}.{name}")));
    if listed.is_empty() {
        return None;
    }
    let more = match forbidden.count() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    Some(format!(
        "Avro does not allow the name of column {}{more}, so the rows cannot be written unless a transformation renames or removes \
         the field: set field.name.adjustment.mode=avro",
        listed.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_with_forbidden_names_are_listed() {
        let check =
            |names: &[&str]| warning(names.iter().map(|name| ("public.users".to_owned(), *name)));
        assert_eq!(check(&["id", "first_name"]), None);
        let message = check(&["id", "first-name"]).unwrap();
        assert!(
            message.contains("column public.users.first-name, so"),
            "{message}"
        );
        assert!(
            message.contains("field.name.adjustment.mode=avro"),
            "{message}"
        );
        assert!(check(&["1st"; 7]).unwrap().contains(" and 2 more"));
    }
}
