//! Captures the changes of one database, on the node that owns the job of the connector.
//!
//! ```text
//!   replication ──► changes ──► events ──► sink ──► lanes ──► topics
//!        ▲            ▲                               │
//!        │          copies of tables                  │ stored
//!        └────────── confirmed position ◄── steps ◄───┘
//! ```
//!
//! A single task owns all state. The database repeats everything after the confirmed position when a successor connects.
//! The partitions know what they have, so nothing is written twice.

mod changes;
mod copying;
mod messages;
mod new_tables;
mod opening;
mod start;
mod stored_rows;
mod upkeep;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::admin::{ChangeCounts, ConnectorDescription};
use flotilla_client::{Client, Principal, TopicName};
use flotilla_net::OutboundClient;
use flotilla_postgres::{Lsn, Replication, Session, TransactionId};
use flotilla_secrets::SecretKeys;
use flotilla_worker::{Clock, Journal};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::changes::Transaction;
use self::copying::Copying;
pub(crate) use self::upkeep::needs_restart;
use crate::change::Table;
use crate::dead_letter::DeadLetters;
use crate::error::Problem;
use crate::events::EventWriter;
use crate::lanes::LaneReport;
use crate::outbox::OutboxRouter;
use crate::progress::{Event, Progress};
use crate::report::Report;
use crate::sink::{Sink, open_topic};
use crate::steps::{StepEnd, Steps};
use crate::tables::Tables;

/// Limit of what is read and not stored yet. The database waits while it is reached.
const IN_FLIGHT_BYTES_MAX: usize = 16 << 20;
/// Number of messages that are handled before anything else gets its turn.
const MESSAGES_AT_A_TIME: usize = 64;
const TICK: Duration = Duration::from_secs(1);
/// Maximum time to wait for records in flight when the node stops.
const DRAIN_LIMIT: Duration = Duration::from_secs(3);

/// Clients and settings that a capture gets from its node.
#[derive(Clone)]
pub(crate) struct Tools {
    /// Client with the identity of the node.
    pub(crate) client: Client,
    pub(crate) creator: Principal,
    pub(crate) outbound: OutboundClient,
    pub(crate) clock: Clock,
    pub(crate) secrets_directory: PathBuf,
    pub(crate) secret_keys: Option<SecretKeys>,
}

pub(crate) struct Capture {
    tools: Tools,
    settings: Arc<ConnectorSettings>,
    config: watch::Receiver<ConnectorDescription>,
    /// The configuration with which the capture has started.
    connector: ConnectorDescription,
    journal: Journal<Progress>,
    progress: Progress,
    /// For the catalog and the state of the slot.
    session: Session,
    replication: Replication,
    tables: Tables,
    writer: EventWriter,
    outbox: Option<OutboxRouter>,
    sink: Sink,
    lane_reports: mpsc::UnboundedReceiver<LaneReport>,
    dead_letters: Arc<DeadLetters>,
    steps: Steps,
    transaction: Option<Transaction>,
    /// End of the latest transaction.
    previous_end: Option<Lsn>,
    /// The stream has passed this position.
    reached: Lsn,
    /// Captured transactions that may not be visible to queries yet.
    recent: Vec<TransactionId>,
    copying: Copying,
    /// The server leaves out a new table until the stream starts again, if a transaction had written to it before.
    forgets_new_tables: bool,
    /// Outbox rows to delete when the log is confirmed up to a position: table and key.
    stored_rows: VecDeque<(Lsn, Arc<Table>, Vec<String>)>,
    counts: ChangeCounts,
    report: Report,
    requests: JoinSet<()>,
    upkeep: upkeep::Times,
}

/// Why a capture has ended without a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    Stopped,
    /// It has to start again with another configuration.
    Configured,
}

