//! One verification: its tables, one after the other.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::{OffsetSpec, TopicName};
use flotilla_net::memory::budget;
use flotilla_postgres::{Row, Session, Source};
use flotilla_protocol::v1::{TableVerification, VerificationOutcome};
use flotilla_types::{SchemaId, SubjectName};

use super::board::{Assigned, Purpose};
use super::events::{RecordDecoder, Renderer};
use super::result::{Tally, not_verified};
use super::scan::Scan;
use super::table_check::TableCheck;
use super::table_reader::TableReader;
use super::topic_reader::offsets;
use super::turn::CaptureLink;
use crate::access::TopicAccess;
use crate::avro::Registry;
use crate::change::Origin;
use crate::context::Context;
use crate::continuity::Remainder;
use crate::copy::Chunk;
use crate::error::CaptureError;
use crate::limits::VERIFICATION_KEYS_MAX;
use crate::pipeline::layout;
use crate::progress::AvroProgress;
use crate::publication::{uncaptured_tables, withheld_parts};

/// The buffers of the ranges, approximately. Chunks and fetched records have leases of their own.
const MEMORY_BYTES: usize = 5 << 20;
const IS_OUTBOX: &str =
    "it is an outbox, whose rows are events and can be deleted once they are stored";

/// What a verification has left open in each table.
pub(crate) type Remainders = BTreeMap<String, Remainder>;

pub(crate) struct Run {
    pub(crate) context: Context,
    pub(crate) settings: Arc<ConnectorSettings>,
    pub(crate) source: Source,
    pub(crate) access: TopicAccess,
    pub(crate) link: CaptureLink,
    pub(crate) assigned: Assigned,
    /// The tables to verify.
    pub(crate) tables: Vec<String>,
    /// All tables of the connector.
    pub(crate) captured: Vec<String>,
    /// The number of partitions to which the connector distributes the records of each topic.
    pub(crate) partitions: BTreeMap<String, u32>,
    pub(crate) avro: AvroProgress,
    /// The fencing tokens of the owners of the connector.
    pub(crate) own_tokens: BTreeSet<u64>,
}

/// Why a table has no result.
#[derive(Debug, thiserror::Error)]
enum RunError {
    /// Another verification would end the same way.
    #[error("{0}")]
    Never(String),
    #[error("{0}")]
    NotNow(String),
    #[error(transparent)]
    Failed(#[from] CaptureError),
}

/// What the tables of a verification share.
struct Shared {
    reader: TableReader,
    tables_by_topic: HashMap<String, Vec<String>>,
    keys_left: usize,
    has_caught_up: bool,
}

impl Run {
    pub(crate) async fn run(self) -> Result<Remainders, CaptureError> {
        let _memory = budget().connectors.charge(MEMORY_BYTES, None);
        let rate = self.assigned.order.rows_per_second;
        let rate = rate.unwrap_or(self.settings.verification.rows_per_second);
        let mut shared = Shared {
            reader: TableReader::new(self.source.clone(), &self.settings, rate.max(1)),
            tables_by_topic: self.tables_by_topic(),
            keys_left: VERIFICATION_KEYS_MAX,
            has_caught_up: false,
        };
        let withheld = Box::pin(self.withheld_parts()).await?;
        let mut remainders = Remainders::new();
        for name in &self.tables {
            if self.settings.is_outbox(name) {
                self.assigned
                    .add(not_verified(name, VerificationOutcome::Refused, IS_OUTBOX));
                continue;
            }
            let incomplete =
                |reason: &str| not_verified(name, VerificationOutcome::Incomplete, reason);
            let (mut result, left) = match Box::pin(self.verify(name, &mut shared)).await {
                Ok(compared) => compared,
                Err(RunError::Never(reason)) => {
                    (incomplete(&reason), Remainder::everything(&reason))
                }
                Err(RunError::NotNow(reason)) => {
                    (incomplete(&reason), Remainder::unfinished(&reason))
                }
                // One table that cannot be read must not keep the others marked.
                Err(RunError::Failed(CaptureError::Permanent(reason)))
                    if self.assigned.order.purpose == Purpose::Gap =>
                {
                    (incomplete(&reason), Remainder::unfinished(&reason))
                }
                Err(RunError::Failed(error)) => return Err(error),
            };
            let parts = withheld.iter().filter(|(table, _)| table == name);
            result
                .notes
                .extend(parts.map(|(_, part)| format!("not compared: {part}")));
            remainders.insert(name.clone(), left);
            shared.keys_left -= result.differences.len();
            self.assigned.add(result);
        }
        if self.assigned.order.tables.is_empty() {
            // Closes its connection.
            drop(shared);
            Box::pin(self.add_uncaptured()).await?;
        }
        Ok(remainders)
    }

    /// Tables are read as the publication sends them, so the comparison does not see what that leaves out.
    async fn withheld_parts(&self) -> Result<Vec<(String, String)>, CaptureError> {
        let session = Session::connect(&self.source).await?;
        Ok(withheld_parts(&session, &self.settings).await?)
    }

    /// The topics are not complete while a selected table has no events at all.
    async fn add_uncaptured(&self) -> Result<(), CaptureError> {
        let session = Session::connect(&self.source).await?;
        for (name, reason) in uncaptured_tables(&session, &self.settings).await? {
            if !self.tables.contains(&name) && !self.settings.is_outbox(&name) {
                let reason = format!("it is not captured, because it {reason}");
                let result = not_verified(&name, VerificationOutcome::Incomplete, &reason);
                self.assigned.add(result);
            }
        }
        Ok(())
    }

