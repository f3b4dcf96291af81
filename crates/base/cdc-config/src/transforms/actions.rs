//! Reads the options of each class of transformations.

use std::collections::BTreeMap;

use super::class::Class;
use super::options::Options;
use super::read_renaming_of;
use crate::chain::{
    Action, CastType, Casts, Edit, FieldPath, FieldSelection, HeaderFields, Inserted,
    InsertedField, LogicalTable,
};
use crate::renaming::Renaming;

const CAST_TYPES: [(&str, CastType); 8] = [
    ("int8", CastType::Int8),
    ("int16", CastType::Int16),
    ("int32", CastType::Int32),
    ("int64", CastType::Int64),
    ("float32", CastType::Float32),
    ("float64", CastType::Float64),
    ("boolean", CastType::Boolean),
    ("string", CastType::String),
];

pub(super) fn read(class: Class, options: &mut Options<'_>) -> Option<Action> {
    Some(match class {
        Class::Cast(side) => Action::Edit(side, Edit::Cast(read_casts(options)?)),
        Class::DropHeaders => Action::DropHeaders(options.required_list("headers")?),
        Class::ExtractField(side) => {
            let field = options.required("field")?;
            Action::Edit(side, Edit::Extract(read_path(options, "field", field)?))
        }
        Class::Filter => Action::Filter,
        Class::Flatten(side) => {
            let default = if options.is_empty("delimiter") {
                ""
            } else {
                "."
            };
            let delimiter = options.text("delimiter");
            let delimiter = delimiter.unwrap_or_else(|| default.to_owned());
            Action::Edit(side, Edit::Flatten { delimiter })
        }
        Class::HeaderFrom(side) => Action::HeaderFrom(side, read_header_fields(options)?),
        Class::HoistField(side) => Action::Edit(side, Edit::Hoist(options.required("field")?)),
        Class::InsertField(side) => Action::Edit(side, Edit::Insert(read_inserted(options))),
        Class::InsertHeader => {
            let name = options.required("header");
            let value = options.required_or_empty("value.literal")?;
            Action::InsertHeader { name: name?, value }
        }
        Class::LogicalTableRouter => Action::LogicalTable(read_logical_table(options)?),
        Class::MaskField(side) => {
            let mask = Edit::Mask {
                fields: options.required_list("fields")?.into_iter().collect(),
                replacement: options.text("replacement"),
            };
            Action::Edit(side, mask)
        }
        Class::ReplaceField(side) => Action::Edit(side, Edit::Replace(read_selection(options))),
        Class::ValueToKey => {
            let fields = options.required_list("fields")?.into_iter();
            let paths = fields.map(|field| read_path(options, "fields", field));
            Action::ValueToKey(paths.collect::<Option<_>>()?)
        }
    })
}

fn read_casts(options: &mut Options<'_>) -> Option<Casts> {
    let parts = options.required_list("spec")?;
    let mut fields = BTreeMap::new();
    for part in &parts {
        let (field, name) = match part.split_once(':') {
            Some((field, name)) => (Some(field.trim()), name.trim()),
            None => (None, part.as_str()),
        };
        let mut types = CAST_TYPES.iter();
        let Some((_, target)) = types.find(|(known, _)| known.eq_ignore_ascii_case(name)) else {
            let known = CAST_TYPES.map(|(known, _)| known).join(", ");
            options.error("spec", format!("`{name}` is none of {known}"));
            return None;
        };
        match field {
            Some(field) => fields.insert(field.to_owned(), *target),
            None if parts.len() == 1 => return Some(Casts::Whole(*target)),
            None => {
                let message =
                    "must be one type for the whole, or a list as in `id:int64,price:string`";
                options.error("spec", message);
                return None;
            }
        };
    }
    Some(Casts::Fields(fields))
}

fn read_path(options: &mut Options<'_>, option: &str, written: String) -> Option<FieldPath> {
    let names = match options.choice("field.syntax.version", &["V1", "V2"]) {
        Some("V2") => split_path(&written),
        _ => Some(vec![written.clone()]),
    };
    if names.is_none() {
        options.error(
            option,
            format!("`{written}` has a backtick that is not closed"),
        );
    }
    Some(FieldPath {
        names: names?,
        written,
    })
}

