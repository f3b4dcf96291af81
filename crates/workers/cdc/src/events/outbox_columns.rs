//! Hides the excluded and masked columns of an outbox before the event router reads them, as Debezium does.

use std::sync::Arc;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_postgres::{Row, TypeDefinition, TypeKind, Value};

use super::mask::Mask;
use super::table_cache::TableCache;
use super::value::value_at;
use crate::change::Table;

#[derive(Default)]
pub(crate) struct OutboxColumns {
    /// `None` for a table whose columns are all shown.
    tables: TableCache<Option<ShownTable>>,
}

struct ShownTable {
    /// Its masked columns are text.
    table: Table,
    /// The place of each column in the whole row.
    sources: Vec<(usize, Option<Mask>)>,
}

impl OutboxColumns {
    /// `None` if the router may read the row as it is.
    pub(crate) fn shown(
        &mut self,
        settings: &ConnectorSettings,
        table: &Table,
        row: &Row,
    ) -> Option<(&Table, Row)> {
        let has_rules =
            !settings.columns.is_empty() || settings.selection.excluded_columns.is_some();
        settings
            .outbox
            .as_ref()
            .filter(|outbox| has_rules && outbox.obeys_column_rules)?;
        let shown = self
            .tables
            .get(table, || ShownTable::new(settings, table))
            .as_ref()?;
        let values = shown.sources.iter().map(|(place, mask)| {
            let value = value_at(*place, row);
            let Some(mask) = mask else {
                return value.clone();
            };
            let text = value.text().map(|text| mask.apply(text).into_owned());
            text.or_else(|| mask.constant())
                .map_or(Value::Null, |text| Value::Text(text.into()))
        });
        Some((&shown.table, Row(values.collect())))
    }
}

impl ShownTable {
    /// `column.include.list` does not count. It usually names the columns of other tables only.
    fn new(settings: &ConnectorSettings, table: &Table) -> Option<Self> {
        let excluded = settings.selection.excluded_columns.as_ref();
        let (mut columns, mut sources) = (Vec::new(), Vec::new());
        for (place, column) in table.columns.iter().enumerate() {
            let name = format!("{}.{}", table.full_name(), column.name);
            if excluded.is_some_and(|excluded| excluded.matches(&name)) {
                continue;
            }
            let (mask, mut column) = (Mask::of(settings, table, column), column.clone());
            if mask.is_some() {
                column.definition = Arc::new(TypeDefinition {
                    name: "text".to_owned(),
                    kind: TypeKind::Base,
                    ..TypeDefinition::clone(&column.definition)
                });
            }
            columns.push(column);
            sources.push((place, mask));
        }
        let is_changed =
            columns.len() < table.columns.len() || sources.iter().any(|(_, mask)| mask.is_some());
        let table = Table {
            columns,
            key: Vec::new(),
            ..table.clone()
        };
        is_changed.then_some(Self { table, sources })
    }
}
