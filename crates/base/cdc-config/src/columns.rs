//! Properties for single columns.

use crate::limits::MASK_CHARACTERS_MAX;
use crate::reader::Reader;
use crate::{ColumnMask, ColumnRule, KeyColumns};

/// A mask that the earlier release has stored may be as long as a record is by default.
const STORED_MASK_CHARACTERS_MAX: usize = 1 << 20;

/// Properties whose names begin with `column.mask.` or `column.truncate.`.
pub(crate) fn read_rules(reader: &mut Reader) -> Vec<ColumnRule> {
    let mut rules = Vec::new();
    for name in reader.names() {
        let mask = match read_mask(&name, reader.is_lenient()) {
            Some(Ok(mask)) => mask,
            Some(Err(message)) => {
                reader.error(name, message);
                continue;
            }
            None => continue,
        };
        if let Some(columns) = reader.patterns(&name) {
            rules.push(ColumnRule { columns, mask });
        }
    }
    rules
}

/// Parses the name of a property. `None` if it is another kind of property.
fn read_mask(name: &str, is_lenient: bool) -> Option<Result<ColumnMask, String>> {
    let length = |text: &str| {
        let length = text
            .strip_suffix(".chars")
            .and_then(|length| length.parse().ok());
        length.ok_or_else(|| {
            "must have a number of characters in its name, as in `column.mask.with.5.chars`"
                .to_owned()
        })
    };
    if let Some(rest) = name.strip_prefix("column.mask.with.") {
        return Some(length(rest).and_then(|count| match count {
            ..=MASK_CHARACTERS_MAX => Ok(ColumnMask::Asterisks(count)),
            _ if is_lenient && count <= STORED_MASK_CHARACTERS_MAX => {
                Ok(ColumnMask::Asterisks(count))
            }
            _ => Err(format!(
                "masks with {count} characters, but the limit is {MASK_CHARACTERS_MAX}"
            )),
        }));
    }
    if let Some(rest) = name.strip_prefix("column.truncate.to.") {
        return Some(length(rest).map(ColumnMask::Truncate));
    }
    let salt = name
        .strip_prefix("column.mask.hash.")?
        .strip_prefix("v2.SHA-256.with.salt.");
    let mask = salt
        .filter(|salt| !salt.is_empty())
        .map(|salt| ColumnMask::Hash {
            salt: salt.to_owned(),
        });
    Some(mask.ok_or_else(|| {
        "is not supported; use `column.mask.hash.v2.SHA-256.with.salt.` and the salt".to_owned()
    }))
}

/// The earlier release ignored `include.unknown.datatypes`, and an upgrade must not change keys and schemas.
pub(crate) fn read_unknown_types(reader: &mut Reader) -> bool {
    const NAME: &str = "include.unknown.datatypes";
    if !reader.is_lenient() {
        return reader.flag(NAME);
    }
    if reader
        .given(NAME)
        .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    {
        let message = "has no effect, because the configuration was stored before all nodes supported it: change any \
                       property when all nodes are upgraded";
        reader.warn(NAME, message);
    }
    false
}

/// `message.key.columns`: tables with their columns, as in `public.orders:customer_id,id;public.items:id`.
pub(crate) fn read_keys(reader: &mut Reader) -> Vec<KeyColumns> {
    const NAME: &str = "message.key.columns";
    let Some(value) = reader.known(NAME).map(str::to_owned) else {
        return Vec::new();
    };
    let mut keys = Vec::new();
    for part in value
        .split(';')
        .map(str::trim)
        .filter(|part| !part.is_empty())
    {
        let (tables, columns) = part.split_once(':').unwrap_or((part, ""));
        let columns: Vec<_> = columns
            .split(',')
            .map(str::trim)
            .filter(|column| !column.is_empty())
            .collect();
        match reader.compiler.names(tables) {
            Ok(Some(tables)) if !columns.is_empty() => keys.push(KeyColumns {
                tables,
                columns: columns.into_iter().map(str::to_owned).collect(),
            }),
            Err(message) => reader.error(NAME, message),
            Ok(_) => reader.error(
                NAME,
                format!("`{part}` does not have the form `schema.table:column,column`"),
            ),
        }
    }
    keys
}
