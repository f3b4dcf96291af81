//! The steps of a history that change tables.
//!
//! Names are never used twice for columns, so a column that an event lacks was added or renamed after it.

use rand::RngExt;

use super::history::Generator;
use super::step::{NAME, Step};

/// The columns that all tables have.
pub(super) const FIRST_COLUMNS: [&str; 4] = ["id", "v", "note", "large"];
const COLUMNS: &str = "id int PRIMARY KEY, v int, note varchar(20), large text";
/// Has the keys from 1 to 99 in one partition, and those from 100 to 199 in another.
const PARTITIONED: &str = "t_parted";
const UPPER_BOUNDS: &str = "FOR VALUES FROM (100) TO (200)";
/// A partition that never gets a row.
const CREATE_SPARE: &str =
    "CREATE TABLE part_spare PARTITION OF t_parted FOR VALUES FROM (-100) TO (0)";

/// The tables after the steps so far. The first one is partitioned.
#[derive(Debug, Default)]
pub(super) struct Schema {
    pub(super) tables: Vec<TableModel>,
    upper_partition: String,
}

#[derive(Clone, Debug)]
pub(super) struct TableModel {
    pub(super) name: String,
    added_columns: Vec<String>,
}

impl Generator {
    /// Returns the statements that create them.
    pub(super) fn first_tables(&mut self) -> String {
        "part_upper".clone_into(&mut self.schema.upper_partition);
        let mut sql = format!(
            "CREATE TABLE {PARTITIONED} ({COLUMNS}) PARTITION BY RANGE (id); \
             CREATE TABLE part_lower PARTITION OF {PARTITIONED} FOR VALUES FROM (1) TO (100); \
             CREATE TABLE part_upper PARTITION OF {PARTITIONED} {UPPER_BOUNDS}; {CREATE_SPARE}; {}",
            self.fill(PARTITIONED, 1)
        );
        self.add_table(PARTITIONED);
        for name in ["t_one", "t_two"] {
            sql += &format!("; {}", self.create(name));
            self.add_table(name);
        }
        sql
    }

    pub(super) fn harmless_schema_step(&mut self) {
        let index = self.rng.random_range(0..self.schema.tables.len());
        let (number, choice) = (self.number(), self.rng.random_range(0..14));
        let TableModel {
            name,
            added_columns,
        } = &mut self.schema.tables[index];
        let sql = match (choice, added_columns.last().cloned()) {
            (0 | 1, Some(column)) => {
                added_columns.pop();
                format!("ALTER TABLE {name} DROP COLUMN {column}")
            }
            (2, Some(column)) => {
                added_columns.pop();
                added_columns.push(format!("c{number}"));
                format!("ALTER TABLE {name} RENAME COLUMN {column} TO c{number}")
            }
            (0..4, _) => {
                added_columns.push(format!("c{number}"));
                format!("ALTER TABLE {name} ADD COLUMN c{number} int DEFAULT {number}")
            }
            (4, _) => format!(
                "ALTER TABLE {name} ALTER COLUMN note TYPE varchar({})",
                20 + number
            ),
            (5, _) => format!("VACUUM FULL {name}"),
            (6, _) => format!("CREATE INDEX ON {name} (v)"),
            (7, _) if index > 0 => format!("ALTER TABLE {name} REPLICA IDENTITY FULL"),
            (8 | 9, _) if self.may_truncate => format!("TRUNCATE {name}"),
            (10, _) => {
                let first = 1_000 * number;
                format!(
                    "CREATE TABLE part_{number} PARTITION OF {PARTITIONED} FOR VALUES FROM ({first}) TO ({}); \
                     INSERT INTO {PARTITIONED} (id, v) VALUES ({first}, {number})",
                    first + 1_000
                )
            }
            (11, _) => {
                let name = format!("t_new{number}");
                self.add_table(&name);
                self.create(&name)
            }
            (12, _) => format!("DROP TABLE part_spare; {CREATE_SPARE}"),
            _ => format!("UPDATE {name} SET v = {number}"),
        };
        self.sql(sql);
    }

