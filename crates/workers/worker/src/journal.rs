//! The progress of a job as a log: appends the events of its state to a topic, and restores the state of the previous owner.

use std::future::pending;
use std::pin::Pin;

use flotilla_client::{
    Client, ClientError, ErrorCode, FetchOptions, Offset, OffsetSpec, PartitionIndex, Producer,
    ProducerConfig, ProducerOwner, ProducerRecord, Timestamp, TopicName,
};
use tokio::time::{Duration, Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;

use crate::tasks::spawn_child;

/// A snapshot is written after this many bytes of events, and not before they are twice as large as the previous snapshot.
/// This limits how much a successor has to replay, and how much is written for it.
const SNAPSHOT_INTERVAL_BYTES: usize = 512 << 10;
/// Limit of unsaved events, which a successor would miss. No attempts are started while it is reached.
const UNSAVED_MAX: u64 = 256;
/// Delay before the next append after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// How long events that are not urgent wait for an append.
const LINGER: Duration = Duration::from_millis(250);

type Appending = Pin<Box<dyn Future<Output = Result<(Offset, usize), ClientError>> + Send>>;

/// The state of a job, which changes only by events.
pub trait Progress: Clone + Default + Send + Sync + 'static {
    type Event: Send + Sync + 'static;

    fn apply(&mut self, event: &Self::Event);

    /// A node has taken over, with an entry that has these bytes. They can say what its release saves.
    fn on_takeover(&mut self, _entry: &[u8]) {}

    /// See [`Entry::encode_with`].
    fn encode(entry: Entry<Self>) -> Vec<u8>;

    /// Returns `None` if this release does not support the entry.
    fn decode(bytes: &[u8]) -> Option<Entry<Self>>;
}

/// A record of the topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry<P: Progress> {
    /// A node has taken over. No entries of earlier owners follow.
    TakeOver(Incarnation),
    Events(Vec<P::Event>),
    /// The complete state at this point.
    Snapshot(Incarnation, P),
}

/// Creation time of the configuration that the job belongs to. If it is created again under the same name, the progress
/// starts again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Incarnation(pub Timestamp);

/// Where the progress is stored.
#[derive(Clone, Debug)]
pub struct JournalPlace {
    pub topic: TopicName,
    pub partition: PartitionIndex,
    pub incarnation: Incarnation,
}

/// The recoveries from a lost majority since a state was saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MissedRecoveries {
    /// The number of the latest recovery before the state was saved, or 0.
    pub known: u32,
    /// The number of the latest recovery.
    pub last: u32,
    /// Whether the journal itself may have lost its end.
    pub may_lack_events: bool,
    /// Whether all of them have restored a complete recovery point. The state is then not ahead of any records.
    pub are_consistent: bool,
}

/// The stored progress of one job. Only one append is in progress at a time. Each append contains all
/// events since the previous one.
pub struct Journal<P: Progress> {
    client: Client,
    place: JournalPlace,
    producer: Producer,
    unsaved: Vec<P::Event>,
    appending: Option<Append>,
    /// Number of events that were noted, and how many of them are saved.
    noted: u64,
    saved: u64,
    size: Size,
    /// The offset of the last entry with events or a snapshot, as of the takeover.
    last_restored: Option<Offset>,
    needs_snapshot: bool,
    /// Why the latest append failed.
    failure: Option<String>,
    /// Earliest start of the next append, and the earliest one after a failure.
    append_after: Instant,
    retry_after: Instant,
    /// Deletes the records before the latest snapshot.
    deletion: Option<AbortOnDropHandle<()>>,
}

struct Append {
    outcome: Appending,
    is_snapshot: bool,
    /// After this append, all events up to this number are saved.
    covers: u64,
}

/// Sizes of the latest snapshot and of the events after it, in bytes.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    snapshot: usize,
    events: usize,
}

impl Size {
    fn is_snapshot_due(self) -> bool {
        self.events >= SNAPSHOT_INTERVAL_BYTES.max(2 * self.snapshot)
    }
}

