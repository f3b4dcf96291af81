//! Reads the changes that the database of the workload `capture` has committed, and their events in the topics.

use anyhow::Context as _;
use flotilla_checker::history::{CaptureResult, CapturedEvent, Offset, RowChange, TopicPartition};
use flotilla_client::{Client, ConsumerRecord, PartitionIndex, TopicName};
use flotilla_postgres::Session;
use serde_json::Value;

use crate::final_phase::read_each;
use crate::workload::WorkloadContext;

/// A topic with changes, and the queries for what it must contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CapturedTopic {
    /// The changes of the table.
    Rows,
    /// The events of the outbox. Each change has one.
    Outbox,
}

impl CapturedTopic {
    pub(crate) const ALL: [Self; 2] = [Self::Rows, Self::Outbox];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Rows => "capture_rows",
            Self::Outbox => "capture_events",
        }
    }

    const fn committed(self) -> &'static str {
        match self {
            Self::Rows => "SELECT id, version, is_delete::int FROM committed",
            Self::Outbox => "SELECT id, version, 0 FROM committed WHERE version > 0",
        }
    }

    const fn rows(self) -> &'static str {
        match self {
            Self::Rows => "SELECT id, version FROM rows",
            Self::Outbox => "SELECT id, max(version) FROM committed WHERE version > 0 GROUP BY id",
        }
    }

    /// The change in a record. `None` if it is not an event of this topic.
    fn change(self, record: &ConsumerRecord) -> Option<RowChange> {
        let value: Value = serde_json::from_slice(record.value.as_deref()?).ok()?;
        let key: Value = serde_json::from_slice(record.key.as_deref()?).ok()?;
        if self == Self::Outbox {
            return Some(RowChange {
                row: key.as_u64()?,
                version: value["version"].as_u64()?,
                is_delete: false,
            });
        }
        let is_delete = value["op"] == "d";
        // A deleted row has the version before that of its deletion.
        let version = match is_delete {
            true => value["before"]["version"].as_u64()? + 1,
            false => value["after"]["version"].as_u64()?,
        };
        Some(RowChange {
            row: key["id"].as_u64()?,
            version,
            is_delete,
        })
    }

    /// Reads the topic, and then the database: the changes of all events that are found were committed by then.
    pub(crate) async fn read(self, context: &WorkloadContext) -> anyhow::Result<CaptureResult> {
        let events = self.events(&context.client()?).await?;
        let source = context.database().context("the run has no database")?;
        let session = Session::connect(&source).await?;
        let committed = numbers(&session, self.committed()).await?;
        let committed = committed
            .into_iter()
            .map(|[row, version, is_delete]| RowChange {
                row,
                version,
                is_delete: is_delete == 1,
            });
        let rows = numbers(&session, self.rows()).await?;
        Ok(CaptureResult {
            committed: committed.collect(),
            rows: rows
                .into_iter()
                .map(|[row, version]| (row, version))
                .collect(),
            events,
        })
    }

    async fn events(self, client: &Client) -> anyhow::Result<Vec<CapturedEvent>> {
        let topic = TopicName::parse(self.name())?;
        let mut events = Vec::new();
        for index in 0..client.partition_count(&topic).await? {
            let read = |record: &ConsumerRecord| {
                events.push(CapturedEvent {
                    partition: TopicPartition::new(topic.as_str(), index),
                    offset: Offset::new(record.offset.get()),
                    change: self.change(record),
                });
            };
            read_each(client, &topic, PartitionIndex::new(index), None, read).await?;
        }
        Ok(events)
    }
}

/// The result of a query whose columns are numbers.
async fn numbers<const N: usize>(session: &Session, sql: &str) -> anyhow::Result<Vec<[u64; N]>> {
    let rows = session.rows(sql).await?.into_iter().map(|row| {
        let numbers: Option<Vec<u64>> = (0..N).map(|column| row.number(column)).collect();
        let numbers = numbers.context("a column is no number")?;
        Ok(numbers.try_into().expect("one number for each column"))
    });
    rows.collect()
}
