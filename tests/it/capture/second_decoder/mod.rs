//! Our decoder of `pgoutput` and PostgreSQL's own plug-in `test_decoding` read the same generated changes, and have to
//! find the same values.
//!
//! `FLOTILLA_DECODER_SEED` repeats a run, and `FLOTILLA_DECODER_TRANSACTIONS` makes it larger.

mod load;
mod test_decoding;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_postgres::pgoutput::{Message, Relation, RelationId, decode};
use flotilla_postgres::{Lsn, Replication, ReplicationEvent, Row, StartReplication, Value};
use tokio::time::timeout;

use self::load::Load;

const TIMEOUT: Duration = Duration::from_secs(60);
/// Transactions between two comparisons.
const ROUND: u64 = 250;
const SLOTS: &str = "
    SELECT pg_create_logical_replication_slot('ours', 'pgoutput');
    SELECT pg_create_logical_replication_slot('theirs', 'test_decoding');
";

/// The values of a row by column. Old rows do not contain columns that are null.
pub(crate) type Columns = BTreeMap<String, Value>;

/// What both decoders say about a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Begin,
    Insert {
        table: String,
        new: Columns,
    },
    Update {
        table: String,
        old: Option<Columns>,
        new: Columns,
    },
    Delete {
        table: String,
        old: Columns,
    },
    Truncate {
        tables: BTreeSet<String>,
    },
    Commit,
}

fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().expect("the variable contains a number"))
}

/// Goal: two decoders that have nothing in common agree on every value of every type, for all replica identities, with large
/// values that did not change, truncated tables, and columns that come and go.
#[tokio::test(flavor = "multi_thread")]
async fn two_decoders_find_the_same_values() {
    let seed = number("FLOTILLA_DECODER_SEED").unwrap_or_else(rand::random);
    let transactions = number("FLOTILLA_DECODER_TRANSACTIONS").unwrap_or(2 * ROUND);
    phase(format_args!(
        "{transactions} transactions, FLOTILLA_DECODER_SEED={seed}"
    ));
    let postgres = Postgres::start().await;
    let session = postgres.session().await;
    let mut load = Load::new(seed);
    session.execute(&load.schema()).await.unwrap();
    session.execute(SLOTS).await.unwrap();
    let start = StartReplication {
        slot: "ours",
        publication: "everything",
        start: Lsn::default(),
        messages: false,
    };
    let source = postgres.source("postgres");
    let mut ours = Ours {
        replication: Replication::start(&source, start).await.unwrap(),
        relations: BTreeMap::new(),
    };
    let mut counts = Counts::default();
    for _ in 0..transactions.div_ceil(ROUND) {
        for _ in 0..ROUND {
            let sql = load.transaction();
            let done = session.execute(&sql).await;
            done.unwrap_or_else(|error| panic!("{error}: {sql}"));
        }
        session.execute(load::LAST).await.unwrap();
        let theirs = test_decoding::read(&session, "theirs").await;
        for (place, expected) in theirs.iter().enumerate() {
            let found = timeout(TIMEOUT, ours.next()).await;
            let found = found.expect("both decoders have the same number of changes");
            assert_eq!(found, *expected, "change {place}, seed {seed}");
            counts.add(&found);
        }
    }
    phase(format_args!("equal: {counts:?}"));
    assert!(counts.are_all_present(), "{counts:?}");
}

/// The stream of `pgoutput`, read by our decoder.
struct Ours {
    replication: Replication,
    relations: BTreeMap<RelationId, Relation>,
}

impl Ours {
    async fn next(&mut self) -> Step {
        loop {
            if let ReplicationEvent::Data { message, .. } = self.replication.next().await.unwrap()
                && let Some(step) = self.step(decode(message).unwrap())
            {
                return step;
            }
        }
    }

    fn step(&mut self, message: Message) -> Option<Step> {
        let step = match message {
            Message::Relation(relation) => {
                self.relations.insert(relation.id, relation);
                return None;
            }
            Message::Begin(_) => Step::Begin,
            Message::Commit(_) => Step::Commit,
            Message::Insert { relation, new } => Step::Insert {
                table: self.table(relation),
                new: self.columns(relation, &new),
            },
            Message::Update { relation, old, new } => Step::Update {
                table: self.table(relation),
                old: old.map(|old| without_nulls(self.columns(relation, old.row()))),
                new: self.columns(relation, &new),
            },
            Message::Delete { relation, old } => Step::Delete {
                table: self.table(relation),
                old: without_nulls(self.columns(relation, old.row())),
            },
            Message::Truncate { relations } => {
                let tables = relations.into_iter().map(|relation| self.table(relation));
                Step::Truncate {
                    tables: tables.collect(),
                }
            }
            Message::Origin { .. } | Message::Type { .. } | Message::Logical(_) => return None,
        };
        Some(step)
    }

    fn table(&self, relation: RelationId) -> String {
        let relation = &self.relations[&relation];
        format!("{}.{}", relation.schema, relation.name)
    }

    fn columns(&self, relation: RelationId, row: &Row) -> Columns {
        let columns = &self.relations[&relation].columns;
        assert_eq!(columns.len(), row.0.len());
        let names = columns.iter().map(|column| column.name.clone());
        names.zip(row.0.iter().cloned()).collect()
    }
}

fn without_nulls(mut columns: Columns) -> Columns {
    columns.retain(|_, value| *value != Value::Null);
    columns
}

/// What the changes have tested.
#[derive(Debug, Default)]
struct Counts {
    inserts: usize,
    updates: usize,
    updates_with_old_row: usize,
    deletes: usize,
    truncates: usize,
    unchanged_values: usize,
}

impl Counts {
    fn add(&mut self, step: &Step) {
        match step {
            Step::Begin | Step::Commit => {}
            Step::Insert { .. } => self.inserts += 1,
            Step::Update { old, new, .. } => {
                self.updates += 1;
                self.updates_with_old_row += usize::from(old.is_some());
                let unchanged = new.values().filter(|value| **value == Value::Unchanged);
                self.unchanged_values += unchanged.count();
            }
            Step::Delete { .. } => self.deletes += 1,
            Step::Truncate { .. } => self.truncates += 1,
        }
    }

    fn are_all_present(&self) -> bool {
        let counts = [
            self.inserts,
            self.updates,
            self.updates_with_old_row,
            self.deletes,
            self.truncates,
            self.unchanged_values,
        ];
        counts.into_iter().all(|count| count > 0)
    }
}
