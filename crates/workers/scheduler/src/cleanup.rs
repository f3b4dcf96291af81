//! Deletes the part of the log that is no longer needed.
//!
//! A record stays for as long as the partition remembers its message id, because the response to a repeated request is read
//! from it.

use std::time::Duration;

use flotilla_client::{ClientError, FetchOptions, Offset, OffsetSpec};
use flotilla_protocol::limits::SCHEDULED_DEDUPLICATION_MS_MAX;
use flotilla_protocol::scheduled_topic;
use flotilla_worker::Tasks;
use tokio::time::Instant;

use crate::context::Context;
use crate::index::Index;

const INTERVAL: Duration = Duration::from_secs(30);
/// The minute allows for differences between clocks.
const KEPT_MS: u64 = SCHEDULED_DEDUPLICATION_MS_MAX as u64 + 60_000;

pub(crate) struct Cleanup {
    /// The log start offset, as far as it is known.
    log_start: Offset,
    next_at: Instant,
    running: Tasks<Result<Cleaned, ClientError>>,
}

struct Cleaned {
    log_start: Offset,
    /// The message ids of the records before this offset have expired.
    expired_end: Offset,
}

impl Cleanup {
    pub(crate) fn new() -> Self {
        Self {
            log_start: Offset::ZERO,
            next_at: Instant::now() + INTERVAL,
            running: Tasks::new(),
        }
    }

    /// Takes the result of the previous cleanup, and returns whether the next one is due. `needed` is the first offset that the
    /// index needs.
    pub(crate) fn poll(&mut self, index: &mut Index, needed: Offset) -> bool {
        match self.running.try_join_next() {
            Some(Ok(cleaned)) => {
                self.log_start = cleaned.log_start;
                index.canceled = index.canceled.split_off(&cleaned.expired_end);
            }
            Some(Err(error)) => {
                tracing::debug!(%error, "published messages stay in the log for now");
            }
            None => {}
        }
        let has_work = needed > self.log_start || !index.canceled.is_empty();
        let is_due = has_work && self.running.is_empty() && Instant::now() >= self.next_at;
        if is_due {
            self.next_at = Instant::now() + INTERVAL;
        }
        is_due
    }

    /// Deletes the old records before `needed`.
    pub(crate) fn start(&mut self, context: &Context, needed: Offset) {
        let (client, partition) = (context.client.clone(), context.partition);
        let oldest = OffsetSpec::Timestamp((context.clock)().minus_millis(KEPT_MS));
        self.running.spawn(async move {
            let first_kept = FetchOptions {
                records_max: 1,
                ..FetchOptions::new(scheduled_topic(), partition, oldest)
            };
            let fetched = client.fetch(first_kept).await?;
            let log_start = needed.min(fetched.start).max(fetched.log_start);
            if log_start > fetched.log_start {
                let (admin, topic) = (client.admin(), scheduled_topic());
                admin
                    .delete_records(&topic, partition, Some(log_start))
                    .await?;
            }
            Ok(Cleaned {
                log_start,
                expired_end: fetched.start,
            })
        });
    }
}
