//! Definitions of tables and types, as they are at present.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::pgoutput::{RelationId, ReplicaIdentity};
use crate::{PostgresError, ResultRow, Session};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableDefinition {
    pub id: RelationId,
    pub schema: String,
    pub name: String,
    pub replica_identity: ReplicaIdentity,
    pub columns: Vec<ColumnDefinition>,
    /// Names of the columns of the primary key, in the order of its index. Empty if there is none.
    pub primary_key: Vec<String>,
    /// Names of the columns of the index that is the replica identity, if there is one.
    pub identity: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnDefinition {
    pub name: String,
    pub definition: Arc<TypeDefinition>,
    /// For example the precision and the scale of a `numeric`, or -1.
    pub type_modifier: i32,
    pub is_required: bool,
    /// An SQL expression, as in `'new'::text`.
    pub default: Option<String>,
    pub is_generated: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypeDefinition {
    pub id: u32,
    pub schema: String,
    /// The name in the catalog, as in `int4`.
    pub name: String,
    pub kind: TypeKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TypeKind {
    Base,
    Enum {
        labels: Vec<String>,
    },
    Domain {
        base: Arc<TypeDefinition>,
        type_modifier: i32,
    },
    Array {
        element: Arc<TypeDefinition>,
        /// Between the elements, in the text of an array.
        delimiter: char,
    },
    Money {
        /// The digits after the point, which depend on `lc_monetary`.
        scale: u8,
    },
    Range,
    Composite,
}

fn number<N: std::str::FromStr>(row: &ResultRow, column: usize) -> Result<N, PostgresError> {
    let invalid = || {
        let text = row.text(column);
        PostgresError::Protocol(format!("{text:?} in the catalog is not a number"))
    };
    row.number(column).ok_or_else(invalid)
}

impl Session {
    /// The definition of a table, or `None` if it no longer exists.
    pub async fn table(&self, id: RelationId) -> Result<Option<TableDefinition>, PostgresError> {
        let RelationId(oid) = id;
        let table = format!(
            "SELECT n.nspname, c.relname, c.relreplident FROM pg_catalog.pg_class c \
             JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = {oid}"
        );
        let Some(table) = self.row(&table).await? else {
            return Ok(None);
        };
        let index = |kind: &str| {
            format!(
                "SELECT a.attname FROM pg_catalog.pg_index i, unnest(i.indkey) WITH ORDINALITY AS k(number, place), \
                 pg_catalog.pg_attribute a WHERE i.indrelid = {oid} AND i.{kind} AND a.attrelid = {oid} \
                 AND a.attnum = k.number AND k.place <= i.indnkeyatts ORDER BY k.place"
            )
        };
        let primary_key = self.rows(&index("indisprimary")).await?;
        let identity = self.rows(&index("indisreplident")).await?;
        let names = |rows: &[ResultRow]| rows.iter().map(|row| row.text(0).to_owned()).collect();
        // Default values contain no columns. With the table, `pg_get_expr` would wait for a lock on it.
        let columns = format!(
            "SELECT a.attname, a.atttypid, a.atttypmod, a.attnotnull, \
             CASE WHEN a.attgenerated = '' THEN pg_get_expr(d.adbin, 0) END, \
             a.attgenerated <> '' FROM pg_catalog.pg_attribute a LEFT JOIN pg_catalog.pg_attrdef d \
             ON d.adrelid = a.attrelid AND d.adnum = a.attnum WHERE a.attrelid = {oid} AND a.attnum > 0 \
             AND NOT a.attisdropped ORDER BY a.attnum"
        );
        let columns = self.rows(&columns).await?;
        let used = format!("SELECT atttypid FROM pg_catalog.pg_attribute WHERE attrelid = {oid}");
        let types = self.types(&used).await?;
        let columns = columns.iter().map(|row| {
            let type_id = number(row, 1)?;
            Ok(ColumnDefinition {
                name: row.text(0).to_owned(),
                definition: types.find(type_id),
                type_modifier: number(row, 2)?,
                is_required: row.is_true(3),
                default: row.value(4).filter(|_| !row.is_true(5)).map(str::to_owned),
                is_generated: row.is_true(5),
            })
        });
        Ok(Some(TableDefinition {
            id,
            schema: table.text(0).to_owned(),
            name: table.text(1).to_owned(),
            replica_identity: match table.text(2) {
                "n" => ReplicaIdentity::Nothing,
                "f" => ReplicaIdentity::Full,
                "i" => ReplicaIdentity::Index,
                _ => ReplicaIdentity::Default,
            },
            columns: columns.collect::<Result<_, PostgresError>>()?,
            primary_key: names(&primary_key),
            identity: names(&identity),
        }))
    }

    /// The definition of a type, for a column that no longer exists.
    pub async fn type_definition(&self, id: u32) -> Result<Arc<TypeDefinition>, PostgresError> {
        Ok(self.types(&format!("SELECT {id}::oid")).await?.find(id))
    }

    /// The types that a query selects, and the types that they are made of.
    async fn types(&self, selected: &str) -> Result<Types, PostgresError> {
        let needed = format!(
            "WITH RECURSIVE needed(oid) AS ({selected} UNION SELECT CASE WHEN t.typtype = 'd' THEN t.typbasetype \
             ELSE t.typelem END FROM needed JOIN pg_catalog.pg_type t ON t.oid = needed.oid \
             WHERE t.typtype = 'd' OR t.typcategory = 'A')"
        );
        let types = format!(
            "{needed} SELECT t.oid, n.nspname, t.typname, t.typtype, t.typcategory, t.typelem, t.typbasetype, \
             t.typtypmod, (SELECT e.typdelim FROM pg_catalog.pg_type e WHERE e.oid = t.typelem), \
             CASE WHEN t.oid = 'pg_catalog.money'::regtype THEN scale(1::money::numeric) END \
             FROM needed JOIN pg_catalog.pg_type t ON t.oid = needed.oid \
             JOIN pg_catalog.pg_namespace n ON n.oid = t.typnamespace"
        );
        let labels = format!(
            "{needed} SELECT e.enumtypid, e.enumlabel FROM needed JOIN pg_catalog.pg_enum e \
             ON e.enumtypid = needed.oid ORDER BY e.enumsortorder"
        );
        let mut found = Types::default();
        for row in self.rows(&types).await? {
            found.rows.insert(number(&row, 0)?, row);
        }
        for row in self.rows(&labels).await? {
            let label = row.text(1).to_owned();
            found
                .labels
                .entry(number(&row, 0)?)
                .or_default()
                .push(label);
        }
        Ok(found)
    }
}

#[derive(Default)]
struct Types {
    rows: BTreeMap<u32, ResultRow>,
    labels: BTreeMap<u32, Vec<String>>,
}

impl Types {
    fn find(&self, id: u32) -> Arc<TypeDefinition> {
        let Some(row) = self.rows.get(&id) else {
            return Arc::new(TypeDefinition {
                id,
                schema: String::new(),
                name: format!("type {id}"),
                kind: TypeKind::Base,
            });
        };
        let part = |column| row.number(column).unwrap_or_default();
        let kind = match (row.text(3), row.text(4)) {
            ("e", _) => TypeKind::Enum {
                labels: self.labels.get(&id).cloned().unwrap_or_default(),
            },
            ("d", _) => TypeKind::Domain {
                base: self.find(part(6)),
                type_modifier: row.number(7).unwrap_or(-1),
            },
            (_, "A") => TypeKind::Array {
                element: self.find(part(5)),
                delimiter: row.text(8).chars().next().unwrap_or(','),
            },
            ("r" | "m", _) => TypeKind::Range,
            ("c", _) => TypeKind::Composite,
            _ => row
                .number(9)
                .map_or(TypeKind::Base, |scale| TypeKind::Money { scale }),
        };
        Arc::new(TypeDefinition {
            id,
            schema: row.text(1).to_owned(),
            name: row.text(2).to_owned(),
            kind,
        })
    }
}
