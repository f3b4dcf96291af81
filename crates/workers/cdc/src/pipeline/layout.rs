//! Where the records of a table have the key and the row, so that they can be compared with the table.

use std::collections::BTreeSet;

use flotilla_cdc_config::{
    Action, CastType, Casts, ConnectorSettings, Converter, DeletedRows, Edit, FieldPath, RowEvents,
    Side,
};

use crate::change::Table;
use crate::events::key_columns;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) topic: String,
    pub(crate) key: KeyLayout,
    pub(crate) row: RowLayout,
    /// Whether `ExtractNewRecordState` keeps the records of deletes.
    pub(crate) has_deletes: bool,
    /// The name of each column that has a field, and the name of that field.
    pub(crate) fields: Vec<(String, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyLayout {
    /// An object with the columns of the key by name, and perhaps constant fields.
    Columns,
    /// Other bytes, which differ exactly if the columns of the key do.
    Derived,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RowLayout {
    /// In the field `after` of the envelope.
    After,
    /// The value is the row, apart from fields that differ between the events of the same row.
    Whole { ignored: Vec<String> },
    /// The envelope is flattened, and the names of the columns begin with this.
    Flat { prefix: String },
}

/// Returns why the records do not have the keys and the rows of the table.
pub(crate) fn layout(settings: &ConnectorSettings, table: &Table) -> Result<Layout, String> {
    let topic = settings.table_topic(&table.schema, &table.name);
    let mut layout = Layout {
        topic: topic
            .ok_or("a transformation drops its events, or selects them by their headers")?,
        key: KeyLayout::Columns,
        row: RowLayout::After,
        has_deletes: true,
        fields: Vec::from_iter(table.columns.iter().map(|column| {
            let field = settings.avro.field_names.apply(&column.name);
            (column.name.clone(), field.into_owned())
        })),
    };
    let Some(chain) = &settings.chain else {
        settings.rows.iter().for_each(|rows| layout.extract(rows));
        return Ok(layout);
    };
    if matches!(chain.converters.value, Converter::Text | Converter::Bytes) {
        return Err("value.converter writes neither JSON nor Avro".to_owned());
    }
    if matches!(chain.converters.key, Converter::Text | Converter::Bytes) {
        layout.key = KeyLayout::Derived;
    }
    let key = key_columns(settings, table).into_iter();
    let key_names = key.map(|place| settings.avro.field_names.apply(&table.columns[place].name));
    let key_names: Vec<_> = key_names.collect();
    let key_names: BTreeSet<&str> = key_names.iter().map(AsRef::as_ref).collect();
    let traced = chain.trace(&settings.original_topic(&table.schema, &table.name));
    for step in traced.into_iter().flat_map(|(steps, _)| steps) {
        let lost = |part| {
            format!(
                "the transformation `{}` does not keep the {part}",
                step.name
            )
        };
        let key = match &step.action {
            Action::ValueToKey(paths) => layout
                .row
                .has_key_at(paths, &key_names)
                .then_some(KeyLayout::Columns),
            action => layout.key.after(action, key_names.len() == 1),
        };
        layout.key = key.ok_or_else(|| lost("key"))?;
        layout.rename_fields(&step.action);
        match &step.action {
            Action::Rows(rows) => layout.extract(rows),
            action => layout.row = layout.row.after(action).ok_or_else(|| lost("row"))?,
        }
    }
    Ok(layout)
}

impl Layout {
    /// Must be called while `row` describes the value before the action.
    fn rename_fields(&mut self, action: &Action) {
        let Action::Edit(Side::Value, edit) = action else {
            return;
        };
        self.fields.retain_mut(|(_, field)| {
            match (&self.row, edit) {
                (RowLayout::After, Edit::Flatten { delimiter }) => {
                    *field = format!("after{delimiter}{field}");
                }
                (RowLayout::Whole { .. }, Edit::Replace(fields)) => match fields.name_of(field) {
                    Some(name) => *field = name.to_owned(),
                    None => return false,
                },
                _ => {}
            }
            true
        });
    }

    fn extract(&mut self, rows: &RowEvents) {
        if self.row == RowLayout::After {
            let added = rows.fields.iter().map(|field| field.name.clone());
            let ignored = added.chain(["__deleted".to_owned()]).collect();
            self.row = RowLayout::Whole { ignored };
            self.has_deletes = rows.deleted != DeletedRows::Nothing;
        }
    }
}

impl KeyLayout {
    /// `None` if different rows can get the same key.
    fn after(self, action: &Action, has_single_key: bool) -> Option<Self> {
        let is_exact = |target: &CastType| *target == CastType::String;
        let is_kept = match action {
            Action::Edit(Side::Key, Edit::Insert(_)) => return Some(self),
            Action::Edit(Side::Key, Edit::Extract(_)) => has_single_key,
            Action::Edit(Side::Key, Edit::Cast(Casts::Whole(target))) => is_exact(target),
            Action::Edit(Side::Key, Edit::Cast(Casts::Fields(casts))) => {
                casts.values().all(is_exact)
            }
            _ if action.may_hide(Side::Key) => false,
            Action::Edit(Side::Key, _) => true,
            _ => return Some(self),
        };
        is_kept.then_some(Self::Derived)
    }
}

impl RowLayout {
    /// Whether these fields of the value are the columns of the key.
    fn has_key_at(&self, paths: &[FieldPath], key: &BTreeSet<&str>) -> bool {
        let names = paths.iter().map(|path| match path.names.as_slice() {
            [name] => Some(name.as_str()),
            _ => None,
        });
        matches!(self, Self::Whole { .. })
            && names.collect::<Option<BTreeSet<_>>>().as_ref() == Some(key)
    }

    /// `None` if the row cannot be found any more.
    fn after(self, action: &Action) -> Option<Self> {
        let is_needed = |name: &String| name == "after" || name == "op";
        let edit = match action {
            Action::Edit(Side::Value, edit) => edit,
            Action::HeaderFrom(Side::Value, fields)
                if fields.removes_fields && self == Self::After =>
            {
                return (!fields.pairs.iter().any(|(field, _)| is_needed(field))).then_some(self);
            }
            _ => return Some(self),
        };
        match (self, edit) {
            (Self::After, Edit::Extract(path)) if path.names == ["after"] => Some(Self::Whole {
                ignored: Vec::new(),
            }),
            (Self::After, Edit::Flatten { delimiter }) => Some(Self::Flat {
                prefix: format!("after{delimiter}"),
            }),
            (_, Edit::Extract(_) | Edit::Hoist(_)) | (Self::Flat { .. }, Edit::Replace(_)) => None,
            (Self::After, Edit::Mask { fields, .. }) if fields.iter().any(is_needed) => None,
            (Self::After, Edit::Replace(fields)) => {
                let is_kept = |name| fields.name_of(name) == Some(name);
                (is_kept("after") && is_kept("op")).then_some(Self::After)
            }
            (Self::Whole { ignored }, Edit::Replace(fields)) => {
                let renamed = ignored.iter().filter_map(|name| fields.name_of(name));
                Some(Self::Whole {
                    ignored: renamed.map(str::to_owned).collect(),
                })
            }
            (layout, _) => Some(layout),
        }
    }
}