    pub(super) fn hazardous_schema_step(&mut self) {
        let index = self.rng.random_range(1..self.schema.tables.len());
        let (name, number) = (self.schema.tables[index].name.clone(), self.number());
        let (kind, sql) = match self.rng.random_range(0..9) {
            0 => {
                self.schema.tables[index].name = format!("t_renamed{number}");
                (
                    "table-renamed",
                    format!("ALTER TABLE {name} RENAME TO t_renamed{number}"),
                )
            }
            1 => {
                let create = self.create(&format!("staging{number}"));
                self.sql(create);
                self.schema.tables[index].added_columns.clear();
                let swap = format!(
                    "ALTER TABLE {name} RENAME TO old{number}; ALTER TABLE staging{number} RENAME TO {name}"
                );
                ("table-swapped", swap)
            }
            2 => {
                self.schema.tables[index].added_columns.clear();
                (
                    "table-recreated",
                    format!("DROP TABLE {name}; {}", self.create(&name)),
                )
            }
            3 => (
                "table-rewritten",
                format!("ALTER TABLE {name} ALTER COLUMN v TYPE bigint USING v + 1"),
            ),
            4 => {
                self.steps.push(Step::Try(format!(
                    "ALTER PUBLICATION {NAME} DROP TABLE {name}"
                )));
                self.steps
                    .push(Step::Try(format!("ALTER TABLE {name} SET UNLOGGED")));
                self.write_to(&name);
                ("table-unlogged", format!("ALTER TABLE {name} SET LOGGED"))
            }
            5 => {
                self.sql(format!("ALTER TABLE {name} RENAME TO away{number}"));
                self.write_to(&format!("away{number}"));
                (
                    "table-renamed-and-back",
                    format!("ALTER TABLE away{number} RENAME TO {name}"),
                )
            }
            6 => (
                "partition-truncated",
                format!("TRUNCATE {}", self.schema.upper_partition),
            ),
            choice => self.replace_partition(number, choice == 7),
        };
        self.hazards.insert(kind);
        self.sql(sql);
    }

    fn replace_partition(&mut self, number: u32, has_rows: bool) -> (&'static str, String) {
        let new = format!("part_{number}");
        let old = std::mem::replace(&mut self.schema.upper_partition, new.clone());
        if !has_rows {
            let sql = format!(
                "DROP TABLE {old}; CREATE TABLE {new} PARTITION OF {PARTITIONED} {UPPER_BOUNDS}"
            );
            return ("partition-dropped", sql);
        }
        let sql = format!(
            "CREATE TABLE {new} (LIKE {PARTITIONED} INCLUDING ALL); {}; ALTER TABLE {PARTITIONED} DETACH PARTITION {old}; \
             ALTER TABLE {PARTITIONED} ATTACH PARTITION {new} {UPPER_BOUNDS}",
            self.fill(&new, 100)
        );
        ("partition-exchanged", sql)
    }

    fn add_table(&mut self, name: &str) {
        self.schema.tables.push(TableModel {
            name: name.to_owned(),
            added_columns: Vec::new(),
        });
    }

    /// Large values are stored outside of their rows, so that updates do not repeat them.
    fn create(&mut self, name: &str) -> String {
        let fill = self.fill(name, 1);
        format!(
            "CREATE TABLE {name} ({COLUMNS}); ALTER TABLE {name} ALTER COLUMN large SET STORAGE EXTERNAL; {fill}"
        )
    }

    fn fill(&mut self, table: &str, first: u32) -> String {
        let (value, step) = (self.number(), self.rng.random_range(3..8));
        format!(
            "INSERT INTO {table} (id, v, note, large) SELECT n, {value}, 'first', CASE WHEN n % 10 = 0 THEN repeat('x', 3000) END \
             FROM generate_series({first}, 199, {step}) n"
        )
    }
}