/// Dots separate the names. A name that contains one is in backticks, and a backtick beside a dot has a backslash before it.
fn split_path(path: &str) -> Option<Vec<String>> {
    let (mut names, mut rest) = (Vec::new(), Some(path));
    while let Some(text) = rest {
        let Some(quoted) = text.strip_prefix('`') else {
            let parts = text.split_once('.');
            names.push(parts.map_or(text, |(name, _)| name).to_owned());
            rest = parts.map(|(_, rest)| rest);
            continue;
        };
        let (end, _) = quoted.match_indices('`').find(|(place, _)| {
            let after = &quoted[place + 1..];
            after.is_empty() || (after.starts_with('.') && !quoted[..*place].ends_with('\\'))
        })?;
        names.push(quoted[..end].replace("\\`.", "`.").replace(".\\`", ".`"));
        rest = quoted[end + 1..].strip_prefix('.');
    }
    Some(names)
}

fn read_header_fields(options: &mut Options<'_>) -> Option<HeaderFields> {
    let [fields, headers] = ["fields", "headers"].map(|option| options.required_list(option));
    options.required("operation")?;
    let operation = options.choice("operation", &["move", "copy"])?;
    let (fields, headers) = (fields?, headers?);
    if fields.len() != headers.len() {
        let (found, needed) = (headers.len(), fields.len());
        options.error(
            "headers",
            format!("has {found} names, but `fields` has {needed}"),
        );
    }
    Some(HeaderFields {
        pairs: fields.into_iter().zip(headers).collect(),
        removes_fields: operation == "move",
    })
}

fn read_inserted(options: &mut Options<'_>) -> Vec<InsertedField> {
    if options.is_given("offset.field") {
        let message = "is only for sink connectors: a record has no offset before it is stored";
        options.error("offset.field", message);
    }
    let mut contents = vec![
        ("topic.field", Inserted::Topic),
        ("partition.field", Inserted::Partition),
        ("timestamp.field", Inserted::Timestamp),
    ];
    if options.is_given("static.field") {
        let value = options.required_or_empty("static.value");
        contents.extend(value.map(|value| ("static.field", Inserted::Static(value))));
    }
    if !options.is_given("static.field") && options.is_given("static.value") {
        options.error("static.field", "is required with `static.value`");
    }
    let fields = contents.into_iter().filter_map(|(option, content)| {
        let name = options.text(option)?;
        Some(InsertedField {
            name: name.strip_suffix(['!', '?']).unwrap_or(&name).to_owned(),
            is_optional: !name.ends_with('!'),
            content,
        })
    });
    fields.collect()
}

fn read_logical_table(options: &mut Options<'_>) -> Option<LogicalTable> {
    let topic = read_renaming(options, "topic.regex", "topic.replacement");
    let key_value = match options.is_given("key.field.regex") {
        true => Some(read_renaming(
            options,
            "key.field.regex",
            "key.field.replacement",
        )?),
        false => None,
    };
    let is_unique = options.flag("key.enforce.uniqueness").unwrap_or(true);
    let name = options.text("key.field.name");
    let name = name.unwrap_or_else(|| "__dbz__physicalTableIdentifier".to_owned());
    Some(LogicalTable {
        topic: topic?,
        key_field: is_unique.then_some(name),
        key_value,
    })
}

pub(super) fn read_renaming(
    options: &mut Options<'_>,
    regex: &str,
    replacement: &str,
) -> Option<Renaming> {
    let [regex, replacement] = [regex, replacement].map(|option| {
        options.required(option);
        options.property(option)
    });
    read_renaming_of(options.reader, &regex, &replacement)
}

/// Kafka Connect 4 ignores `whitelist` and `blacklist`. Older files rely on them to hide fields.
fn read_selection(options: &mut Options<'_>) -> FieldSelection {
    let mut renamed = BTreeMap::new();
    for part in options.list("renames") {
        match part.split(':').collect::<Vec<_>>().as_slice() {
            [old, new] if !new.is_empty() => {
                renamed.insert((*old).to_owned(), (*new).to_owned());
            }
            _ => options.error(
                "renames",
                format!("`{part}` does not have the form `old:new`"),
            ),
        }
    }
    let list = |option, former| {
        let option = if options.is_given(option) {
            option
        } else {
            former
        };
        options.list(option).into_iter().collect()
    };
    FieldSelection {
        included: list("include", "whitelist"),
        excluded: list("exclude", "blacklist"),
        renamed,
    }
}
