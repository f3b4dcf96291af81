//! Applies the conditions of a search on a background thread, for a limited time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_client::ConsumerRecord;
use flotilla_compute::{Place, Share, is_abandoned};
use tokio::sync::Mutex;

use super::conditions::Conditions;
use crate::problem::Problem;

/// A request fails when its conditions have taken this long.
const SELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Uses one thread at a time, however many partitions are searched.
pub(super) struct Selector(Arc<Mutex<Work>>, Share);

struct Work {
    conditions: Conditions,
    spent: Duration,
    /// The thread can outlive its request by a moment, and counts as a search until it ends.
    _place: Place,
}

impl Selector {
    pub(super) fn new(conditions: Conditions, place: Place, share: Share) -> Self {
        Self(
            Arc::new(Mutex::new(Work {
                conditions,
                spent: Duration::ZERO,
                _place: place,
            })),
            share,
        )
    }

    /// The first `count_max` records that meet the conditions, and the time that it took to find them.
    pub(super) async fn select(
        &self,
        records: Vec<ConsumerRecord>,
        count_max: usize,
    ) -> Result<(Vec<ConsumerRecord>, Duration), Problem> {
        let mut work = Arc::clone(&self.0).lock_owned().await;
        let selected = flotilla_compute::run(&self.1, move || {
            let (began, mut selected) = (Instant::now(), Vec::new());
            for record in records {
                if selected.len() == count_max || is_abandoned() {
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
        selected.await?
    }
}

fn too_slow() -> Problem {
    Problem::invalid(format!(
        "the conditions have taken more than {} s in one request: simplify the filter, or search one partition at a time",
        SELECTION_TIMEOUT.as_secs()
    ))
}
