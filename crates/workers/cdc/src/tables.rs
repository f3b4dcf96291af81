//! The tables of the stream.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_postgres::pgoutput::{Relation, RelationId};
use flotilla_postgres::{PostgresError, Session};

use crate::change::Table;
use crate::publication::is_captured;

/// How the changes of a table are handled.
#[derive(Clone, Debug)]
pub(crate) enum Captured {
    Rows(Arc<Table>),
    /// Each new row is an event.
    Outbox(Arc<Table>),
}

#[derive(Default)]
pub(crate) struct Tables {
    /// `None` if the table is not captured.
    tables: HashMap<RelationId, Option<Captured>>,
}

impl Tables {
    /// A table was described, because its first change follows or because it has changed.
    pub(crate) async fn learn(
        &mut self,
        relation: &Relation,
        settings: &ConnectorSettings,
        session: &Session,
    ) -> Result<(), PostgresError> {
        if !is_captured(settings, &relation.schema, &relation.name) {
            self.tables.insert(relation.id, None);
            return Ok(());
        }
        let definition = session.table(relation.id).await?;
        let mut types = BTreeMap::new();
        for column in &relation.columns {
            let known = definition.as_ref().is_some_and(|definition| {
                let mut columns = definition.columns.iter();
                columns
                    .any(|known| known.name == column.name && known.definition.id == column.type_id)
            });
            if !known {
                types.insert(
                    column.type_id,
                    session.type_definition(column.type_id).await?,
                );
            }
        }
        let table = Table::new(relation, definition.as_ref(), |id| Arc::clone(&types[&id]));
        let captured = Captured::new(settings, Arc::new(table));
        self.tables.insert(relation.id, Some(captured));
        Ok(())
    }

    /// Whether the stream has described the table.
    pub(crate) fn is_known(&self, id: RelationId) -> bool {
        self.tables.contains_key(&id)
    }

    /// `None` if the table is not captured.
    pub(crate) fn get(&self, id: RelationId) -> Option<&Captured> {
        self.tables.get(&id)?.as_ref()
    }
}

impl Captured {
    pub(crate) fn new(settings: &ConnectorSettings, table: Arc<Table>) -> Self {
        if settings.is_outbox(&table.full_name()) {
            Self::Outbox(table)
        } else {
            Self::Rows(table)
        }
    }

    pub(crate) fn table(&self) -> &Arc<Table> {
        match self {
            Self::Rows(table) | Self::Outbox(table) => table,
        }
    }
}