impl Capture {
    pub(crate) async fn run(mut self, stop: &CancellationToken) -> Result<Ended, Problem> {
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            self.write_copied().await?;
            self.copy_on();
            let may_read = self.sink.in_flight < IN_FLIGHT_BYTES_MAX;
            tokio::select! {
                () = stop.cancelled() => {
                    self.drain().await;
                    return Ok(Ended::Stopped);
                }
                saved = self.journal.save(&self.progress) => saved?,
                Some(report) = self.lane_reports.recv() => self.on_lane_report(report)?,
                event = self.replication.next(), if may_read => {
                    let event = event.inspect_err(|error| self.report.note_stream_error(error))?;
                    self.on_event(event).await?;
                    for _ in 0..MESSAGES_AT_A_TIME {
                        let event = self.replication.received();
                        let event = event.inspect_err(|error| self.report.note_stream_error(error))?;
                        let Some(event) = event else {
                            break;
                        };
                        self.on_event(event).await?;
                    }
                    // The stream can always have more, and the node has other things to do.
                    tokio::task::yield_now().await;
                }
                Some(read) = self.copying.reading.join_next() => self.on_chunk(read)?,
                Ok(()) = self.config.changed() => {
                    if self.on_configured().await? {
                        return Ok(Ended::Configured);
                    }
                }
                _ = ticks.tick() => {
                    self.on_tick().await?;
                    if self.renew().await? {
                        return Ok(Ended::Configured);
                    }
                }
                Some(_) = self.requests.join_next() => {}
            }
        }
    }

    /// Applies an event to the progress and adds it to the journal. Returns its number.
    fn change(&mut self, event: Event) -> u64 {
        flotilla_worker::Progress::apply(&mut self.progress, &event);
        self.journal.note(event)
    }

    /// Waits until all events are saved.
    async fn save(&mut self) -> Result<(), Problem> {
        let noted = self.journal.noted();
        while self.journal.saved() < noted {
            self.journal.save(&self.progress).await?;
        }
        Ok(())
    }

    fn on_lane_report(&mut self, report: LaneReport) -> Result<(), Problem> {
        let mut next = Some(report);
        while let Some(report) = next {
            match report {
                LaneReport::Stored(stored) => {
                    self.sink.in_flight = self.sink.in_flight.saturating_sub(stored.bytes);
                    for (step, count) in stored.steps {
                        self.steps.store(step, count);
                    }
                    self.upkeep.failure = None;
                }
                LaneReport::Failing(message) => self.upkeep.failure = Some(message),
                LaneReport::DeadLettered => self.counts.dead_lettered += 1,
                LaneReport::NoTopic(error) => return Err(Problem::Transient(error.to_string())),
                LaneReport::Lost(error) => return Err(Problem::Lost(error)),
            }
            next = self.lane_reports.try_recv().ok();
        }
        self.finish_steps();
        Ok(())
    }

    fn finish_steps(&mut self) {
        while let Some(end) = self.steps.next_done() {
            match end {
                StepEnd::Captured(position) => self.replication.confirm(position),
                StepEnd::Piece(number) => {
                    self.copying.forget(number);
                    self.change(Event::PieceStored { number });
                }
            }
        }
    }

    /// Makes sure that the topic of an event exists and that its number of partitions is saved, before the first record is
    /// sent to it.
    async fn open_topic(&mut self, event: &crate::event::Event) -> Result<(), Problem> {
        let name = event.topic.as_str();
        let topic = TopicName::parse(name).map_err(|error| Problem::Lasting(error.to_string()))?;
        let opened = open_topic(
            &self.tools.client,
            &self.tools.creator,
            &self.settings,
            (&topic, event.key.is_some()),
        )
        .await?;
        let partitions = match self.progress.partitions.get(name) {
            // It was recreated with fewer partitions.
            Some(known) if *known <= opened => *known,
            _ => {
                self.change(Event::Topic {
                    name: name.to_owned(),
                    partitions: opened,
                });
                self.save().await?;
                opened
            }
        };
        self.sink.learn(topic, partitions);
        Ok(())
    }

    /// Waits for what is in flight, so that a successor has less to repeat.
    async fn drain(&mut self) {
        let deadline = Instant::now() + DRAIN_LIMIT;
        while self.sink.in_flight > 0 {
            let report = tokio::time::timeout_at(deadline, self.lane_reports.recv()).await;
            let Ok(Some(report)) = report else {
                break;
            };
            if self.on_lane_report(report).is_err() {
                return;
            }
        }
        let _ = tokio::time::timeout_at(deadline, self.save()).await;
        let _ = tokio::time::timeout_at(deadline, self.replication.send_status()).await;
    }
}
