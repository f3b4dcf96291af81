//! Reads the text of PostgreSQL's plug-in `test_decoding`, as in
//! `table public.orders: INSERT: id[integer]:1 item[text]:'pen'`.

use flotilla_postgres::{Session, Value};

use super::{Columns, Step};

/// The changes since the last call.
pub(super) async fn read(session: &Session, slot: &str) -> Vec<Step> {
    let sql = format!(
        "SELECT data FROM pg_logical_slot_get_changes('{slot}', NULL, NULL, 'include-xids', '0', 'skip-empty-xacts', '1')"
    );
    let rows = session.rows(&sql).await.unwrap();
    let lines = rows.iter().map(|row| row.text(0));
    lines.map(step).collect()
}

fn step(line: &str) -> Step {
    match line {
        "BEGIN" => return Step::Begin,
        "COMMIT" => return Step::Commit,
        _ => {}
    }
    let change = line.strip_prefix("table ").unwrap();
    let (table, change) = change.split_once(": ").unwrap();
    let (kind, change) = change.split_once(':').unwrap();
    let mut reader = Reader(change.trim_start());
    let table = table.to_owned();
    match kind {
        "INSERT" => Step::Insert {
            table,
            new: reader.columns(),
        },
        "UPDATE" => Step::Update {
            table,
            old: reader.skip("old-key: ").then(|| reader.columns()),
            new: reader.columns(),
        },
        "DELETE" => Step::Delete {
            table,
            old: reader.columns(),
        },
        "TRUNCATE" => Step::Truncate {
            tables: table.split(", ").map(str::to_owned).collect(),
        },
        _ => panic!("{line}"),
    }
}

struct Reader<'a>(&'a str);

impl Reader<'_> {
    fn skip(&mut self, prefix: &str) -> bool {
        let rest = self.0.strip_prefix(prefix);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    /// The columns up to the end of the line or of the old row.
    fn columns(&mut self) -> Columns {
        let mut columns = Columns::new();
        while !self.0.is_empty() && !self.skip("new-tuple: ") {
            let name = match self.skip("\"") {
                true => self.quoted('"'),
                false => self.until("["),
            };
            self.until("]:");
            columns.insert(name, self.value());
            self.skip(" ");
        }
        columns
    }

    fn value(&mut self) -> Value {
        if self.skip("'") || self.skip("B'") {
            return Value::Text(self.quoted('\'').into());
        }
        let end = self.0.find(' ').unwrap_or(self.0.len());
        let (word, rest) = self.0.split_at(end);
        self.0 = rest;
        match word {
            "null" => Value::Null,
            "unchanged-toast-datum" => Value::Unchanged,
            // Elsewhere, PostgreSQL writes booleans with one letter.
            "true" => Value::Text("t".into()),
            "false" => Value::Text("f".into()),
            number => Value::Text(number.to_owned().into()),
        }
    }

    fn until(&mut self, end: &str) -> String {
        let (text, rest) = self.0.split_once(end).unwrap();
        self.0 = rest;
        text.to_owned()
    }

    /// The text up to the closing quote. Quotes in the text are doubled.
    fn quoted(&mut self, quote: char) -> String {
        let mut text = String::new();
        loop {
            text += &self.until(quote.encode_utf8(&mut [0; 4]));
            if !self.0.starts_with(quote) {
                return text;
            }
            text.push(quote);
            self.0 = &self.0[1..];
        }
    }
}
