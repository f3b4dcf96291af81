//! Writes events to their topics, and tracks which steps are stored.
//!
//! A step is a transaction or a piece of a copy. It counts as stored when its records and those of all earlier steps are
//! stored. Only then may its position be confirmed.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::admin::ChangeCounts;
use flotilla_client::{ErrorCode, Header, ProducerOwner, ProducerRecord, TopicName};
use flotilla_net::memory::{Lease, budget};
use flotilla_postgres::Lsn;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::progress_log::ProgressLog;
use super::schema_ids::SchemaIds;
use crate::access::TopicAccess;
use crate::avro::Registry;
use crate::context::Context;
use crate::dead_letter::DeadLetters;
use crate::error::CaptureError;
use crate::event::Event;
use crate::lanes::{LaneContext, LaneReport, Lanes};
use crate::progress::{self, Progress, TopicEvent};
use crate::sink::{Placement, Sink, open_topic};
use crate::steps::{StepEnd, Steps};

/// Limit of the records that are read and not stored yet. The database waits while it is reached.
const IN_FLIGHT_BYTES_MAX: usize = 16 << 20;
/// The same limit while the connectors of the node are short of memory.
const IN_FLIGHT_BYTES_SHORT: usize = 256 << 10;
/// How long the cleanup policy of a topic is remembered.
const POLICY_LIFETIME: Duration = Duration::from_secs(1);

pub(super) struct Writer {
    access: TopicAccess,
    dead_letters: Arc<DeadLetters>,
    settings: Arc<ConnectorSettings>,
    schema_ids: SchemaIds,
    sink: Sink,
    reports: mpsc::UnboundedReceiver<LaneReport>,
    steps: Steps,
    /// The records in flight.
    memory: Lease,
    /// Why records cannot be written at present.
    failure: Option<String>,
    /// Whether topics are compacted, and when that was read.
    policies: HashMap<String, (bool, Instant)>,
}

