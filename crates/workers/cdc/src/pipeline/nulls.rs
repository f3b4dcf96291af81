//! Where NULL becomes the default of its column, as in Kafka Connect, and how to prevent that.

use flotilla_cdc_config::{
    Action, Chain, ConnectorSettings, Converter, DeletedRows, Edit, EventFormat, Side,
};

use crate::change::Table;

pub(crate) fn replaces_null(settings: &ConnectorSettings) -> bool {
    match &settings.chain {
        _ if settings.format == EventFormat::Kbroker => false,
        Some(chain) => chain_replaces_null(chain),
        None => settings.values.null_is_default,
    }
}

/// Whether the converter of values or a transformation replaces NULL.
pub(super) fn chain_replaces_null(chain: &Chain) -> bool {
    let by_converter = match chain.converters.value {
        Converter::Json {
            null_is_default, ..
        }
        | Converter::Plain { null_is_default } => null_is_default,
        Converter::Avro(options) => options.null_is_default,
        Converter::Text | Converter::Bytes => false,
    };
    // The other transformations do not look into an envelope.
    let mut has_row = false;
    let by_step = chain.steps.iter().any(|step| {
        let copies_fields = match &step.action {
            Action::Rows(rows) => {
                has_row = true;
                matches!(
                    rows.deleted,
                    DeletedRows::Marked | DeletedRows::MarkedWithTombstone
                )
            }
            Action::Edit(Side::Value, Edit::Extract(path)) => {
                std::mem::replace(&mut has_row, true) || path.names.len() > 1
            }
            Action::Edit(Side::Value, _) | Action::HeaderFrom(Side::Value, _) => has_row,
            _ => false,
        };
        copies_fields && step.null_is_default
    });
    by_converter || by_step || flattens(chain)
}

/// The settings and the table with which the values of events keep NULL. Keys may differ from those of the connector.
pub(crate) fn keeping_nulls(
    settings: &ConnectorSettings,
    table: &Table,
) -> (ConnectorSettings, Table) {
    let mut settings = settings.clone();
    let mut table = table.clone();
    settings.values.null_is_default = false;
    if let Some(chain) = &mut settings.chain {
        match &mut chain.converters.value {
            Converter::Json {
                null_is_default, ..
            }
            | Converter::Plain { null_is_default } => *null_is_default = false,
            Converter::Avro(options) => options.null_is_default = false,
            Converter::Text | Converter::Bytes => {}
        }
        for step in &mut chain.steps {
            step.null_is_default = false;
        }
        // Only then, because it changes the schema.
        if flattens(chain) {
            for column in table
                .columns
                .iter_mut()
                .filter(|column| !column.is_required)
            {
                column.default = None;
            }
        }
    }
    (settings, table)
}

/// `Flatten` has no option that keeps NULL.
fn flattens(chain: &Chain) -> bool {
    let mut actions = chain.steps.iter().map(|step| &step.action);
    actions.any(|action| matches!(action, Action::Edit(Side::Value, Edit::Flatten { .. })))
}
