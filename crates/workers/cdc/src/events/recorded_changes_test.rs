//! Streams changes of a real database and keeps them, so that they can be written in several forms.

use std::collections::HashMap;
use std::sync::Arc;

use flotilla_postgres::pgoutput::{Message, Relation, RelationId, decode};
use flotilla_postgres::{Lsn, Replication, ReplicationEvent, Row, Session, StartReplication};

use super::postgres::Postgres;
use crate::change::{Change, ChangeKind, CopyPlace, Origin, Table};
use crate::event::Event;
use crate::events::EventWriter;

pub(super) const DATABASE: &str = "orders";
/// Its insert ends the recording.
const LAST_TABLE: &str = "last_change";
const LAST_CHANGE: &str = "INSERT INTO last_change VALUES (1)";

pub(super) struct Recording {
    copied: Vec<(Arc<Table>, Row, CopyPlace)>,
    transactions: Vec<Transaction>,
}

#[derive(Default)]
struct Transaction {
    begin: Origin,
    changes: Vec<(Arc<Table>, Message, Origin)>,
    end: Origin,
}

/// Copies some tables, applies changes, and records these from the stream.
pub(super) async fn record(
    postgres: &Postgres,
    changes: impl Iterator<Item = &str>,
    copied: &[&str],
) -> Recording {
    let session = Session::connect(&postgres.source(DATABASE)).await.unwrap();
    let prepare = [
        &format!("CREATE TABLE {LAST_TABLE} (id int)"),
        "CREATE PUBLICATION shop FOR ALL TABLES",
        "SELECT pg_create_logical_replication_slot('shop', 'pgoutput')",
    ];
    for statement in prepare {
        session.execute(statement).await.unwrap();
    }
    let copied = copy(&session, copied).await;
    for change in changes
        .filter(|change| !change.trim().is_empty())
        .chain([LAST_CHANGE])
    {
        session
            .execute(change)
            .await
            .unwrap_or_else(|error| panic!("{change}: {error}"));
    }
    let start = StartReplication {
        slot: "shop",
        publication: "shop",
        start: Lsn::default(),
        messages: true,
    };
    let stream = Replication::start(&postgres.source(DATABASE), start).await;
    let transactions = transactions(&session, stream.unwrap()).await;
    Recording {
        copied,
        transactions,
    }
}

/// The transactions of a stream, until the last change.
async fn transactions(session: &Session, mut stream: Replication) -> Vec<Transaction> {
    let mut transactions = Vec::new();
    let mut tables = HashMap::new();
    let mut previous_end = None;
    let mut transaction = Transaction::default();
    loop {
        let ReplicationEvent::Data { start, message } = stream.next().await.unwrap() else {
            continue;
        };
        match decode(message).unwrap() {
            Message::Begin(begin) => {
                transaction.begin = Origin {
                    lsn: start,
                    previous_end,
                    transaction: Some(begin.transaction),
                    committed_at_micros: begin.committed_at_micros,
                    captured_at_ms: begin.committed_at_micros / 1000 + 5,
                    ..Origin::default()
                };
            }
            Message::Relation(relation) => {
                tables.insert(relation.id, table_of(session, &relation).await);
            }
            Message::Commit(commit) => {
                transaction.end = Origin {
                    lsn: commit.end,
                    ..transaction.begin
                };
                previous_end = Some(commit.end);
                let is_last = transaction
                    .changes
                    .iter()
                    .any(|(table, ..)| table.name == LAST_TABLE);
                transactions.push(std::mem::take(&mut transaction));
                if is_last {
                    return transactions;
                }
            }
            message => transaction.add(&tables, message, start),
        }
    }
}

async fn table_of(session: &Session, relation: &Relation) -> Arc<Table> {
    let definition = session.table(relation.id).await.unwrap();
    let mut types = HashMap::new();
    for column in &relation.columns {
        types.insert(
            column.type_id,
            session.type_definition(column.type_id).await.unwrap(),
        );
    }
    Arc::new(Table::new(relation, definition.as_ref(), |id| {
        Arc::clone(&types[&id])
    }))
}

async fn copy(session: &Session, names: &[&str]) -> Vec<(Arc<Table>, Row, CopyPlace)> {
    let mut copied = Vec::new();
    for name in names {
        let id = session
            .value(&format!("SELECT '{name}'::regclass::oid"))
            .await
            .unwrap()
            .unwrap();
        let id = RelationId(id.parse().unwrap());
        let definition = session.table(id).await.unwrap().unwrap();
        let table = Arc::new(Table::of_catalog(&definition));
        let start = copied.len();
        let mut rows = session
            .copy(&format!("COPY {name} TO STDOUT"))
            .await
            .unwrap();
        while let Some(row) = rows.next().await.unwrap() {
            copied.push((Arc::clone(&table), row, CopyPlace::default()));
        }
        copied[start].2.is_first_of_table = true;
        copied.last_mut().unwrap().2.is_last_of_table = true;
    }
    copied[0].2.is_first = true;
    copied.last_mut().unwrap().2.is_last = true;
    copied
}

impl Transaction {
    fn add(&mut self, tables: &HashMap<RelationId, Arc<Table>>, message: Message, lsn: Lsn) {
        let relations = match &message {
            Message::Insert { relation, .. }
            | Message::Update { relation, .. }
            | Message::Delete { relation, .. } => {
                vec![*relation]
            }
            Message::Truncate { relations } => relations.clone(),
            _ => return,
        };
        for relation in relations {
            let table = Arc::clone(&tables[&relation]);
            let of_table = self
                .changes
                .iter()
                .filter(|(other, ..)| other.name == table.name)
                .count();
            let origin = Origin {
                lsn,
                order: self.changes.len() as u64 + 1,
                order_in_table: of_table as u64 + 1,
                ..self.begin
            };
            self.changes.push((table, message.clone(), origin));
        }
    }
}

impl Recording {
    /// The events of all changes of the selected tables, and of the transactions with such changes.
    pub(super) fn events(
        &self,
        writer: &mut EventWriter,
        is_selected: impl Fn(&str) -> bool,
    ) -> Vec<Event> {
        let mut events = Vec::new();
        for (table, row, place) in self
            .copied
            .iter()
            .filter(|(table, ..)| is_selected(&table.name))
        {
            let change = Change {
                table,
                kind: ChangeKind::Read { row, place: *place },
                origin: Origin::default(),
            };
            events.extend(writer.write(&change).unwrap());
        }
        let transactions = self.transactions.iter().filter(|transaction| {
            transaction
                .changes
                .iter()
                .any(|(table, ..)| is_selected(&table.name))
        });
        for transaction in transactions {
            events.extend(writer.begin(&transaction.begin));
            let mut counts: Vec<(String, u64)> = Vec::new();
            for (table, message, origin) in &transaction.changes {
                let kind = match message {
                    Message::Insert { new, .. } => ChangeKind::Insert { new },
                    Message::Update { old, new, .. } => ChangeKind::Update {
                        old: old.as_ref(),
                        new,
                    },
                    Message::Delete { old, .. } => ChangeKind::Delete { old },
                    _ => ChangeKind::Truncate,
                };
                let change = Change {
                    table,
                    kind,
                    origin: *origin,
                };
                events.extend(writer.write(&change).unwrap());
                let name = format!("{}.{}", table.schema, table.name);
                match counts.iter_mut().find(|(known, _)| *known == name) {
                    Some((_, count)) => *count += 1,
                    None => counts.push((name, 1)),
                }
            }
            events.extend(writer.end(&transaction.end, &counts));
        }
        events
    }
}
