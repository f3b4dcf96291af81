//! Keeps the order of keys that have moved to another partition, because partitions were added.
//!
//! ```text
//!   append time ────────────────┬───────────────────────────────┬──────────────────►
//!     a key has one partition   │ producers move their keys,    │ a key has one partition
//!                           addition   each at another time
//! ```
//!
//! Messages from before such a period are queued first, then those within it by their append times, and then the later ones. This
//! needs only the times of the additions, so it also holds after a takeover or a rewind, and for any partitioner.

mod listing;
mod ranks;
mod sequencer;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{ClientError, Offset, PartitionIndex, Timestamp};
use flotilla_worker::Tasks;
use tokio::time::{Instant, sleep};

use self::listing::{Listing, list};
use self::ranks::{Rank, Ranks};
use self::sequencer::{ListingRequest, Sequencer};
use crate::backlog::{Backlog, Group};
use crate::context::Context;
use crate::progress::{Event, Ledger, MessagePlace, Origin, Source};

/// Maximum number of concurrent listings.
const CONCURRENT_MAX: usize = 32;
/// Delay after a listing that has failed, or has found only an open transaction.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// A partition is not read while this many of its messages wait for other partitions.
const HELD_MAX: usize = 2_048;
/// A shorter wait for a partition is not worth a remark.
const WAIT_USUAL: Duration = Duration::from_secs(3);

pub(super) enum Merge {
    Off,
    Running(Box<RunningMerge>),
    /// All messages are queued in their order. A successor has to merge again while one before `ends` is open.
    Queued {
        addition: Timestamp,
        ends: BTreeMap<Source, Offset>,
    },
}

pub(super) struct RunningMerge {
    context: Arc<Context>,
    /// The latest one.
    addition: Timestamp,
    ranks: Arc<Ranks>,
    sequencer: Sequencer,
    listing: BTreeSet<PartitionIndex>,
    tasks: Tasks<Listed>,
    /// When a message was last queued, or none has waited.
    advanced_at: Instant,
}

pub(super) struct Listed {
    request: ListingRequest,
    listing: Result<Listing, ClientError>,
}

impl Merge {
    pub(super) fn new(context: &Arc<Context>, additions: &[Timestamp], ledger: &Ledger) -> Self {
        match additions.last() {
            Some(&addition) if ledger.merged_until_ms != Some(addition.as_millis()) => {
                Self::Running(Box::new(RunningMerge {
                    context: Arc::clone(context),
                    addition,
                    ranks: Arc::new(Ranks::new(additions)),
                    sequencer: Sequencer::default(),
                    listing: BTreeSet::new(),
                    tasks: Tasks::new(),
                    advanced_at: Instant::now(),
                }))
            }
            _ => Self::Off,
        }
    }

    /// Returns whether the message has to be withheld. Then [`advance`](Self::advance) queues it later.
    pub(super) fn hold(&mut self, place: MessagePlace, group: Option<Group>) -> bool {
        let (Self::Running(merge), Some(group), Origin::Topic) = (self, group, place.source.origin)
        else {
            return false;
        };
        merge
            .sequencer
            .hold(place.source.partition, place.offset, group);
        true
    }

    /// Whether the partition is too far ahead of others to be read.
    pub(super) fn is_ahead(&self, source: Source) -> bool {
        self.held_count(source) >= HELD_MAX
    }

    /// Whether it is worth starting to read the partition.
    pub(super) fn has_room(&self, source: Source) -> bool {
        self.held_count(source) <= HELD_MAX / 2
    }

    /// The partition that has held up the others for some time.
    pub(super) fn awaited(&self) -> Option<PartitionIndex> {
        match self {
            Self::Running(merge) if merge.advanced_at.elapsed() >= WAIT_USUAL => {
                merge.sequencer.awaited()
            }
            _ => None,
        }
    }

    /// The next result, or `None` if nothing is being listed. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Listed> {
        match self {
            Self::Running(merge) => merge.tasks.join_next().await,
            Self::Off | Self::Queued { .. } => None,
        }
    }

    pub(super) fn on_listed(&mut self, listed: Listed) -> Result<(), ClientError> {
        if let Self::Running(merge) = self {
            merge.listing.remove(&listed.request.partition);
            merge.sequencer.on_listed(listed.request, listed.listing?);
        }
        Ok(())
    }

    /// Queues the messages whose turn has come, and returns their partitions. All messages before `position_of` were passed
    /// to [`hold`](Self::hold), or are finished.
    pub(super) fn advance(
        &mut self,
        backlog: &mut Backlog,
        position_of: impl Fn(Source, &Ledger) -> Offset,
    ) -> BTreeSet<Source> {
        match self {
            Self::Off => BTreeSet::new(),
            Self::Running(merge) => {
                let sources = merge.advance(backlog, position_of);
                if merge.sequencer.horizon() == Rank::LAST {
                    let read = backlog.ledger().sources.iter();
                    let read = read.filter(|(source, _)| source.origin == Origin::Topic);
                    *self = Self::Queued {
                        addition: merge.addition,
                        ends: read
                            .map(|(source, progress)| (*source, progress.next))
                            .collect(),
                    };
                }
                sources
            }
            Self::Queued { addition, ends } => {
                ends.retain(|source, end| {
                    let progress = backlog.ledger().progress(*source);
                    progress.is_some_and(|progress| progress.first_unfinished() < *end)
                });
                if ends.is_empty() {
                    backlog
                        .progress_mut()
                        .change(Event::Merged(addition.as_millis()));
                    *self = Self::Off;
                }
                BTreeSet::new()
            }
        }
    }

    fn held_count(&self, source: Source) -> usize {
        match (self, source.origin) {
            (Self::Running(merge), Origin::Topic) => merge.sequencer.held_count(source.partition),
            _ => 0,
        }
    }
}

impl RunningMerge {
    fn advance(
        &mut self,
        backlog: &mut Backlog,
        position_of: impl Fn(Source, &Ledger) -> Offset,
    ) -> BTreeSet<Source> {
        if self.ranks.of(self.context.now()) == Rank::LAST {
            // The listing of the first partition names the others.
            self.sequencer.note_partitions(1);
            self.sequencer.note_end();
        }
        let origin = Origin::Topic;
        let released = self
            .sequencer
            .release(|partition| position_of(Source { origin, partition }, backlog.ledger()));
        if !released.is_empty() || self.sequencer.awaited().is_none() {
            self.advanced_at = Instant::now();
        }
        let mut sources = BTreeSet::new();
        for (partition, offset, group) in released {
            let source = Source { origin, partition };
            backlog.admit(MessagePlace { source, offset }, Some(group));
            sources.insert(source);
        }
        for request in self.sequencer.requests() {
            if self.listing.len() < CONCURRENT_MAX && self.listing.insert(request.partition) {
                self.start_listing(request);
            }
        }
        sources
    }

    fn start_listing(&mut self, request: ListingRequest) {
        let context = Arc::clone(&self.context);
        let ranks = Arc::clone(&self.ranks);
        self.tasks.spawn(async move {
            let listing = list(&context, &ranks, request.partition, request.start).await;
            let has_news = |listing: &Listing| listing.is_complete || listing.end > request.start;
            if !listing.as_ref().is_ok_and(has_news) {
                sleep(RETRY_DELAY).await;
            }
            Listed { request, listing }
        });
    }
}
