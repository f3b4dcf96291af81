//! Reads the properties of [`Copies`].

use std::collections::BTreeMap;

use crate::copies::{Copies, enclosable_sql, is_select};
use crate::reader::Reader;

const OVERRIDES: &str = "snapshot.select.statement.overrides";

pub(crate) fn read(reader: &mut Reader) -> Copies {
    const VIA_ROOT: &str = "publish.via.partition.root";
    let is_set = reader.known(VIA_ROOT).is_some();
    Copies {
        tables: reader.patterns("snapshot.include.collection.list"),
        statements: read_statements(reader),
        via_partition_root: is_set.then(|| reader.flag(VIA_ROOT)),
    }
}

fn read_statements(reader: &mut Reader) -> BTreeMap<String, String> {
    let mut statements = BTreeMap::new();
    let tables = reader.list(OVERRIDES);
    for table in &tables {
        // Debezium lets the list quote names, and the properties of the statements leave the quotes out.
        let plain = table.replace('"', "");
        let names = [table, &plain].map(|table| format!("{OVERRIDES}.{table}"));
        let Some(name) = names.iter().find(|name| reader.given(name).is_some()) else {
            let message = format!("lists `{table}`, but `{}` is not set", names[1]);
            reader.error(OVERRIDES, message);
            continue;
        };
        if !plain.contains('.') {
            let message = format!("`{table}` has no schema; write it as in `public.orders`");
            reader.error(OVERRIDES, message);
        }
        let checked = reader.known(name).map(enclosable_sql);
        match checked.map(|checked| checked.map(str::to_owned)) {
            Some(Ok(statement)) if is_select(&statement) => {
                statements.insert(plain, statement);
            }
            Some(Ok(_)) => reader.error(name, "is no SELECT statement"),
            Some(Err(reason)) => reader.error(name, reason),
            None => {}
        }
    }
    let is_known = reader.given(OVERRIDES) == reader.known(OVERRIDES);
    for name in reader.names() {
        let rest = name.strip_prefix(OVERRIDES);
        let Some(table) = rest.and_then(|rest| rest.strip_prefix('.')) else {
            continue;
        };
        let is_table = |listed: &String| listed == table || listed.replace('"', "") == table;
        if is_known && !tables.iter().any(is_table) {
            let message = format!("has no effect unless `{OVERRIDES}` lists `{table}`");
            reader.warn(&name, message);
        }
    }
    statements
}
