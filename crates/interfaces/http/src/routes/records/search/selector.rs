//! Applies the conditions of a search on a background thread, for a limited time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_client::ConsumerRecord;
use tokio::sync::{AcquireError, Mutex, OwnedSemaphorePermit};
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::conditions::Conditions;
use crate::problem::Problem;

/// A request fails when its conditions have taken this long.
const SELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Uses one thread at a time, however many partitions are searched.
pub(super) struct Selector(Arc<Mutex<Work>>);

struct Work {
    conditions: Conditions,
    spent: Duration,
    /// The thread can outlive its request by one record, and counts as a search until it ends.
    _permit: Result<OwnedSemaphorePermit, AcquireError>,
}

impl Selector {
    pub(super) fn new(
        conditions: Conditions,
        permit: Result<OwnedSemaphorePermit, AcquireError>,
    ) -> Self {
        Self(Arc::new(Mutex::new(Work {
            conditions,
            spent: Duration::ZERO,
            _permit: permit,
        })))
    }

    /// The first `count_max` records that meet the conditions, and the time that it took to find them.
    pub(super) async fn select(
        &self,
        records: Vec<ConsumerRecord>,
        count_max: usize,
    ) -> Result<(Vec<ConsumerRecord>, Duration), Problem> {
        let mut work = Arc::clone(&self.0).lock_owned().await;
        let abandoned = CancellationToken::new();
        let _abandon_on_drop = abandoned.clone().drop_guard();
        let selected = spawn_blocking(move || {
            let (began, mut selected) = (Instant::now(), Vec::new());
            for record in records {
                if selected.len() == count_max || abandoned.is_cancelled() {
                    break;
                }
                if work.spent + began.elapsed() > SELECTION_TIMEOUT {
                    return Err(too_slow());
                }
                if work.conditions.select(&record)? {
                    selected.push(record);
                }
            }
            let spent = began.elapsed();
            work.spent += spent;
            Ok((selected, spent))
        });
        selected.await.expect("invariant: conditions do not panic")
    }
}

fn too_slow() -> Problem {
    Problem::invalid(format!(
        "the conditions have taken more than {} s in one request: simplify the filter, or search one partition at a time",
        SELECTION_TIMEOUT.as_secs()
    ))
}