impl Writer {
    /// `slot` identifies the replication slot in the positions of partitions.
    pub(super) fn new(
        context: &Context,
        access: TopicAccess,
        settings: Arc<ConnectorSettings>,
        owner: ProducerOwner,
        connector: &str,
        slot: u64,
        dead_letters: Arc<DeadLetters>,
    ) -> Self {
        #[expect(
            clippy::disallowed_methods,
            reason = "there are at most as many reports as records in flight, which are limited"
        )]
        let (sender, reports) = mpsc::unbounded_channel();
        let lanes = Lanes::new(LaneContext {
            client: context.client.clone(),
            owner,
            slot,
            reports: sender,
            dead_letters: Arc::clone(&dead_letters),
        });
        let registry = Registry::new(access.client());
        let accepts_key_changes = settings.avro.accepts_key_changes;
        Self {
            schema_ids: SchemaIds::new(registry, connector.to_owned(), accepts_key_changes),
            access,
            dead_letters,
            settings,
            sink: Sink::new(lanes),
            reports,
            steps: Steps::default(),
            memory: budget().connectors.charge(0, None),
            failure: None,
            policies: HashMap::new(),
        }
    }

    /// Whether more changes may be read.
    pub(super) fn has_room(&mut self) -> bool {
        let bytes = self.sink.in_flight_bytes();
        self.memory.settle(bytes);
        bytes < IN_FLIGHT_BYTES_SHORT
            || (bytes < IN_FLIGHT_BYTES_MAX && !budget().connectors.is_short())
    }

    pub(super) fn has_records_in_flight(&self) -> bool {
        self.sink.in_flight_bytes() > 0
    }

    /// Why records cannot be written at present.
    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Says that changes were skipped, and what the registry has found in new schemas.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.dead_letters
            .warning()
            .into_iter()
            .chain(self.schema_ids.warning())
    }

    /// Begins a step and returns its number.
    pub(super) fn begin_step(&mut self, committed_at_micros: i64) -> u64 {
        self.steps.begin(committed_at_micros)
    }

    /// All records of the step have been passed to [`Self::write`].
    pub(super) fn end_step(&mut self, step: u64, end: StepEnd) {
        self.steps.end(step, end);
    }

    /// Adds a step without records, which ends at this position.
    pub(super) fn skip_to(&mut self, position: Lsn, now_micros: i64) {
        self.steps.reach(position, now_micros);
    }

    /// Removes the oldest step if it is stored.
    pub(super) fn next_stored_step(&mut self) -> Option<StepEnd> {
        self.steps.next_done()
    }

    /// The commit time of the oldest step that is not stored.
    pub(super) fn oldest_step_micros(&self) -> Option<i64> {
        self.steps.oldest_micros()
    }

    /// Queues the events of one change or piece. It waits only for new topics and new schemas.
    pub(super) async fn write(
        &mut self,
        mut events: Vec<Event>,
        placement: Placement,
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        for event in &events {
            if !self.sink.knows(&event.topic) {
                self.open_topic(event, progress).await?;
            }
        }
        self.add_schema_ids(&mut events, progress).await?;
        let groups = self.sink.send(events, placement);
        self.steps.add(placement.step, groups);
        Ok(())
    }

    /// Makes Avro keys and values final.
    pub(super) async fn add_schema_ids(
        &mut self,
        events: &mut [Event],
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        for event in events {
            self.schema_ids.add_to(event, progress).await?;
        }
        Ok(())
    }

    /// Moves events of an outbox to the dead-letter topic if they name a topic that the connector may not use, so that one
    /// row cannot block all others. If the connector has written to the topic before, it has lost a right, and stops instead.
    pub(super) async fn divert_refused(
        &mut self,
        events: Vec<Event>,
        progress: &Progress,
        counts: &mut ChangeCounts,
    ) -> Result<Vec<Event>, CaptureError> {
        let is_new = |event: &Event| !progress.partitions.contains_key(&event.topic);
        if !events.iter().any(is_new) {
            return Ok(events);
        }
        let mut allowed = Vec::with_capacity(events.len());
        for event in events {
            if is_new(&event)
                && let Ok(topic) = TopicName::parse(&event.topic)
                && let Some(refusal) = self.access.refusal(&topic).await?
            {
                let stored = self
                    .dead_letters
                    .store(&[letter(topic, event)], &refusal)
                    .await;
                stored.map_err(CaptureError::Permanent)?;
                counts.dead_lettered += 1;
            } else {
                allowed.push(event);
            }
        }
        Ok(allowed)
    }

    /// Fails if the owner may no longer publish to one of the open topics.
    pub(super) async fn check_topics(&mut self) -> Result<(), CaptureError> {
        for topic in &self.sink.topics() {
            self.access.require_publish(topic).await?;
        }
        Ok(())
    }

    /// Whether the topic is compacted, or will be when it is created.
    pub(super) async fn is_compacted(&mut self, name: &str) -> Result<bool, CaptureError> {
        if let Some((is_compacted, read_at)) = self.policies.get(name)
            && read_at.elapsed() < POLICY_LIFETIME
        {
            return Ok(*is_compacted);
        }
        let topic =
            TopicName::parse(name).map_err(|error| CaptureError::Permanent(error.to_string()))?;
        self.access.require_publish(&topic).await?;
        let policy = match self.access.admin().describe_topic(&topic).await {
            Err(error) if error.code() == ErrorCode::UnknownTopic => {
                self.settings.cleanup_policy.map(str::to_owned)
            }
            described => described?.config.remove("cleanup_policy"),
        };
        let is_compacted = policy.is_some_and(|policy| policy.contains("compact"));
        self.policies
            .insert(name.to_owned(), (is_compacted, Instant::now()));
        Ok(is_compacted)
    }

    pub(super) fn knows_topic(&self, topic: &str) -> bool {
        self.sink.knows(topic)
    }

    /// Makes sure that the topic of an event exists and that its id and its number of partitions are saved, before the first record is
    /// sent to it.
    pub(super) async fn open_topic(
        &mut self,
        event: &Event,
        progress: &mut ProgressLog,
    ) -> Result<(), CaptureError> {
        let name = event.topic.as_str();
        let topic =
            TopicName::parse(name).map_err(|error| CaptureError::Permanent(error.to_string()))?;
        let has_keys = event.key.is_some();
        let opened = open_topic(&self.access, &self.settings, &topic, has_keys).await?;
        let count = opened.partitions.len() as u32;
        let known = progress.current().partitions.get(name).copied();
        // A saved id stays, so that the deletion of its topic is found.
        if known.is_none() && !progress.current().topics.ids.contains_key(name) {
            progress.apply(progress::Event::Topics(TopicEvent::Found {
                name: name.to_owned(),
                id: Some(opened.id.get()),
            }));
        }
        let partitions = match known {
            Some(known) if known <= count => known,
            // The topic is new, or it was recreated with fewer partitions.
            _ => {
                progress.apply(progress::Event::Topic {
                    name: name.to_owned(),
                    partitions: count,
                });
                progress.save_all().await?;
                count
            }
        };
        self.sink.learn(topic, partitions);
        Ok(())
    }

    /// Waits for the next report of a lane. Cancel safe.
    pub(super) async fn next_report(&mut self) -> Option<LaneReport> {
        self.reports.recv().await
    }

    /// Handles this report and all others that have arrived.
    pub(super) fn on_report(
        &mut self,
        report: LaneReport,
        counts: &mut ChangeCounts,
    ) -> Result<(), CaptureError> {
        let mut next = Some(report);
        while let Some(report) = next {
            match report {
                LaneReport::Stored(stored) => {
                    self.sink.on_stored(stored.bytes);
                    for (step, count) in stored.steps {
                        self.steps.store(step, count);
                    }
                    self.failure = None;
                }
                LaneReport::Failing(message) => self.failure = Some(message),
                LaneReport::DeadLettered => counts.dead_lettered += 1,
                LaneReport::NoTopic(error) => {
                    return Err(CaptureError::Transient(error.to_string()));
                }
                LaneReport::Lost(error) => return Err(CaptureError::Lost(error)),
            }
            next = self.reports.try_recv().ok();
        }
        Ok(())
    }
}

/// Avro becomes JSON, because its schema cannot be registered for this topic.
fn letter(topic: TopicName, event: Event) -> ProducerRecord {
    let event = event.clone().into_decoded().unwrap_or(event);
    let headers = event.headers.into_iter();
    ProducerRecord {
        topic,
        partition: None,
        key: event.key,
        value: event.value,
        headers: headers.map(|(key, value)| Header { key, value }).collect(),
        timestamp: None,
    }
}