impl<P: Progress> Journal<P> {
    /// Fences earlier owners of the job and restores their state.
    pub async fn take_over(
        client: Client,
        place: JournalPlace,
        owner: ProducerOwner,
    ) -> Result<(Self, P), ClientError> {
        let producer = client.producer(ProducerConfig {
            linger: Duration::ZERO,
            owner: Some(owner),
            ..ProducerConfig::default()
        })?;
        let entry = Entry::<P>::TakeOver(place.incarnation);
        let (end, _) = append(producer.clone(), place.clone(), entry).await?;
        let (state, size, last_restored) = read(&client, &place, end).await?;
        let journal = Self {
            client,
            place,
            producer,
            unsaved: Vec::new(),
            appending: None,
            noted: 0,
            saved: 0,
            size,
            last_restored,
            needs_snapshot: false,
            failure: None,
            append_after: Instant::now(),
            retry_after: Instant::now(),
            deletion: None,
        };
        Ok((journal, state))
    }

    /// Reads the saved state of a job without taking it over.
    pub async fn peek(client: &Client, place: &JournalPlace) -> Result<P, ClientError> {
        let latest = FetchOptions::new(place.topic.clone(), place.partition, OffsetSpec::Latest);
        let end = client.fetch(latest).await?.start;
        Ok(read(client, place, end).await?.0)
    }

    /// If the cluster was recovered from a lost majority after the restored state was saved, returns which recoveries the
    /// state does not know. It may then be ahead of the surviving records, or behind its own effects. The caller must correct
    /// it before the first event. The next append is a snapshot, so that a successor does not correct it again.
    pub async fn missed_recoveries(&mut self) -> Result<Option<MissedRecoveries>, ClientError> {
        let JournalPlace {
            topic, partition, ..
        } = &self.place;
        let recoveries = self.client.admin().topic_recoveries(topic).await?;
        let last = self.last_restored;
        let known = last.map_or(0, |last| recoveries.before(*partition, last));
        if !recoveries.existed_since(*partition, known) {
            return Ok(None);
        }
        self.needs_snapshot = true;
        Ok(Some(MissedRecoveries {
            known,
            last: recoveries.last(),
            may_lack_events: recoveries.may_have_lost_since(*partition, known),
            are_consistent: recoveries.are_consistent_since(known),
        }))
    }

    /// Makes the next append a snapshot, after the state was changed without an event.
    pub fn request_snapshot(&mut self) {
        self.needs_snapshot = true;
    }

    /// Queues an event to be appended, and returns its number. It must already be applied to the state.
    pub fn note(&mut self, event: P::Event) -> u64 {
        self.append_after = self.append_after.min(self.retry_after);
        self.unsaved.push(event);
        self.noted += 1;
        self.noted
    }

    /// Like [`note`](Self::note), for an event that a successor can find out again. It is appended together with the next
    /// other event, or after a short delay.
    pub fn note_later(&mut self, event: P::Event) -> u64 {
        if self.unsaved.is_empty() {
            self.append_after = self.retry_after.max(Instant::now() + LINGER);
        }
        self.unsaved.push(event);
        self.noted += 1;
        self.noted
    }

    /// Number of the latest event.
    pub fn noted(&self) -> u64 {
        self.noted
    }

    /// All events up to this number are saved.
    pub fn saved(&self) -> u64 {
        self.saved
    }

    /// Number of events that a successor would miss.
    pub fn unsaved_count(&self) -> u64 {
        self.noted - self.saved
    }

    /// Whether the limit of unsaved events is reached.
    pub fn is_behind(&self) -> bool {
        self.unsaved_count() >= UNSAVED_MAX
    }

    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    pub fn is_saved(&self) -> bool {
        self.unsaved.is_empty() && self.appending.is_none() && !self.needs_snapshot
    }

    /// Appends unsaved events, if there are any, and returns when an append has completed. Cancel safe. An error
    /// means that another node has taken over.
    pub async fn save(&mut self, state: &P) -> Result<(), ClientError> {
        if self.appending.is_none() && Instant::now() < self.append_after {
            sleep_until(self.append_after).await;
        }
        if self.appending.is_none() {
            self.appending = self.next_append(state);
        }
        let Some(append) = &mut self.appending else {
            return pending().await;
        };
        let appended = (&mut append.outcome).await;
        let (is_snapshot, covers) = (append.is_snapshot, append.covers);
        self.appending = None;
        match appended {
            Ok((offset, bytes)) => {
                self.saved = covers;
                self.failure = None;
                if !is_snapshot {
                    self.size.events += bytes;
                } else {
                    self.size = Size {
                        snapshot: bytes,
                        events: 0,
                    };
                    let deletion = drop_before(self.client.clone(), self.place.clone(), offset);
                    self.deletion = Some(spawn_child(deletion));
                }
            }
            Err(error) if error.code() == ErrorCode::ProducerFenced => return Err(error),
            Err(error) => {
                self.failure = Some(format!("cannot save the progress: {error}"));
                self.needs_snapshot = true;
                self.retry_after = Instant::now() + RETRY_DELAY;
                self.append_after = self.retry_after;
            }
        }
        Ok(())
    }

