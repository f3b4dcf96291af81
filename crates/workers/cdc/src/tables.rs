//! The tables of the stream.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_postgres::pgoutput::{Relation, RelationId};
use flotilla_postgres::{PostgresError, Session, TableDefinition, quote_literal};

use crate::change::Table;
use crate::progress::AvroProgress;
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
        saved: &AvroProgress,
    ) -> Result<(), PostgresError> {
        if !is_captured(settings, &relation.schema, &relation.name) {
            self.tables.insert(relation.id, None);
            return Ok(());
        }
        let definition = definition_of(relation, session).await?;
        let mut types = BTreeMap::new();
        let mut unknown = Vec::new();
        for (place, column) in relation.columns.iter().enumerate() {
            let known = definition.as_ref().is_some_and(|definition| {
                let mut columns = definition.columns.iter();
                columns
                    .any(|known| known.name == column.name && known.definition.id == column.type_id)
            });
            if !known {
                unknown.push(place);
                types.insert(
                    column.type_id,
                    session.type_definition(column.type_id).await?,
                );
            }
        }
        let mut table = Table::new(relation, definition.as_ref(), |id| Arc::clone(&types[&id]));
        if settings.has_avro() {
            for place in unknown {
                saved.restore(&table.full_name(), &mut table.columns[place]);
            }
        }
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

/// A table that was dropped since its change is taken to be like the one that has its name now. The two share a topic, in which a
/// key with another schema would have another partition.
async fn definition_of(
    relation: &Relation,
    session: &Session,
) -> Result<Option<TableDefinition>, PostgresError> {
    // It has no columns if it was dropped between two queries.
    let own = session.table(relation.id).await?;
    if let Some(own) = own.filter(|own| !own.columns.is_empty()) {
        return Ok(Some(own));
    }
    let successor = format!(
        "SELECT c.oid FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
         WHERE n.nspname = {} AND c.relname = {} AND c.relkind IN ('r', 'p')",
        quote_literal(&relation.schema),
        quote_literal(&relation.name)
    );
    match session.row(&successor).await?.and_then(|row| row.number(0)) {
        Some(id) => session.table(RelationId(id)).await,
        None => Ok(None),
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