    async fn verify(
        &self,
        name: &str,
        shared: &mut Shared,
    ) -> Result<(TableVerification, Remainder), RunError> {
        let Some((sample, _)) = shared.reader.sample(name).chunk().await? else {
            return Err(RunError::NotNow("the table no longer exists".to_owned()));
        };
        let Chunk {
            table,
            rows,
            seen_at,
            ..
        } = sample;
        if table.key.is_empty() {
            let reason = "it has no primary key, so its events cannot be matched with its rows";
            return Err(RunError::Never(reason.to_owned()));
        }
        let layout = layout(&self.settings, &table).map_err(RunError::Never)?;
        let topic =
            TopicName::parse(&layout.topic).map_err(|error| RunError::Never(error.to_string()))?;
        if let Some(refusal) = self.access.refusal(&topic).await? {
            return Err(RunError::NotNow(refusal));
        }
        if let Some(refusal) = self.access.refusal_to_read(&topic).await? {
            return Err(RunError::NotNow(refusal));
        }
        let mut renderer = Renderer::new(&self.settings, &table, &layout);
        let Some((reader, deletes)) = renderer.reader(&layout, &rows) else {
            let reason = "its rows cannot be written as events with a key and a value";
            return Err(RunError::Never(reason.to_owned()));
        };
        let mut sharing = shared
            .tables_by_topic
            .get(&layout.topic)
            .into_iter()
            .flatten();
        if let Some(other) = sharing.find(|other| *other != name)
            && !reader.knows_tables()
        {
            return Err(RunError::Never(format!(
                "topic {topic} also has the rows of {other}, and its records do not name their table"
            )));
        }
        if !std::mem::replace(&mut shared.has_caught_up, true) {
            // Rows whose earlier changes are stored during the verification could not be compared.
            let waiting = "waiting until the connector has stored the latest changes";
            self.assigned.show(waiting.to_owned(), &Default::default());
            self.link.pass(name, seen_at).await?;
        }
        let partitions = match self.partitions.get(&layout.topic) {
            Some(count) => *count,
            None => offsets(&self.context.client, &topic, OffsetSpec::Latest)
                .await?
                .len() as u32,
        };
        let registry = Registry::new(self.access.client());
        let key_id = self.key_id(&registry, &mut renderer, &rows, &topic).await?;
        let check = TableCheck {
            context: &self.context,
            settings: &self.settings,
            link: &self.link,
            assigned: &self.assigned,
            tables: &mut shared.reader,
            decoder: RecordDecoder::new(self.access.client(), &self.settings),
            scan: Scan::new(
                renderer,
                reader,
                partitions,
                key_id,
                self.context.scratch.clone(),
            ),
            tally: Tally::new(shared.keys_left),
            table,
            topic,
            deletes,
            own_tokens: &self.own_tokens,
        };
        Box::pin(check.run())
            .await?
            .map_err(|reason| RunError::NotNow(reason.to_owned()))
    }

    /// The id with which the connector writes the keys of these rows. `None` unless it has written such keys as Avro.
    async fn key_id(
        &self,
        registry: &Registry,
        renderer: &mut Renderer,
        rows: &[Row],
        topic: &TopicName,
    ) -> Result<Option<SchemaId>, CaptureError> {
        let example = rows
            .iter()
            .find_map(|row| renderer.row(row, Origin::default()));
        let Some(schema) = example.and_then(|event| event.avro.key) else {
            return Ok(None);
        };
        let mut ids = self.avro.key_ids(topic.as_str());
        ids.extend(registry.latest_id(&SubjectName::of_keys(topic)).await?);
        let found = registry.find_for_keys(ids, &schema).await?;
        Ok(found.map(|schema| schema.id))
    }

    /// The tables of each topic.
    fn tables_by_topic(&self) -> HashMap<String, Vec<String>> {
        let mut topics = HashMap::<_, Vec<_>>::new();
        for name in &self.captured {
            let (schema, table) = name.split_once('.').unwrap_or_default();
            if let Some(topic) = self.settings.table_topic(schema, table) {
                topics.entry(topic).or_default().push(name.clone());
            }
        }
        topics
    }
}

/// The full names of the `wanted` tables, or all if there are none. The error says why the request is refused.
pub(crate) fn select_tables(
    wanted: &[String],
    captured: &[String],
    settings: &ConnectorSettings,
) -> Result<Vec<String>, String> {
    if wanted.is_empty() {
        return match captured.first() {
            None => Err(
                "the connector captures no table: `flotilla connector doctor` says why".to_owned(),
            ),
            Some(first) if captured.iter().all(|table| settings.is_outbox(table)) => {
                Err(format!("{first} cannot be verified: {IS_OUTBOX}"))
            }
            Some(_) => Ok(captured.to_vec()),
        };
    }
    let mut selected = Vec::new();
    for name in wanted {
        let has_short_name = |table: &&String| {
            table
                .split_once('.')
                .is_some_and(|(_, short)| short == name)
        };
        let mut similar = captured.iter().filter(has_short_name);
        let table = match (captured.contains(name), similar.next(), similar.next()) {
            (true, ..) => name,
            (false, Some(table), None) => table,
            (false, Some(one), Some(other)) => {
                return Err(format!(
                    "{name} can be {one} or {other}: name the table with its schema"
                ));
            }
            (false, None, _) => {
                return Err(format!(
                    "the connector does not capture a table {name}: name one as in public.orders"
                ));
            }
        };
        if settings.is_outbox(table) {
            return Err(format!("{table} cannot be verified: {IS_OUTBOX}"));
        }
        if !selected.contains(table) {
            selected.push(table.clone());
        }
    }
    Ok(selected)
}
