//! Parks work that stops the nodes that run it, before it has stopped all of them.
//!
//! ```text
//!   progress topic:  … events   mark 1  takeover   mark 2  takeover   │ the next owner reads "2", and parks
//!                               └ the node stops ┘ └ so does the next ┘
//! ```
//!
//! A node that hangs or is killed cannot say why. So each owner first appends a mark with the number of starts in a row that
//! nobody has survived, its own included. Any progress of the work cancels the mark, and so does a mark with 0, which the owner
//! appends after a few seconds, or when it stops in order. A node that fails later is not counted: failures of machines must
//! not park anything. For the same reason, parked work is tried again after a while.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{
    Client, ClientError, FetchOptions, Offset, OffsetSpec, PartitionIndex, ProducerConfig,
    ProducerRecord, TopicName,
};
use tokio::time::{sleep, timeout};

use crate::envelope::{NO_EVENTS, is_takeover};
use crate::limits::{PARKING_FIRST_MS, PARKING_PROBATION_MS, PARKING_STOPS_MAX};
use crate::work::{Assignment, Work};

/// Work starts without its mark after this time. It needs the same topic, so it is not likely to get far.
const MARK_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the last mark, which delays the stop of the node.
const LAST_MARK_TIMEOUT: Duration = Duration::from_millis(500);
/// With more takeovers at the end of the topic, an owner has lived long enough to try again and again.
const TAKEOVERS_MAX: u64 = 8;
const PARKING_MAX: Duration = Duration::from_secs(24 * 60 * 60);
const PARTITION: PartitionIndex = PartitionIndex::new(0);

/// The marks of one job. A mark is a record whose key is its number. Its value is a valid entry, for earlier releases.
struct Marks {
    client: Client,
    topic: TopicName,
}

/// Runs the work, after it has been parked if that is due.
pub(crate) async fn run_guarded<W: Work>(
    work: Arc<W>,
    client: Client,
    assignment: Assignment<W::Config>,
) {
    let topic = W::progress_topic(&assignment.config.borrow());
    let Some(topic) = topic else {
        return work.run(assignment).await;
    };
    let (marks, stop) = (Marks { client, topic }, assignment.stop.clone());
    let starting = async {
        let stops = marks.stops().await;
        let stops_max = PARKING_STOPS_MAX + W::extra_stops(&assignment.config.borrow());
        if stops >= stops_max {
            park(&*work, assignment.clone(), stops, stops_max).await;
        }
        stops
    };
    let Some(stops) = stop.run_until_cancelled(starting).await else {
        return;
    };
    let marking = marks.append(stops.saturating_add(1), MARK_TIMEOUT);
    stop.run_until_cancelled(marking).await;
    let ownership = Arc::clone(&assignment.ownership);
    let mut running = pin!(work.run(assignment));
    let surviving = async {
        sleep(Duration::from_millis(PARKING_PROBATION_MS)).await;
        // A node that has hung gets here, too.
        if !ownership.is_lost() {
            marks.append(0, MARK_TIMEOUT).await;
        }
    };
    tokio::select! {
        () = &mut running => marks.append(0, LAST_MARK_TIMEOUT).await,
        () = surviving => running.await,
    }
}

/// Returns when the configuration changes, or when it is time for another attempt.
async fn park<W: Work>(work: &W, assignment: Assignment<W::Config>, stops: u32, stops_max: u32) {
    let factor = 10_u32.saturating_pow(stops - stops_max);
    let duration = Duration::from_millis(PARKING_FIRST_MS).saturating_mul(factor);
    let duration = duration.min(PARKING_MAX);
    let reason = format!(
        "parked for {} min, because a node has stopped or hung {stops} times in a row just after it took over",
        duration.as_secs() / 60
    );
    tracing::error!(job = %assignment.ownership.job(), reason, "work is parked");
    let mut config = assignment.config.clone();
    tokio::select! {
        () = work.show_parked(assignment, reason) => {}
        Ok(()) = config.changed() => {}
        () = sleep(duration) => {}
    }
}

impl Marks {
    /// 0 if the number cannot be read.
    async fn stops(&self) -> u32 {
        match timeout(MARK_TIMEOUT, self.read()).await {
            Ok(Ok(stops)) => stops,
            failed => {
                tracing::debug!(topic = %self.topic, ?failed, "it is unknown whether work has stopped nodes");
                0
            }
        }
    }

    async fn read(&self) -> Result<u32, ClientError> {
        let fetch = |start| {
            self.client.fetch(FetchOptions {
                records_max: 1,
                ..FetchOptions::new(self.topic.clone(), PARTITION, start)
            })
        };
        let log = fetch(OffsetSpec::Latest).await?;
        let end = log.start.get();
        let start = end.saturating_sub(TAKEOVERS_MAX).max(log.log_start.get());
        for offset in (start..end).rev() {
            let fetched = fetch(OffsetSpec::Offset(Offset::new(offset))).await?;
            let Some(record) = fetched.records.first() else {
                break;
            };
            if !record.value.as_deref().is_some_and(is_takeover) {
                let number = record.key.as_deref().and_then(|key| key.try_into().ok());
                return Ok(number.map_or(0, u32::from_be_bytes));
            }
        }
        Ok(0)
    }

    async fn append(&self, stops: u32, limit: Duration) {
        let appending = async {
            let producer = self.client.producer(ProducerConfig {
                linger: Duration::ZERO,
                ..ProducerConfig::default()
            })?;
            let record = ProducerRecord::new(self.topic.clone(), NO_EVENTS);
            let record = record
                .partition(PARTITION)
                .key(stops.to_be_bytes().to_vec());
            producer.send(record).await?.await
        };
        let appended = timeout(limit, appending).await;
        if !matches!(appended, Ok(Ok(_))) {
            tracing::debug!(topic = %self.topic, ?appended, "cannot mark the start of work");
        }
    }
}
