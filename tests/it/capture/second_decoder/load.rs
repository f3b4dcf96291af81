//! Random transactions on tables with columns of all usual types. The seed determines them.

use std::fmt::Write as _;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

/// Types that the types below need, and a publication for `pgoutput`.
const DEFINITIONS: &str = "
    CREATE EXTENSION hstore; CREATE EXTENSION citext; CREATE EXTENSION ltree;
    CREATE TYPE mood AS ENUM ('sad', 'it''s ok', 'happy');
    CREATE DOMAIN price AS numeric(12, 2) CHECK (VALUE >= 0);
    CREATE TYPE pair AS (number int, text text);
    CREATE TABLE last (id int PRIMARY KEY);
    CREATE PUBLICATION everything FOR ALL TABLES;
";
/// Its change ends a round, so that each decoder has something to wait for.
pub(super) const LAST: &str = "INSERT INTO last SELECT count(*) FROM last";

/// Each type with an SQL expression, in which `$` stands for a random number, and special values.
const TYPES: &[(&str, &str, &[&str])] = &[
    ("smallint", "$ % 65536 - 32768", &[]),
    ("integer", "$ - 2147483648", &["2147483647"]),
    ("bigint", "$ * 2147483647", &["-9223372036854775808"]),
    (
        "numeric",
        "$ / 7.0",
        &[
            "'NaN'",
            "'-Infinity'",
            "1e-100",
            "repeat('9', 300)::numeric",
        ],
    ),
    ("numeric(12, 4)", "$ / 1000.0", &["-0.0001"]),
    (
        "real",
        "$ / 3.0",
        &["'NaN'", "'-Infinity'", "1e-40", "'-0'"],
    ),
    (
        "double precision",
        "$ / 3.0",
        &["'NaN'", "'Infinity'", "5e-324", "0.1"],
    ),
    ("boolean", "$ % 2 = 0", &[]),
    (
        "text",
        "repeat(chr(33 + ($ % 900)::int), ($ % 50)::int)",
        &[
            "''",
            "'null'",
            "'unchanged-toast-datum'",
            r#"E'it''s \\ a "test" [x]: \n\t new-tuple: Grüße 😀'"#,
        ],
    ),
    ("varchar(40)", "'v' || $", &["''"]),
    ("char(12)", "'c' || $", &["''"]),
    (r#""char""#, "'x'", &["''"]),
    ("name", "'n' || $", &[]),
    (
        "bytea",
        "decode(md5($::text), 'hex')",
        &["''", r"'\x00ff27'"],
    ),
    (
        "date",
        "date '1900-01-01' + ($ % 99999)::int",
        &["'infinity'", "'0044-03-15 BC'"],
    ),
    (
        "time",
        "time '00:00' + $ * interval '1.000001 s'",
        &["'24:00'"],
    ),
    (
        "timetz",
        "timetz '12:00+02' + $ * interval '1 s'",
        &["'23:59:59.999999-15:59'"],
    ),
    (
        "timestamp",
        "timestamp '1999-12-31' + $ * interval '1.000001 s'",
        &["'-infinity'", "'0001-01-01 00:00:00.000001 BC'"],
    ),
    (
        "timestamp(3)",
        "timestamp '1999-12-31' + $ * interval '1.001 s'",
        &[],
    ),
    (
        "timestamptz",
        "timestamptz '1999-12-31 12:00+05' + $ * interval '1.5 s'",
        &["'infinity'"],
    ),
    (
        "interval",
        "$ % 1000 * interval '1 month -3 days 1.5 s'",
        &["'-1 mon +2 days -03:00'", "'0'"],
    ),
    ("uuid", "md5($::text)::uuid", &[]),
    (
        "json",
        r#"format('{"a" : [%s, null],"a":"it''''s"}', $)::json"#,
        &["'null'", "'\"\"'"],
    ),
    (
        "jsonb",
        r#"jsonb_build_object('b', $, 'a', '''')"#,
        &["'null'", "'[1.50, 1e3]'"],
    ),
    ("xml", "xmlelement(name a, $)", &[]),
    (
        "inet",
        "inet '10.0.0.0/8' + $ % 16777216",
        &["'::1'", "'fe80::1/64'"],
    ),
    ("cidr", "'192.168.0.0/16'", &["'2001:db8::/32'"]),
    ("macaddr", "'08:00:2b:01:02:03'", &[]),
    ("point", "point($, -0.5)", &[]),
    (
        "int4range",
        "int4range(1, 2 + ($ % 1000)::int, '[]')",
        &["'empty'", "'(,5]'"],
    ),
    ("tstzrange", "tstzrange('2024-01-01', NULL)", &[]),
    (
        "integer[]",
        "ARRAY[$ % 100, NULL, -1]",
        &["'{}'", "'[0:1]={1,2}'", "'{{1,2},{3,4}}'"],
    ),
    (
        "text[]",
        "ARRAY['a' || $, NULL, '']",
        &[r#"ARRAY['NULL', 'a,b', '"', '\', 'it''s', '{}']"#],
    ),
    ("numeric(6, 2)[]", "ARRAY[($ % 9999) / 100.0]", &[]),
    ("bit(5)", "($ % 32)::int::bit(5)", &[]),
    ("bit varying(9)", "B'101'", &["B''"]),
    ("mood", "'happy'", &["'it''s ok'"]),
    ("price", "$ / 100.0", &["0"]),
    (
        "pair",
        "ROW($ % 100, 'a ''b'', (c)')::pair",
        &["ROW(NULL, '')::pair"],
    ),
    (
        "hstore",
        "hstore('key', $::text)",
        &[r#"'"a b"=>NULL, "c"=>"\"it''s\""'"#],
    ),
    ("citext", "'Text ' || $", &[]),
    ("ltree", "('a.b' || $)::ltree", &[]),
    ("money", "($ % 1000000)::int::money", &[]),
    ("tsvector", "to_tsvector('simple', 'it''s ' || $)", &[]),
    ("oid", "$", &[]),
    ("pg_lsn", "'16/B374D848'", &[]),
];

/// Replica identities: the primary key, the whole row, an index, and none.
const IDENTITIES: [&str; 5] = [
    "DEFAULT",
    "FULL",
    "USING INDEX load_2_code_key",
    "NOTHING",
    "DEFAULT",
];
const LARGE: &str = "(SELECT string_agg(md5(($ + i)::text), '') FROM generate_series(1, 100) i)";

pub(super) struct Load {
    rng: StdRng,
    tables: Vec<Table>,
    /// Source of ids and of column names, which are never used again.
    last_number: u64,
}

struct Table {
    name: String,
    identity: &'static str,
    /// The columns whose types vary, as places in [`TYPES`].
    columns: Vec<(String, usize)>,
    rows: Vec<u64>,
}

impl Load {
    pub(super) fn new(seed: u64) -> Self {
        let mut load = Self {
            rng: StdRng::seed_from_u64(seed),
            tables: Vec::new(),
            last_number: 0,
        };
        let mut types: Vec<_> = (0..TYPES.len()).collect();
        types.shuffle(&mut load.rng);
        let share = types.len().div_ceil(IDENTITIES.len());
        let shares = types.chunks(share).zip(IDENTITIES).enumerate();
        for (index, (types, identity)) in shares {
            let columns = types.iter().map(|kind| (load.column_name(), *kind));
            let columns = columns.collect();
            load.tables.push(Table {
                name: format!("load_{index}"),
                identity,
                columns,
                rows: Vec::new(),
            });
        }
        load
    }

    pub(super) fn schema(&self) -> String {
        let mut sql = DEFINITIONS.to_owned();
        for table in &self.tables {
            let Table { name, identity, .. } = table;
            let columns = table.columns.iter();
            let columns = columns.map(|(name, kind)| format!(", \"{name}\" {}", TYPES[*kind].0));
            let columns: String = columns.collect();
            write!(
                sql,
                "CREATE TABLE {name} (id bigint PRIMARY KEY, code bigint NOT NULL UNIQUE, large text{columns});
                 ALTER TABLE {name} ALTER large SET STORAGE EXTERNAL;
                 ALTER TABLE {name} REPLICA IDENTITY {identity};"
            )
            .unwrap();
        }
        sql
    }

    pub(super) fn transaction(&mut self) -> String {
        let mut sql = "BEGIN;".to_owned();
        for _ in 0..self.rng.random_range(1..6) {
            let index = self.rng.random_range(0..self.tables.len());
            sql += &self.statement(index);
            sql.push(';');
        }
        if self.rng.random_ratio(1, 10) {
            let index = self.rng.random_range(0..self.tables.len());
            let undone = self.tables[index].rows.len();
            let insert = self.insert(index);
            self.tables[index].rows.truncate(undone);
            write!(sql, "SAVEPOINT undone; {insert}; ROLLBACK TO undone;").unwrap();
        }
        sql + "COMMIT"
    }

    fn statement(&mut self, index: usize) -> String {
        let table = &self.tables[index];
        let (name, can_change) = (table.name.clone(), table.identity != "NOTHING");
        let row = table.rows.choose(&mut self.rng).copied();
        match (self.rng.random_range(0..100), row) {
            (0, _) => {
                self.tables[index].rows.clear();
                format!("TRUNCATE {name}")
            }
            (1, _) => {
                let other = (index + 1) % self.tables.len();
                self.tables[index].rows.clear();
                self.tables[other].rows.clear();
                format!("TRUNCATE {name}, {}", self.tables[other].name)
            }
            (2..4, _) => self.add_column(index),
            (4..6, _) => self.drop_column(index),
            (6..50, Some(row)) if can_change => {
                let columns = self.tables[index].columns.clone();
                let column = columns.choose(&mut self.rng);
                let set = column.map(|(name, kind)| (format!("\"{name}\""), self.value(*kind)));
                let (column, value) = set.unwrap_or_else(|| ("large".to_owned(), self.large()));
                format!("UPDATE {name} SET {column} = {value} WHERE id = {row}")
            }
            (50..55, Some(row)) if can_change => {
                let value = self.large();
                format!("UPDATE {name} SET large = {value} WHERE id = {row}")
            }
            (55..62, Some(row)) if can_change => {
                let new = self.next_number();
                let rows = self.tables[index].rows.iter_mut();
                rows.filter(|id| **id == row).for_each(|id| *id = new);
                format!("UPDATE {name} SET id = {new}, code = {new} WHERE id = {row}")
            }
            (62..70, Some(row)) if can_change => {
                self.tables[index].rows.retain(|id| *id != row);
                format!("DELETE FROM {name} WHERE id = {row}")
            }
            _ => self.insert(index),
        }
    }

    fn insert(&mut self, index: usize) -> String {
        let id = self.next_number();
        let large = self.large();
        let columns = self.tables[index].columns.clone();
        let values = columns
            .iter()
            .map(|(_, kind)| format!(", {}", self.value(*kind)));
        let values: String = values.collect();
        let names = columns.iter().map(|(name, _)| format!(", \"{name}\""));
        let names: String = names.collect();
        let table = &mut self.tables[index];
        table.rows.push(id);
        let name = &table.name;
        format!("INSERT INTO {name} (id, code, large{names}) VALUES ({id}, {id}, {large}{values})")
    }

    fn add_column(&mut self, index: usize) -> String {
        let (column, kind) = (self.column_name(), self.rng.random_range(0..TYPES.len()));
        let value = self.value(kind);
        let table = &mut self.tables[index];
        let (name, type_name) = (&table.name, TYPES[kind].0);
        let sql = format!("ALTER TABLE {name} ADD \"{column}\" {type_name} DEFAULT {value}");
        table.columns.push((column, kind));
        sql
    }

    fn drop_column(&mut self, index: usize) -> String {
        let table = &mut self.tables[index];
        if table.columns.len() < 2 {
            return self.insert(index);
        }
        let place = self.rng.random_range(0..table.columns.len());
        let (column, _) = table.columns.remove(place);
        format!("ALTER TABLE {} DROP \"{column}\"", table.name)
    }

    fn value(&mut self, kind: usize) -> String {
        let (type_name, expression, special) = TYPES[kind];
        let expression = match self.rng.random_range(0..10) {
            0 => "NULL",
            1..4 => special.choose(&mut self.rng).copied().unwrap_or(expression),
            _ => expression,
        };
        format!("({})::{type_name}", self.with_number(expression))
    }

    fn large(&mut self) -> String {
        self.with_number(LARGE)
    }

    fn with_number(&mut self, expression: &str) -> String {
        let number = format!("{}::bigint", self.rng.random::<u32>());
        expression.replace('$', &number)
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Some names need quotes.
    fn column_name(&mut self) -> String {
        let number = self.next_number();
        match number % 3 {
            0 => format!("Größe [{number}]: x"),
            _ => format!("column_{number}"),
        }
    }
}