    fn next_append(&mut self, state: &P) -> Option<Append> {
        let is_snapshot = self.needs_snapshot || self.size.is_snapshot_due();
        if self.unsaved.is_empty() && !is_snapshot {
            return None;
        }
        let entry = if is_snapshot {
            self.unsaved.clear();
            self.needs_snapshot = false;
            Entry::Snapshot(self.place.incarnation, state.clone())
        } else {
            Entry::Events(std::mem::take(&mut self.unsaved))
        };
        Some(Append {
            outcome: Box::pin(append(self.producer.clone(), self.place.clone(), entry)),
            is_snapshot,
            covers: self.noted,
        })
    }
}

/// Deletes the records before a snapshot.
async fn drop_before(client: Client, place: JournalPlace, snapshot: Offset) {
    let (admin, topic) = (client.admin(), &place.topic);
    let dropped = admin.delete_records(topic, place.partition, Some(snapshot));
    if let Err(error) = dropped.await {
        tracing::debug!(%topic, %error, "old progress stays until the next snapshot");
    }
}

/// Returns the offset and the size of the entry.
async fn append<P: Progress>(
    producer: Producer,
    place: JournalPlace,
    entry: Entry<P>,
) -> Result<(Offset, usize), ClientError> {
    let encoded = match entry {
        // It can be large.
        Entry::Snapshot(..) => {
            let encoding = tokio::task::spawn_blocking(move || P::encode(entry));
            encoding.await.expect("invariant: encoding does not panic")
        }
        entry => P::encode(entry),
    };
    let bytes = encoded.len();
    let record = ProducerRecord::new(place.topic, encoded).partition(place.partition);
    Ok((producer.send(record).await?.await?.offset, bytes))
}

/// Reads the state up to `end`. Ignores entries of an earlier incarnation: a node that did not know yet that the
/// configuration was recreated may have written them. Also returns the offset of the last entry of the state.
async fn read<P: Progress>(
    client: &Client,
    place: &JournalPlace,
    end: Offset,
) -> Result<(P, Size, Option<Offset>), ClientError> {
    let (mut state, mut size) = (P::default(), Size::default());
    let (mut is_ours, mut last) = (false, None);
    let mut start = OffsetSpec::Earliest;
    loop {
        let options = FetchOptions::new(place.topic.clone(), place.partition, start);
        let fetched = client.fetch(options).await?;
        // Records with a key are the marks of `parking`. They say nothing about the state.
        for record in fetched.records.iter().filter(|record| record.key.is_none()) {
            let value = record.value.as_deref().unwrap_or_default();
            match P::decode(value) {
                Some(Entry::Events(events)) if is_ours => {
                    last = Some(record.offset);
                    size.events += value.len();
                    events.iter().for_each(|event| state.apply(event));
                }
                Some(Entry::Snapshot(of, snapshot)) => {
                    is_ours = of == place.incarnation;
                    if is_ours {
                        (state, last) = (snapshot, Some(record.offset));
                        size = Size {
                            snapshot: value.len(),
                            events: 0,
                        };
                    }
                }
                Some(Entry::TakeOver(of)) => {
                    is_ours = of == place.incarnation;
                    if is_ours {
                        state.on_takeover(value);
                    }
                }
                Some(Entry::Events(_)) => {}
                None => {
                    let (topic, offset) = (&place.topic, record.offset);
                    tracing::error!(%topic, %offset, "an entry of the progress of a job cannot be read: it is skipped");
                }
            }
        }
        if fetched.next >= end {
            return Ok((state, size, last));
        }
        start = OffsetSpec::Offset(fetched.next);
    }
}
